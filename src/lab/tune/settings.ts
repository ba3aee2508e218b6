// The settings of a bucket that can be chosen, and how many nodes may be down with each (Dynamo 6).

import type { Millis } from '../../base/units.js'

export interface Setting {
  readonly n: number
  readonly r: number
  readonly w: number
  readonly dw: number
}

/** More copies than the paper considers. */
const copiesMax = 5

export function copiesOf(nodes: number): readonly number[] {
  return Array.from({ length: Math.min(nodes, copiesMax) }, (_, index) => index + 1)
}

/** 1 <= r <= n, 1 <= w <= n, 0 <= dw <= w. */
export function settingsOf(nodes: number): readonly Setting[] {
  const all: Setting[] = []
  for (const n of copiesOf(nodes))
    for (let r = 1; r <= n; r++)
      for (let w = 1; w <= n; w++) for (let dw = 0; dw <= w; dw++) all.push({ n, r, w, dw })
  return all
}

/** Nodes that may be down at the same time, whichever they are. */
export interface Survived {
  /** Reads of keys that were not written since. More may be down when fallbacks fill the slots of all primaries that are. */
  readonly reads: number
  /** Writes. Fallbacks take the place of primaries. */
  readonly writes: number
  /** Writes that only primaries may take (`pw` = w). */
  readonly writesToPrimaries: number
}

export function survivedBy({ n, r, w }: Setting, nodes: number): Survived {
  return { reads: n - r, writes: nodes - w, writesToPrimaries: n - w }
}

/** With overlapping quorums, a read sees every write that was acknowledged before. */
export function isStrict({ n, r, w }: Setting): boolean {
  return r + w > n
}

// Percentiles of durations.

export interface Latencies {
  readonly p50: Millis
  readonly p99: Millis
  readonly p999: Millis
}

/** By nearest rank. */
export function latenciesOf(values: readonly Millis[]): Latencies {
  const sorted = Float64Array.from(values).sort()
  const at = (share: number) => sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? Number.NaN
  return { p50: at(0.5), p99: at(0.99), p999: at(0.999) }
}
