// Stores the transitions of quorum-changes.ts. They have their own file, which earlier releases neither read
// nor rewrite, so a transition survives a rollback. Its name does not end in .json, because the end of a
// transition must not make a file watcher restart the application.

import { limits } from '../../base/limits.js'
import { lastOptionsOf } from '../../client/cluster/last-options.js'
import type { ReadQuorum } from '../../core/quorum/transition.js'
import { otherBuckets } from '../../runtime/shared/quorum-table.js'
import type { DataDirectory, DirectoryFiles } from '../../storage/data-directory.js'
import type { DiskSteps } from '../../storage/disk-steps.js'

const file = 'quorums.state'

/** The n that a bucket had before its transition, and the generation of its keys at that time. */
export interface Origin {
  readonly n: number
  readonly generation: number
}

/** The reads that find every write of a bucket whose quorums are changing. */
export interface Transition extends ReadQuorum {
  /** An old file lacks this. */
  readonly origin?: Origin | undefined
}

export interface QuorumRecord {
  /** The cluster defaults with which the buckets may last have been written. */
  readonly defaults: readonly ReadQuorum[]
  readonly joint: readonly (readonly [bucket: string, transition: Transition])[]
  /**
   * The buckets that have had more replicas or have left the disk, of which nodes may still hold surplus
   * copies, and the exact buckets that have had other quorums or have taken another mode.
   */
  readonly lowered: readonly string[]
}

export interface QuorumStore {
  load(): QuorumRecord
  save(record: QuorumRecord): DiskSteps
}

/** `ringReplicaCount` is the default n according to the stored ring. */
export function quorumsFile(directory: DataDirectory, ringReplicaCount: number | undefined): QuorumStore {
  return {
    load() {
      const stored = readRecord(directory)
      const { defaults = [], joint = [], lowered = [] } = stored ?? {}
      // The file exists only after a change, and an earlier release may have used other defaults since.
      const { n, r } = lastOptionsOf(directory.path, stored ? undefined : ringReplicaCount).application
      return {
        joint,
        lowered,
        defaults: n === undefined ? defaults : [...defaults, { n, r: r ?? Math.min(2, n) }],
      }
    },
    save: (record) => directory.steps.writeJson(file, record),
  }
}

/** Returns the unfinished transitions of a closed directory, by bucket. */
export function storedTransitions(directory: DirectoryFiles): ReadonlyMap<string, Transition> {
  return new Map(readRecord(directory)?.joint)
}

function readRecord(directory: DirectoryFiles): QuorumRecord | undefined {
  try {
    const stored = directory.readJson(file) as QuorumRecord | undefined
    if (stored === undefined || isRecord(stored)) return stored
  } catch {
    // The file is corrupt, so any bucket may be in any transition.
  }
  const n = limits.replicasMax
  return { defaults: [], joint: [[otherBuckets, { n, r: n }]], lowered: [] }
}

function isRecord(record: QuorumRecord): boolean {
  if (![record?.defaults, record?.joint, record?.lowered].every(Array.isArray)) return false
  const isCount = (value: number) => Number.isInteger(value) && value >= 1 && value <= limits.replicasMax
  const quorums = [...record.defaults, ...record.joint.map((entry) => entry?.[1])]
  const isValid = (each: Transition) =>
    isCount(each?.n) && isCount(each.r) && each.r <= each.n && isCount((each.origin ?? each).n)
  return quorums.every(isValid)
}
