// Assesses the state that a node's new incarnation finds, and decides whether the node may be missing writes
// that it has acknowledged. Opening without an error proves nothing: RocksDB has been seen to open after a
// flipped bit in its write-ahead log had lost half of the keys. Three witnesses are therefore compared: the
// meta row in the store, the high-water file next to it, and what the other nodes remember about this one.
//
// A node that may be missing writes marks its read responses as incomplete until it has caught up with the
// other replicas.

import type { Millis, NodeId } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import { clockTimestamp } from '../core/versions/timestamp.js'
import type { Meta } from './meta.js'

export interface Findings {
  /** True if nothing was ever acknowledged because the cluster is new or its first open was interrupted. */
  readonly newborn: boolean
  readonly meta: Meta | undefined
  /** The last batch in the high-water file, or undefined if the file is missing or corrupt. */
  readonly highWater: number | undefined
  /** The last batch of this node that another node remembers. */
  readonly peersSaw: number
  /** The corruption that the store reported when it was opened. */
  readonly corruption?: string | undefined
  /** True if the store gets the rows of a corrupt one before the node starts. */
  readonly isRepaired?: boolean
  /** The objects in memory from an earlier incarnation in this process, or undefined if there was none. */
  readonly adopted: Adopted | undefined
}

export interface Adopted {
  /** The number of objects that failed their check. */
  readonly dropped: number
  /** True if the earlier incarnation had every write that the node had acknowledged. */
  readonly wasComplete: boolean
  /** The latest timestamp among the adopted objects. */
  readonly latestStamp: Timestamp
}

export interface Verdict {
  /** The timestamp from which the node may be missing writes, or undefined if it has all it acknowledged. */
  readonly lacksSince: Timestamp | undefined
  /** True if the store has lost writes that it had on disk, as opposed to writes that were never logged. */
  readonly amnesia: boolean
  readonly reason: string
}

/** A write may wait in a mailbox until its deadline, so its timestamp may be this old when it is stored. */
export const stampMarginMs: Millis = 60_000

/** More timestamps than an incarnation can issue ahead of the clock: a million a second for half an hour. */
const countedMax: Timestamp = 2 ** 31

/**
 * Returns the floor above which the new incarnation issues timestamps. It covers the wall clock, and all
 * timestamps issued here or known from other nodes (`others`). A new write is therefore later than the stored
 * ones, even if the clock has moved backwards.
 */
export function stampFloorOf(
  meta: Meta | undefined,
  adopted: Adopted | undefined,
  others: Timestamp,
  wall: Millis,
): Timestamp {
  const clock = clockTimestamp(wall)
  let { stampFloor = 0 } = meta ?? {}
  if (meta?.isClockOnly === true) {
    stampFloor = Math.min(stampFloor, clockTimestamp(Number.POSITIVE_INFINITY))
    // While the clock was behind, the node counted timestamps up from the floor.
    if (stampFloor > clock) stampFloor += countedMax
  }
  return Math.max(stampFloor, adopted?.latestStamp ?? 0, others, clock)
}

/** Returns the last batch of the node that any of the stores remembers. */
export function lastSeenOf(node: NodeId, all: readonly Pick<Findings, 'meta'>[]): number {
  return Math.max(0, ...all.map(({ meta }) => meta?.peers[node] ?? 0))
}

/** Describes how a store has gone back in time, if it has. `synced` is a batch that it had fsynced. */
export function rollbackOf(
  { meta, mayBeEmpty }: { readonly meta: Meta | undefined; readonly mayBeEmpty: boolean },
  synced: number,
): string | undefined {
  if (meta === undefined) return mayBeEmpty ? undefined : 'the store is empty'
  if (meta.sequence >= synced) return undefined
  return `the store ends at batch ${meta.sequence}, but batch ${synced} was fsynced`
}

export function assess(findings: Findings): Verdict {
  const { newborn, meta, highWater, peersSaw, adopted, corruption } = findings
  if (corruption !== undefined)
    return { lacksSince: 0, amnesia: true, reason: `the store's log is corrupt: ${corruption}` }
  if (newborn) return { lacksSince: undefined, amnesia: false, reason: 'new cluster' }
  const known = Math.max(highWater ?? 0, peersSaw)
  if (meta === undefined) {
    const held = known === 0 ? 'and there is no record of what it held' : `batch ${known} was acknowledged`
    const store = findings.isRepaired ? 'the store was rebuilt' : 'the store is empty'
    return { lacksSince: 0, amnesia: true, reason: `${store}, ${held}` }
  }
  if (meta.sequence < known) {
    const reason = `the store ends at batch ${meta.sequence}, batch ${known} was acknowledged`
    return { lacksSince: 0, amnesia: true, reason }
  }
  if (findings.isRepaired) return { lacksSince: 0, amnesia: true, reason: 'has read its corrupt store again' }
  // The earliest timestamp of a write that may have been waiting for its batch when the previous incarnation
  // ended.
  const recent = Math.max(0, (meta.storedUntil - stampMarginMs) * 2048)
  const unlogged = Math.min(recent, meta.lacksSince ?? recent)
  if (adopted !== undefined) {
    if (adopted.wasComplete && adopted.dropped === 0) {
      return { lacksSince: undefined, amnesia: false, reason: 'took over the memory of its predecessor' }
    }
    const reason = adopted.wasComplete
      ? `${adopted.dropped} corrupt objects in memory`
      : 'its predecessor was still catching up'
    return { lacksSince: adopted.wasComplete ? unlogged : (meta.lacksSince ?? 0), amnesia: false, reason }
  }
  if (meta.lacksSince !== undefined)
    return { lacksSince: unlogged, amnesia: false, reason: 'had not finished catching up' }
  if (meta.clean) return { lacksSince: undefined, amnesia: false, reason: 'was shut down gracefully' }
  return {
    lacksSince: unlogged,
    amnesia: false,
    reason: 'was not shut down gracefully: unlogged writes may be missing',
  }
}
