// Assigns each coordinated put its number in a series (core/versions/attempts.ts). Every series that has
// written a key adds an entry to the key's clock, so the gateway reuses the same few series for the same
// keys.
//
// Invariant: a series has at most one put in flight, and continues only if that put was never retried.

import type { Incarnation } from '../../base/units.js'
import { isFirstAttempt, nextInSeries, nextSeries } from '../../core/versions/attempts.js'

/** Keys are grouped by hash. With this many groups, concurrent puts of different keys rarely collide. */
const groups = 1024
/** The limit on idle series per group. More are needed only while a group has that many puts in flight. */
const idleMax = 128

export class PutSeries {
  /** For each group, the next number of each series that has no put in flight. */
  private readonly idle = new Map<number, Incarnation[]>()
  private lastStarted: Incarnation

  /** `seed` must be random, so that other gateways start other series. */
  constructor(seed: Incarnation) {
    this.lastStarted = seed
  }

  /** Returns the number of the first attempt at a new put of the key with this hash. */
  begin(hash: number): Incarnation {
    const next = this.idle.get(hash & (groups - 1))?.pop()
    if (next !== undefined) return next
    this.lastStarted = nextSeries(this.lastStarted)
    return this.lastStarted
  }

  /** Reports that a put was acknowledged, so `last` stays its last attempt. A failed put ends its series. */
  acknowledged(hash: number, last: Incarnation): void {
    const next = isFirstAttempt(last) ? nextInSeries(last) : undefined
    if (next === undefined) return
    const group = hash & (groups - 1)
    const idle = this.idle.get(group)
    if (idle === undefined) this.idle.set(group, [next])
    else if (idle.length < idleMax) idle.push(next)
  }
}
