// The ordered steps that bring old stored formats up to date while a directory opens, so that the running
// code knows one format (docs/internals/data-directory.md).
//
// Invariant: a step recognizes its old format by the data, and changes it in memory. The result reaches the
// disk when one file is replaced atomically. After a crash, a full disk or a rollback, the step runs again.

import { attempt } from '../../base/system/attempt.js'
import { type BucketMode, latestModes } from '../../runtime/background/bucket-modes.js'
import { isBucketName, isCacheBucket, isStoredName } from '../arguments/keys.js'
import type { Buckets } from '../catalog/buckets.js'
import { cacheProperties } from '../catalog/internal-buckets.js'
import { keptModesText } from '../operator/logged-events.js'

/** The input of each stage, in the order in which an opening cluster reaches them. */
interface Stages {
  /** The contents of options.json. */
  readonly options: Partial<Record<'effective' | 'conflicts' | 'memory' | 'r' | 'w', unknown>>
  /** The part of a home's checkpoint that concerns exact buckets. */
  readonly checkpoint: { joins?: unknown; readonly seeding?: unknown }
  /** No node has started yet. `nodes` counts those that are not leaving. */
  readonly catalog: { readonly buckets: Buckets; readonly nodes: number }
  /** The nodes are up, and have reported what `missingFrom` asked for. No bucket has been used yet. */
  readonly objects: { readonly buckets: Buckets; readonly reported: readonly BucketMode[] }
}

/** A step returns true if it has changed its input. */
type Step = { [Stage in keyof Stages]: readonly [Stage, (input: Stages[Stage]) => boolean] }[keyof Stages]

const steps: readonly Step[] = [
  ['options', dropGuessedMode],
  ['checkpoint', addJoins],
  ['catalog', lowerReplicas],
  ['objects', listBuckets],
]

/** Runs the steps of one stage, and returns true if any has changed the input. */
export function upgrade<Stage extends keyof Stages>(stage: Stage, input: Stages[Stage]): boolean {
  return steps.map(([own, step]) => own === stage && step(input as never)).includes(true)
}

/**
 * Commands once recorded last-write-wins for applications that used siblings. That guess came without
 * `memory`, `r` and `w`, or with all three after a change of holder. An application's own choice can look the
 * same, but ignoring it loses no write.
 */
function dropGuessedMode(record: Stages['options']): boolean {
  if (record.effective === true || record.conflicts !== 'last-write-wins') return false
  const given = [record.memory, record.r, record.w].filter((value) => value !== undefined).length
  const mayBeGuessed = given === 0 || given === 3
  if (mayBeGuessed) delete record.conflicts
  return mayBeGuessed
}

/** Old checkpoints list only the buckets that no other host had (owner/home/exact/seeding.ts). */
function addJoins(exact: Stages['checkpoint']): boolean {
  if (exact.joins !== undefined || !Array.isArray(exact.seeding)) return false
  exact.joins = exact.seeding.map((bucket) => [bucket, 'absent'])
  return true
}

/**
 * Lowers a stored n that exceeds the number of nodes. No replica is lost, because a key has at most one on
 * each node. Quorums that overlapped still do.
 */
function lowerReplicas({ buckets, nodes }: Stages['catalog']): boolean {
  const tooWide = buckets
    .allGiven()
    .filter(([name]) => buckets.get(name).n > nodes && !buckets.isManaged(name))
  const capped = (count: number) => Math.min(count, nodes)
  for (const [name, given] of tooWide) {
    const { n, r, w, dw } = buckets.get(name)
    buckets.reset(name, { ...given, n: nodes, r: capped(r), w: capped(w), dw: capped(dw) })
    const problem = `bucket ${name} was stored with n = ${n}, but the cluster has only ${nodes} nodes`
    buckets.settings.log('warn', `${problem}: it now uses n = ${nodes}. For more replicas, add nodes first`)
  }
  return tooWide.length > 0
}

/** Returns what the nodes must read from their objects: the modes of the buckets, or only their names. */
export function missingFrom({ coverage, settings }: Buckets): 'modes' | 'names' | undefined {
  if (settings.dir === undefined || coverage === 'modes') return undefined
  if (settings.defaults.conflicts === 'last-write-wins') return 'modes'
  return coverage === 'partial' ? 'names' : undefined
}

/** Stores the reported buckets. They keep their mode, whatever `conflicts` the cluster is opened with. */
function listBuckets({ buckets, reported }: Stages['objects']): boolean {
  const missing = missingFrom(buckets)
  if (missing === undefined) return false
  const found = [...latestModes(reported)].filter(({ bucket }) => isStoredName(bucket))
  for (const { bucket, conflicts } of found) {
    if (buckets.has(bucket) || buckets.dropped.has(bucket)) continue
    if (missing === 'modes') buckets.reset(bucket, isCacheBucket(bucket) ? cacheProperties : { conflicts })
    else if (isBucketName(bucket)) buckets.reset(bucket, {})
  }
  buckets.coverage = missing
  if (missing === 'modes') saveModes(buckets)
  // The cluster must open on a full disk too. The next open repeats the search.
  else if (found.length > 0) attempt(() => buckets.queue.runNow(buckets.save()))
  return true
}

function saveModes(buckets: Buckets): void {
  buckets.queue.runNow(buckets.save())
  const kept = buckets
    .list()
    .flatMap(({ name, properties }) => (properties.conflicts === 'siblings' ? name : []))
  if (kept.length > 0) buckets.settings.log('warn', keptModesText(buckets.settings, kept))
}
