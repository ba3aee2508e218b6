// The values that the bucket holds for a queue. They are a stored format: a later version may add optional
// fields, but must read every record that an earlier version wrote.
//
// Invariant: a job is in exactly one list, because its value names the list. Each move is one write.

import type { JobJson } from 'bullmq'
import type { Millis } from '../../base/units.js'

export type Finished = 'completed' | 'failed'

export type JobList = 'wait' | 'prioritized' | 'delayed' | 'waiting-children' | 'active' | Finished

export const jobLists: readonly JobList[] = [
  'active',
  'delayed',
  'completed',
  'wait',
  'prioritized',
  'failed',
  'waiting-children',
]

/**
 * An operation that changes several keys first moves the job to one of these lists, with all that is needed
 * to complete the operation. Any process can therefore complete it.
 */
export const transitions = ['adding', 'ending', 'removing'] as const
export type Transition = (typeof transitions)[number]

/** A parent has one list of links for each state. A `lost` child was never stored, or was not backed up. */
export const childStates = ['unprocessed', 'processed', 'ignored', 'failed', 'forgotten', 'lost'] as const
export type ChildState = (typeof childStates)[number]

export type ListName =
  JobList | Transition | 'schedulers' | 'flows' | 'markers' | `${ChildState}:${string}` | `log:${string}`

/** A position in a list, which is ordered by `rank` and then by `turn`. */
export interface Place {
  readonly list: ListName
  /** The priority, or a time: when the job is due, its lock expires, it finished, or its transition began. */
  readonly rank: number
  /** A logical timestamp (store.ts). It is negated to put a job at the head of its list. */
  readonly turn: number
}

/** The fields that BullMQ reads. Progress is stored as JSON text; older records hold it in `progress`. */
export type JobFields = Pick<JobJson, 'id' | 'name' | 'data' | 'opts' | 'timestamp'> &
  Partial<JobJson> & { readonly progressJson?: string }

/** Identifies a job in any queue. */
export interface JobName {
  readonly queue: string
  readonly id: string
}

/** A conditional write of the record that admits a job: its scheduler, or its deduplication marker. */
export interface Admission {
  readonly key: string
  /** The version of the record on which the decision was based. */
  readonly version: string
  readonly value: object
  /** The part of the job that the record repeats. It is filled in late to keep the staged job small. */
  readonly copies?: 'job' | 'data' | undefined
}

/** The remaining steps of a job in `adding` (staging.ts). */
export interface Staging {
  /** Unique to this transition. */
  readonly token: string
  readonly place: Place
  readonly admission?: Admission | undefined
  /** The job that this one supersedes, provided that no worker has taken it since. */
  readonly replaces?: Pick<StoredJob, 'born'> & { readonly id: string; readonly attemptsStarted: number }
  /** The key of the flow record that commits the job. */
  readonly flow?: string | undefined
  /** The previous state of a finished job that is being retried. */
  readonly retriedFrom?: Finished | undefined
}

/** The remaining steps of a job in `removing` (remove.ts). */
export interface Removal {
  /** The list that the job left. `adding` means that it was never accepted. */
  readonly from: ListName
  readonly children?: 'all' | 'unprocessed' | undefined
  /** Also removes a parent in the same queue that waited only for this job, as `drain` and `clean` do. */
  readonly withParent?: boolean
  /** Leaves a deduplication marker in place until its `ttl` expires. */
  readonly keepsMarker?: boolean
  readonly emitsEvent?: boolean
}

export interface End {
  readonly state: Finished
  readonly isRemoved: boolean
  /** The job's scheduler had planned no successor when the job finished. */
  readonly endsSchedule?: boolean
}

export interface StoredJob extends Place {
  readonly queue: string
  readonly job: JobFields
  /** Distinguishes this job from earlier and later jobs with the same id. */
  readonly born: string
  /** The token of the worker that holds the job. */
  readonly lock?: string | undefined
  /** The period for which the lock was last granted. Absent in older records. */
  readonly lockMs?: Millis
  readonly hasLog?: boolean
  readonly isParent?: boolean
  /** Names the lists of a parent's links. Older records use the job id. */
  readonly family?: string | undefined
  /** The least number of links that a waiting parent must have. */
  readonly expected?: number | undefined
  /** The turn at which a parent was found to have no unprocessed child. */
  readonly releasedAt?: number | undefined
  /** The family of a child's parent, and a token that changes whenever the child is attached again. */
  readonly attachment?: { readonly family: string; readonly token: string; readonly turn: number } | undefined
  readonly staging?: Staging | undefined
  readonly end?: End | undefined
  readonly removal?: Removal | undefined
}

export type Kind =
  | 'job'
  | 'log'
  | 'log-part'
  | 'child'
  | 'flow'
  | 'scheduler'
  | 'once'
  | 'receipt'
  | 'meta'
  | 'id'
  | 'rate'
  | 'metrics'

export function keyOf(kind: Kind, queue: string, id?: string): string {
  return id === undefined ? `${kind}:${queue}` : `${kind}:${queue}:${id}`.toWellFormed()
}

export function idOf(key: string, kind: Kind, queue: string): string {
  return key.slice(keyOf(kind, queue, '').length)
}

export function isInTransition({ list }: Place): boolean {
  return list === 'adding' || list === 'ending' || list === 'removing'
}

export function isFinished({ list }: Place): boolean {
  return list === 'completed' || list === 'failed'
}

/** Whether the job waits for a worker or for its time. */
export function isQueued({ list }: Place): boolean {
  return list === 'wait' || list === 'prioritized' || list === 'delayed'
}

/** The job as BullMQ reads it. */
export function jsonOf({ job }: StoredJob): JobJson {
  if (job.progressJson === undefined) return job as JobJson
  const { progressJson, ...fields } = job
  return { ...fields, progress: JSON.parse(progressJson) } as JobJson
}

/** The job at the tail of the waiting jobs of its priority, or at their head. */
export function waiting(stored: StoredJob, turn: number, isAhead = false): StoredJob {
  const { lock: _lock, ...free } = stored
  const rank = Math.max(stored.job.priority ?? 0, 0)
  return { ...free, list: rank > 0 ? 'prioritized' : 'wait', rank, turn: isAhead ? -turn : turn }
}

export function delayed(stored: StoredJob, turn: number, dueAt: Millis): StoredJob {
  const { lock: _lock, ...free } = stored
  return { ...free, list: 'delayed', rank: dueAt, turn }
}

/** Redis parses numbers that are given as strings, as they often are when they come from the environment. */
export function numberOf(given: unknown, otherwise = 0): number {
  const value = Number(given ?? otherwise)
  if (Number.isNaN(value)) return otherwise
  return Math.max(Math.min(value, Number.MAX_SAFE_INTEGER), Number.MIN_SAFE_INTEGER)
}
