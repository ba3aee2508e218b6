// Keeps the order of one thread's calls that change a cache's tier. A call waits for the earlier ones that
// concern the same entries: a `set` or `delete` for those of its key, and a `set` and an invalidation that
// covers it for each other.
//
// The tier may never respond, or may itself be waiting for a later change, as a database hook does. A call
// therefore holds up others only briefly. If one passes it, it is *overtaken*, and tier-writer.ts repairs the
// entry when it ends.
//
// Invariant: a call waits only for earlier ones, and every such wait has a limit.

import { getOrInsert } from '../../../base/maps.js'
import type { Millis } from '../../../base/units.js'
import { now } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'

/** How long a call in the tier holds up later ones. An invalidation waits this long in all. */
export const tierTurnMsMax: Millis = 1_000
/** After this long, a call that has had no response is assumed never to take effect. */
export const lostAfterMs: Millis = 10_000

/** A `set` has a key and tags, a `delete` only a key, and an invalidation no key. */
export class TierCall {
  state: 'waiting' | 'buffered' | 'sent' | 'ended' = 'waiting'
  sentAt: Millis = 0
  /** True once a later invalidation covers this `set`. */
  isInvalidated = false
  /** The last later call that has been sent, and that decides what this call's key should hold. */
  overtakenBy: TierCall | undefined
  /** True if a call that this one has overtaken has ended since this one was sent. */
  isInDoubt = false
  isRepair = false
  /** Makes the call again. */
  repeat: (() => Promise<void>) | undefined
  private changed: Promise<void> | undefined
  private onChanged: (() => void) | undefined

  constructor(
    private readonly order: TierOrder,
    public number: number,
    readonly key: string | undefined,
    /** Undefined for a `delete`, and for an invalidation of all entries. */
    public tags: readonly string[] | undefined,
  ) {}

  get isSet(): boolean {
    return this.key !== undefined && this.tags !== undefined
  }

  /** Whether this invalidation removes the value of that call. */
  covers(call: TierCall): boolean {
    const { tags } = this
    return call.isSet && (tags === undefined || (call.tags as string[]).some((tag) => tags.includes(tag)))
  }

  /** Ends a call whose change has failed, or has been replaced, before it reached the tier. */
  readonly withdraw = (): void => {
    if (this.state === 'waiting') this.order.end(this)
  }

  /** Turns the call into the repair of its key, which takes the place of `later` in the order. */
  become(later: TierCall, tags: readonly string[] | undefined): void {
    this.number = later.number
    this.tags = tags
    this.overtakenBy = undefined
    this.isRepair = true
  }

  setState(state: TierCall['state']): void {
    this.state = state
    if (state === 'sent') this.sentAt = now()
    this.onChanged?.()
    this.changed = this.onChanged = undefined
  }

  holdsUp(holdMs: Millis): boolean {
    return this.state === 'sent' ? now() < this.sentAt + holdMs : this.state !== 'ended'
  }

  /** Resolves when the call has ended or has been in the tier for `holdMs`, and at `until` at the latest. */
  async passable(holdMs = tierTurnMsMax, until = Number.POSITIVE_INFINITY): Promise<void> {
    while (this.holdsUp(holdMs) && now() < until) {
      const endsAt = this.state === 'sent' ? Math.min(until, this.sentAt + holdMs) : until
      this.changed ??= new Promise((resolve) => {
        this.onChanged = resolve
      })
      await (Number.isFinite(endsAt) ? within(this.changed, { ms: Math.ceil(endsAt - now()) }) : this.changed)
    }
  }
}

export class TierOrder {
  /** The calls that have not ended. */
  private readonly byKey = new Map<string, Set<TierCall>>()
  private readonly invalidations = new Set<TierCall>()
  private last = 0

  /** Call this when the application makes the change. A repeated call passes its former `number`. */
  enter(key: string | undefined, tags: readonly string[] | undefined, number = ++this.last): TierCall {
    const call = new TierCall(this, number, key, tags)
    if (key !== undefined) getOrInsert(this.byKey, key, () => new Set()).add(call)
    else {
      this.invalidations.add(call)
      for (const earlier of this.earlierThan(call)) earlier.isInvalidated = true
    }
    return call
  }

  /** Waits for the earlier calls. The options say how long each kind holds this one up once it is sent. */
  async waitForTurn(
    call: TierCall,
    {
      keyMs = tierTurnMsMax,
      invalidationMs = tierTurnMsMax,
    }: { keyMs?: Millis; invalidationMs?: Millis } = {},
  ): Promise<void> {
    const until = call.key === undefined ? now() + tierTurnMsMax : Number.POSITIVE_INFINITY
    const holdOf = ({ key }: TierCall) => (key === undefined ? invalidationMs : keyMs)
    while (call.state !== 'ended' && now() < until) {
      const ahead = this.earlierThan(call).filter((earlier) => earlier.holdsUp(holdOf(earlier)))
      if (ahead.length === 0) return
      for (const earlier of ahead.reverse())
        if (earlier.holdsUp(holdOf(earlier))) await earlier.passable(holdOf(earlier), until)
    }
  }

  /** The change queue and the write-behind buffer order the calls of one key until they are sent. */
  private earlierThan(call: TierCall): TierCall[] {
    const { key, number } = call
    const found: TierCall[] = []
    if (key === undefined) {
      for (const calls of this.byKey.values())
        for (const other of calls) {
          const latest = other.overtakenBy ?? other
          if (latest.number < number && call.covers(latest)) found.push(other)
        }
      return found
    }
    for (const other of this.byKey.get(key) ?? [])
      if (other !== call && other.state === 'sent') found.push(other)
    for (const other of this.invalidations) if (other.number < number && other.covers(call)) found.push(other)
    return found
  }

  markSent(call: TierCall, repeat: () => Promise<void>): void {
    for (const earlier of this.earlierThan(call)) earlier.overtakenBy = call.overtakenBy ?? call
    call.repeat = repeat
    call.isInDoubt = false
    call.setState('sent')
  }

  end(call: TierCall): void {
    const { key } = call
    const calls = key === undefined ? this.invalidations : this.byKey.get(key)
    if (calls?.delete(call) && calls.size === 0 && key !== undefined) this.byKey.delete(key)
    call.setState('ended')
  }

  /** Whether the tier may be holding a value of the key that this thread has since replaced or removed. */
  mayHoldOldValue(key: string): boolean {
    for (const call of this.byKey.get(key) ?? []) {
      const { overtakenBy: later, isSet, isRepair } = call
      const isOld = isRepair || (isSet && later !== undefined && (!later.isSet || later.state === 'ended'))
      if (isOld && call.holdsUp(lostAfterMs)) return true
    }
    return false
  }
}
