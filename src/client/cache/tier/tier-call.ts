// One change on its way through a cache's tier (tier-order.ts).
//
// Invariant: every change of the state wakes the calls that are waiting for this one.

import type { Millis } from '../../../base/units.js'
import type { How } from '../../../runtime/shared/invalidations.js'

/**
 * A call is `slow` once the tier has left it unanswered for a second, and `lost` once it is assumed never to
 * take effect. Even then it may still end.
 */
export type TierCallState = 'waiting' | 'buffered' | 'sent' | 'slow' | 'lost' | 'ended'

/** A `set` has a key and tags, a `delete` only a key, and an invalidation no key. */
export class TierCall<Write = unknown> {
  state: TierCallState = 'waiting'
  /** When the call was sent, or an invalidation last saw an earlier `set` move. */
  since: Millis = 0
  /** The value of a `set`. */
  write: Write | undefined
  /** True once a later invalidation covers this `set`. */
  isInvalidated = false
  /** The last later call that has been sent, and that decides what this call's key should hold. */
  overtakenBy: TierCall<Write> | undefined
  /** True if a call that this one has overtaken has ended since this one was sent. */
  isInDoubt = false
  isRepair = false
  /** The strength of an invalidation. The repair of a `set` that it has overtaken has the same. */
  how: How = 'stale'
  /** The links of the calls that are in the tier. */
  previous: TierCall<Write> | undefined
  next: TierCall<Write> | undefined
  /** The earlier call for which this one is waiting, and the function that ends that wait. */
  ahead: TierCall<Write> | undefined
  wake: (() => void) | undefined
  private followers: (() => void)[] = []

  /** A call that has been overtaken by a `set` takes on the number and the tags of that one. */
  constructor(
    public number: number,
    readonly key: string | undefined,
    /** Undefined for a `delete`, and for an invalidation of all entries. */
    public tags: readonly string[] | undefined,
  ) {}

  get isSet(): boolean {
    return this.key !== undefined && this.tags !== undefined
  }

  get isUnsent(): boolean {
    return this.state === 'waiting' || this.state === 'buffered'
  }

  get isInTier(): boolean {
    return !this.isUnsent && this.state !== 'ended'
  }

  /** A slow invalidation still holds up a `set`, because no repair could bring back what it removes. */
  get holdsUp(): boolean {
    return this.isUnsent || this.state === 'sent' || (this.state === 'slow' && this.key === undefined)
  }

  setState(state: TierCallState): void {
    this.state = state
    for (const wake of this.followers.splice(0)) wake()
  }

  onChange(wake: () => void): void {
    this.followers.push(wake)
  }
}
