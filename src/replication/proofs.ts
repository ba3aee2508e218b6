// Tracks how long the home has had this host's versions. That determines which tombstones the host must keep,
// because a home that is restored from a backup needs all the tombstones that it received after the backup.
//
// Invariant: a tombstone written by this host is kept until the home has had it for `forgetAfterMs`, even if
// the home received it long after the deletion. Time advances only as the home reports it, so no tombstone is
// purged while the home is unreachable.

import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import { clockTimestamp } from '../core/versions/timestamp.js'

/** From `at` until the next proof, the home had at least every version with a timestamp before `through`. */
export interface Proof {
  readonly at: Millis
  readonly through: Timestamp
}

/** The number of proofs per `forgetAfterMs`. Heartbeats in between update the last proof. */
const proofsMax = 8

export class Proofs {
  private reportedAt: Millis = 0

  constructor(
    private readonly forgetAfterMs: Millis,
    /** The proofs, oldest first. */
    public list: readonly Proof[],
  ) {}

  /** Records that at time `at`, the home has every version with a timestamp before `through`. */
  add(at: Millis, through: Timestamp): void {
    const { forgetAfterMs } = this
    this.reportedAt = at
    // If a clock has moved backwards, proofs that now lie in the future count from the present.
    const list = this.list.map((proof) => ({ at: Math.min(proof.at, at), through: proof.through }))
    const last = list.at(-1)
    if (last === undefined || at - last.at >= forgetAfterMs / proofsMax) list.push({ at, through })
    else list[list.length - 1] = { at: last.at, through: Math.min(last.through, through) }
    const first = list.findLastIndex((proof) => proof.at <= at - forgetAfterMs)
    this.list = list.slice(Math.max(0, first))
  }

  /** Tombstones with this timestamp or a later one must be kept. */
  get keepFrom(): Timestamp {
    const stamp = clockTimestamp(Math.max(0, Math.floor(this.reportedAt - this.forgetAfterMs)))
    return Math.min(stamp, ...this.list.map(({ through }) => through))
  }
}
