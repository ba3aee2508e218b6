// What a new life of a node finds, and whether the node may lack something that it has acknowledged. An error-free opening is no proof:
// RocksDB was seen to open after a flipped bit in its write-ahead log had cost half of the keys. So three witnesses are compared: the meta
// row in the store, the high-water file beside it, and what the other nodes remember of this one.
//
// A node that may lack something answers reads as incomplete until it has caught up with the other replicas.

import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import { clockTimestamp } from '../core/versions/timestamp.js'
import type { Meta } from './meta.js'

export interface Findings {
  /** The cluster is being created, or its first opening was cut short: nothing was ever acknowledged. */
  readonly newborn: boolean
  readonly meta: Meta | undefined
  /** Last batch in the high-water file; undefined if the file is missing or damaged. */
  readonly highWater: number | undefined
  /** Last batch that another node remembers of this one. */
  readonly peersSaw: number
  /** Damage that the store reported when it was opened. */
  readonly damage?: string | undefined
  /** Objects in memory from an earlier life in this process; undefined if there was none. */
  readonly adopted: Adopted | undefined
}

export interface Adopted {
  /** Objects that failed their check. */
  readonly dropped: number
  /** The earlier life had all that the node had acknowledged. */
  readonly wasComplete: boolean
  /** Latest stamp of these objects. */
  readonly latestStamp: Timestamp
}

export interface Verdict {
  /**
   * Undefined: the node has all that it has acknowledged. Otherwise it may lack writes from this stamp on.
   */
  readonly lacksSince: Timestamp | undefined
  /** The store has lost writes that it had on disk, as opposed to writes that were never logged. */
  readonly amnesia: boolean
  readonly reason: string
}

/**
 * A write may wait in a mailbox until its deadline before it is stored, so its stamp may be that much older.
 */
export const stampMarginMs: Millis = 60_000

/** More stamps than a life can give while the clock is behind them: a million a second for half an hour. */
const countedMax: Timestamp = 2 ** 31

/**
 * The new life gives only stamps above this: above the wall clock, and above all stamps given here or known
 * from other nodes (`others`). So a new write is later than stored ones even if the clock was set back.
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
    // While the clock was behind, the node counted stamps up from the floor.
    if (stampFloor > clock) stampFloor += countedMax
  }
  return Math.max(stampFloor, adopted?.latestStamp ?? 0, others, clock)
}

export function assess(findings: Findings): Verdict {
  const { newborn, meta, highWater, peersSaw, adopted, damage } = findings
  if (damage !== undefined)
    return { lacksSince: 0, amnesia: true, reason: `the log of the store is damaged: ${damage}` }
  if (newborn) return { lacksSince: undefined, amnesia: false, reason: 'new cluster' }
  const known = Math.max(highWater ?? 0, peersSaw)
  if (meta === undefined) {
    const held = known === 0 ? 'and nothing says what it held' : `batch ${known} was acknowledged`
    return { lacksSince: 0, amnesia: true, reason: `the store is empty, ${held}` }
  }
  if (meta.sequence < known) {
    const reason = `the store ends at batch ${meta.sequence}, batch ${known} was acknowledged`
    return { lacksSince: 0, amnesia: true, reason }
  }
  // Stamps of writes that may have waited for their batch when the last life ended.
  const recent = Math.max(0, (meta.storedUntil - stampMarginMs) * 2048)
  const unlogged = Math.min(recent, meta.lacksSince ?? recent)
  if (adopted !== undefined) {
    if (adopted.wasComplete && adopted.dropped === 0) {
      return { lacksSince: undefined, amnesia: false, reason: 'took over the memory of its predecessor' }
    }
    const reason = adopted.wasComplete
      ? `${adopted.dropped} damaged objects in memory`
      : 'its predecessor was still catching up'
    return { lacksSince: adopted.wasComplete ? unlogged : (meta.lacksSince ?? 0), amnesia: false, reason }
  }
  if (meta.lacksSince !== undefined)
    return { lacksSince: unlogged, amnesia: false, reason: 'had not finished catching up' }
  if (meta.clean) return { lacksSince: undefined, amnesia: false, reason: 'closed in order' }
  return {
    lacksSince: unlogged,
    amnesia: false,
    reason: 'not closed in order: what was not logged may be missing',
  }
}
