// Predicts the put latencies of every setting from the few settings that were measured.
//
// - w: all n replicas receive a put at once, regardless of w. A larger w waits for a slower replica (order
//   statistics).
// - dw: the response also waits until dw replicas have fsynced. The later of the two conditions determines
//   the latency.
//
// Invariant: a prediction uses only puts that took the same route. A put goes directly from its gateway to
// all replicas if write quorums overlap (2w > n) and the bucket is last-write-wins. Otherwise it goes through
// a coordinator.

import { firstWhere } from '../../base/binary-search.js'
import type { Millis } from '../../base/units.js'
import { majorityOf } from '../../core/quorum/transition.js'
import type { Conflicts } from '../../core/versions/object.js'
import type { Setting } from './settings.js'

export type WriteSetting = Omit<Setting, 'r'>

/** The timing of one put, in milliseconds since its start. */
export interface PutTiming {
  /** When each replica stored the put, in preference list order. */
  readonly stored: readonly Millis[]
  readonly acknowledged: Millis
}

export interface MeasuredPuts extends WriteSetting {
  readonly puts: readonly PutTiming[]
}

/**
 * Returns the route of a put, which determines whose acknowledgements it waits for: those of the replicas
 * ('direct'), only the coordinator's own ('coordinator'), or those that the coordinator collects
 * ('coordinated').
 */
function routeOf({ n, w }: WriteSetting, conflicts: Conflicts): 'direct' | 'coordinator' | 'coordinated' {
  if (conflicts === 'last-write-wins' && 2 * w > n) return 'direct'
  return w === 1 ? 'coordinator' : 'coordinated'
}

/** Returns the settings to measure: for each n, the smallest w per route, and every dw with the largest n. */
export function settingsToMeasure(
  replicaCounts: readonly number[],
  conflicts: Conflicts,
): readonly WriteSetting[] {
  const chosen: WriteSetting[] = []
  for (const n of replicaCounts) {
    const routes = new Set<string>()
    for (let w = 1; w <= n; w++) {
      const setting = { n, w, dw: 0 }
      const route = routeOf(setting, conflicts)
      if (!routes.has(route)) chosen.push(setting)
      routes.add(route)
    }
  }
  const n = Math.max(...replicaCounts)
  const majority = majorityOf(n).w
  for (let dw = 1; dw <= n; dw++) chosen.push({ n, w: Math.max(dw, majority), dw })
  // Coordinators write to the logs of all nodes concurrently. Direct puts use one log after another, which is
  // faster, so both are measured.
  if (n > 1) chosen.push({ n, w: 1, dw: 1 })
  return chosen
}

interface PredictedPuts {
  readonly puts: readonly PutTiming[]
  readonly isMeasured: boolean
  /** The size of the smallest measurement that `puts` is derived from. */
  readonly count: number
}

export function putsWith(
  setting: WriteSetting,
  measured: readonly MeasuredPuts[],
  conflicts: Conflicts,
): PredictedPuts {
  const { n, w, dw } = setting
  const same = measured.find((each) => each.n === n && each.w === w && each.dw === dw)
  if (same !== undefined) return { puts: same.puts, isMeasured: true, count: same.puts.length }
  const route = routeOf(setting, conflicts)
  const near = measured.find((each) => each.n === n && each.dw === 0 && routeOf(each, conflicts) === route)
  const sameDw = measured.filter((each) => each.dw === dw)
  const durable = sameDw.find((each) => routeOf(each, conflicts) === route) ?? sameDw[0]
  if (near === undefined || durable === undefined)
    throw new Error('invariant broken: a put route was not measured')
  const puts = near.puts.map((put, index) => {
    const { stored } = put
    const times = inOrder(stored)
    const longer = (times[w - 1] as Millis) - (times[near.w - 1] as Millis)
    const fsynced = dw === 0 ? 0 : (durable.puts[index % durable.puts.length]?.acknowledged ?? 0)
    return { stored, acknowledged: Math.max(put.acknowledged + longer, fsynced) }
  })
  return {
    puts,
    isMeasured: false,
    count: Math.min(puts.length, dw === 0 ? puts.length : durable.puts.length),
  }
}

export function inOrder(times: readonly Millis[]): readonly Millis[] {
  return [...times].sort((a, b) => a - b)
}

/**
 * Returns, in ascending order, how long after its acknowledgement each put is still missed by reads. A read
 * checks the first r replicas of the preference list in shared memory. If some of them have the write and
 * others do not, it queries all replicas.
 */
export function missedTimes(puts: readonly PutTiming[], r: number): Float64Array {
  const first = Array.from({ length: r }, (_, replica) => replica)
  return Float64Array.from(puts, ({ stored, acknowledged }) => missedFor(stored, acknowledged, first)).sort()
}

/** Returns the fraction of values that are greater than `value`. `sorted` must be in ascending order. */
export function shareAbove(sorted: Float64Array, value: number): number {
  const first = firstWhere(sorted, (each) => each > value)
  return sorted.length === 0 ? 0 : (sorted.length - first) / sorted.length
}

/**
 * Returns how long after its acknowledgement a write is missed by a get of these replicas. A result of 0 or
 * less means never, which is always the case if r + w > n. `stored` has the time at which each replica stored
 * the write, relative to the start of the put.
 *
 * This follows "Probabilistically Bounded Staleness for Practical Partial Quorums" (Bailis et al., VLDB
 * 2012).
 */
export function missedFor(
  stored: readonly Millis[],
  acknowledged: Millis,
  replicas: readonly number[],
): Millis {
  return Math.min(...replicas.map((replica) => stored[replica] as Millis)) - acknowledged
}
