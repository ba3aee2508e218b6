// Predicts the puts of every setting from those of a few that were measured.
//
//   w    All n replicas get a put at once, whatever w is. A larger w waits for a later one of them (order statistics).
//   dw   The answer waits for dw replicas that have fsynced as well: the later of both counts.
//
// Invariant: a prediction uses only puts that took the same way. A put goes from its gateway to all replicas where two write quorums
// overlap (2w > n) and the last write wins, and to a coordinator otherwise.

import type { Millis } from '../../base/units.js'
import type { Conflicts } from '../../core/versions/object.js'

interface WriteSetting {
  readonly n: number
  readonly w: number
  readonly dw: number
}

/** One put, in milliseconds since it began. */
export interface PutSeen {
  /** When each replica had stored it, in the order of the preference list. */
  readonly stored: readonly Millis[]
  readonly acknowledged: Millis
}

export interface MeasuredPuts extends WriteSetting {
  readonly puts: readonly PutSeen[]
}

/** Whose answers decide: the replicas', the coordinator's own, or those that the coordinator waits for. */
function wayOf({ n, w }: WriteSetting, conflicts: Conflicts): 'direct' | 'coordinator' | 'coordinated' {
  if (conflicts === 'last-write-wins' && 2 * w > n) return 'direct'
  return w === 1 ? 'coordinator' : 'coordinated'
}

/** The settings to measure: for each n the smallest w of each way, and each dw with the most copies. */
export function settingsToMeasure(copies: readonly number[], conflicts: Conflicts): readonly WriteSetting[] {
  const chosen: WriteSetting[] = []
  for (const n of copies) {
    const ways = new Set<string>()
    for (let w = 1; w <= n; w++) {
      const setting = { n, w, dw: 0 }
      const way = wayOf(setting, conflicts)
      if (!ways.has(way)) chosen.push(setting)
      ways.add(way)
    }
  }
  const n = Math.max(...copies)
  const majority = Math.floor(n / 2) + 1
  for (let dw = 1; dw <= n; dw++) chosen.push({ n, w: Math.max(dw, majority), dw })
  // Coordinators write to the logs of all nodes at once. The gateways of direct puts use one after the other, which is quicker.
  if (n > 1) chosen.push({ n, w: 1, dw: 1 })
  return chosen
}

interface PredictedPuts {
  readonly puts: readonly PutSeen[]
  readonly isMeasured: boolean
}

export function putsWith(
  setting: WriteSetting,
  measured: readonly MeasuredPuts[],
  conflicts: Conflicts,
): PredictedPuts {
  const { n, w, dw } = setting
  const same = measured.find((each) => each.n === n && each.w === w && each.dw === dw)
  if (same !== undefined) return { puts: same.puts, isMeasured: true }
  const way = wayOf(setting, conflicts)
  const near = measured.find((each) => each.n === n && each.dw === 0 && wayOf(each, conflicts) === way)
  const sameDw = measured.filter((each) => each.dw === dw)
  const durable = sameDw.find((each) => wayOf(each, conflicts) === way) ?? sameDw[0]
  if (near === undefined || durable === undefined) throw new Error('invariant broken: a way was not measured')
  const puts = near.puts.map((put, index) => {
    const { stored } = put
    const times = inOrder(stored)
    const longer = (times[w - 1] as Millis) - (times[near.w - 1] as Millis)
    const fsynced = dw === 0 ? 0 : (durable.puts[index % durable.puts.length]?.acknowledged ?? 0)
    return { stored, acknowledged: Math.max(put.acknowledged + longer, fsynced) }
  })
  return { puts, isMeasured: false }
}

export function inOrder(times: readonly Millis[]): readonly Millis[] {
  return [...times].sort((a, b) => a - b)
}

/**
 * How long after its acknowledgement each put is missed by reads, ascending. A read looks at the first r replicas of the preference
 * list, in shared memory. If one of them has the write and another not, it asks all replicas.
 */
export function missedTimes(puts: readonly PutSeen[], r: number): Float64Array {
  const first = Array.from({ length: r }, (_, replica) => replica)
  return Float64Array.from(puts, ({ stored, acknowledged }) => missedFor(stored, acknowledged, first)).sort()
}

/** The share of values that are greater. `sorted`: ascending. */
export function shareAbove(sorted: Float64Array, value: number): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] as number) > value) high = middle
    else low = middle + 1
  }
  return sorted.length === 0 ? 0 : (sorted.length - low) / sorted.length
}

/**
 * How long after its acknowledgement a write is missed by a get of these replicas; 0 or less: never, as always with r + w > n. `stored`:
 * when each replica has stored the write, since the put began. This is "Probabilistically Bounded Staleness for Practical Partial Quorums"
 * (Bailis et al., VLDB 2012).
 */
export function missedFor(
  stored: readonly Millis[],
  acknowledged: Millis,
  replicas: readonly number[],
): Millis {
  return Math.min(...replicas.map((replica) => stored[replica] as Millis)) - acknowledged
}
