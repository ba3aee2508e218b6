// The possible quorum settings of a bucket, and how many nodes may be down with each (Dynamo 6).

export interface Setting {
  readonly n: number
  readonly r: number
  readonly w: number
  readonly dw: number
}

/** The largest n to evaluate, which is more than the paper considers. */
const replicasMax = 5

export function replicaCountsOf(nodes: number): readonly number[] {
  return Array.from({ length: Math.min(nodes, replicasMax) }, (_, index) => index + 1)
}

/** Returns all settings with 1 <= r <= n, 1 <= w <= n and 0 <= dw <= w. */
export function settingsOf(nodes: number): readonly Setting[] {
  const all: Setting[] = []
  for (const n of replicaCountsOf(nodes))
    for (let r = 1; r <= n; r++)
      for (let w = 1; w <= n; w++) for (let dw = 0; dw <= w; dw++) all.push({ n, r, w, dw })
  return all
}

/** The number of arbitrary nodes that may be down at the same time. */
export interface Survived {
  /**
   * For reads of keys that were not written since the failure. More nodes may be down if fallbacks fill the
   * slots of all failed primaries.
   */
  readonly reads: number
  /** For writes, with fallbacks taking the place of primaries. */
  readonly writes: number
  /** For writes that only primaries may accept (`pw` = w). */
  readonly writesToPrimaries: number
}

export function survivedBy({ n, r, w }: Setting, nodes: number): Survived {
  return { reads: n - r, writes: nodes - w, writesToPrimaries: n - w }
}

/** With overlapping quorums, a read sees every write that was acknowledged before it. */
export function isStrict({ n, r, w }: Setting): boolean {
  return r + w > n
}

export function isSameSetting(a: Setting, b: Setting): boolean {
  return a.n === b.n && a.r === b.r && a.w === b.w && a.dw === b.dw
}
