// Makes the calls that change a cache's tier, in their order (tier-order.ts), and buffers the values of a
// write-behind tier.
//
// Invariant: when the calls of a key have ended, the tier holds the result of the last one, or nothing. A
// write-behind tier always holds that result.

import { getOrInsert } from '../../../base/maps.js'
import type { Millis } from '../../../base/units.js'
import type { How } from '../../../runtime/shared/invalidations.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import type { Tier, TierSetOptions } from '../api/api.js'
import type { ChangeQueue } from '../changes/change-queue.js'
import { lostAfterMs, type TierCall, TierOrder, tierTurnMsMax } from './tier-order.js'

export interface TierWrite<T> extends TierSetOptions {
  readonly value: T
}

type Request = () => Promise<void>

/** A value stays in the buffer until it is written, because the tier may have an older one. */
interface Buffered<T> {
  readonly write: TierWrite<T>
  call: TierCall
  flushed?: Promise<void> | undefined
}

export class TierWriter<T> {
  private readonly behind = new Map<string, Buffered<T>>()
  private timer: NodeJS.Timeout | undefined

  constructor(
    private readonly cache: string,
    private readonly tier: Tier<T>,
    readonly order: TierOrder,
  ) {}

  private get behindMs(): Millis | undefined {
    const { writes = 'through', set } = this.tier
    return writes === 'through' || set === undefined ? undefined : writes.behind
  }

  /** Returns the key's value if the tier has yet to receive it. */
  buffered(key: string): TierWrite<T> | undefined {
    return this.behind.get(key)?.write
  }

  /** Whether a read of the key could find a value that this thread has since replaced or removed. */
  isOutdated(key: string): boolean {
    return this.behind.get(key)?.call.isInvalidated ?? this.order.mayHoldOldValue(key)
  }

  /** Writes a value, or buffers it. `onTurn` runs just before that. Fails if the tier does. */
  async set(call: TierCall, key: string, write: TierWrite<T>, onTurn: () => void): Promise<void> {
    const isBuffered = this.behindMs !== undefined
    await this.order.waitForTurn(call, { keyMs: isBuffered ? 0 : tierTurnMsMax })
    onTurn()
    if (isBuffered) this.buffer(call, key, write)
    else if (this.tier.set === undefined) call.withdraw()
    else await this.send(call, async () => this.tier.set?.(key, write.value, write))
  }

  /** A load needs no place in the order, because changes and invalidations revoke it or remove its value. */
  async writeLoaded(key: string, write: TierWrite<T>): Promise<void> {
    if (this.behindMs === undefined) await this.tier.set?.(key, write.value, write)
    else this.buffer(this.order.enter(key, write.tags), key, write)
  }

  async remove(call: TierCall, key: string): Promise<void> {
    this.unbuffer(key)
    if (this.tier.delete === undefined) return call.withdraw()
    await this.order.waitForTurn(call)
    await this.send(call, async () => this.tier.delete?.(key))
  }

  removeLoaded(key: string): Promise<void> {
    return this.remove(this.order.enter(key, undefined), key)
  }

  async invalidate(tags: readonly string[] | undefined, how: How, onEnded: () => void): Promise<void> {
    const call = this.order.enter(undefined, tags)
    for (const [key, buffered] of this.behind) {
      if (!buffered.call.isInvalidated) continue
      // The key's previous value may lack the tags, so this one must replace it first.
      if (tags === undefined) this.unbuffer(key)
      else void this.flushKey(key, buffered)
    }
    await this.order.waitForTurn(call)
    const invalidate = async () => this.tier.invalidate?.(tags, how)
    this.order.markSent(call, invalidate)
    try {
      await invalidate()
    } finally {
      onEnded()
      this.order.end(call)
    }
  }

  private buffer(call: TierCall, key: string, write: TierWrite<T>): void {
    this.unbuffer(key)
    const buffered = { write, call }
    this.behind.set(key, buffered)
    call.setState('buffered')
    if (call.isInvalidated) void this.flushKey(key, buffered)
    else this.timer ??= setTimeout(() => void this.flush(), this.behindMs)
  }

  private unbuffer(key: string): void {
    const call = this.behind.get(key)?.call
    if (call?.state === 'buffered') this.order.end(call)
    this.behind.delete(key)
  }

  /** Writes all buffered values. */
  async flush(): Promise<void> {
    clearTimeout(this.timer)
    this.timer = undefined
    await Promise.all(Array.from(this.behind, ([key, buffered]) => this.flushKey(key, buffered)))
  }

  /** A value whose write has had no response so far is written again. */
  private flushKey(key: string, buffered: Buffered<T>): Promise<void> | undefined {
    const { call, write } = buffered
    if (call.state !== 'buffered') {
      if (call.isInvalidated) return undefined
      buffered.call = this.order.enter(key, write.tags, call.number)
      buffered.call.setState('buffered')
      buffered.flushed = undefined
    }
    buffered.flushed ??= this.writeBehind(key, buffered)
    return buffered.flushed
  }

  /** No caller waits for this write, so it gives an earlier invalidation all the time that it may need. */
  private async writeBehind(key: string, buffered: Buffered<T>): Promise<void> {
    const { call, write } = buffered
    await this.order.waitForTurn(call, { invalidationMs: lostAfterMs })
    if (call.state === 'ended') return
    await this.send(call, async () => this.tier.set?.(key, write.value, write)).catch((error: unknown) =>
      tierFailed(this.cache, 'set', error),
    )
    if (this.behind.get(key) === buffered) this.unbuffer(key)
  }

  /** Sends a `set` or `delete`, and repairs its key if the tier may have applied it out of order. */
  private async send(call: TierCall, request: Request): Promise<void> {
    const failures: unknown[] = []
    // A set that an invalidation has already overtaken only has to remove the key's previous value.
    let next: Request | undefined = (this.tier.delete && this.repairOf(call)) ?? request
    while (next !== undefined) {
      this.order.markSent(call, next)
      await next().catch((error: unknown) => failures.push(error))
      const isInDoubt: boolean = call.isInDoubt && call.overtakenBy === undefined && failures.length === 0
      next = isInDoubt ? next : this.repairOf(call)
    }
    this.order.end(call)
    if (failures.length > 0) throw failures[0]
  }

  /** Returns what must follow a call that has been overtaken. */
  private repairOf(call: TierCall): Request | undefined {
    const { overtakenBy: later, key } = call
    if (later === undefined || !(call.isSet || later.isSet)) return undefined
    if (later.isSet && later.state === 'sent') {
      // Its caller is still waiting, so writing that value again can undo no later change of another host.
      later.isInDoubt = true
      return undefined
    }
    if (this.tier.delete === undefined || (later.isSet && this.behindMs !== undefined)) {
      call.become(later, later.isSet ? later.tags : undefined)
      return later.repeat
    }
    if (!call.isSet) return undefined
    call.become(later, undefined)
    return async () => this.tier.delete?.(key as string)
  }
}

interface Writers {
  readonly order: TierOrder
  readonly byTier: WeakMap<object, unknown>
}

const writers = new WeakMap<ChangeQueue, Map<string, Writers>>()

/** Like the change queue, a writer is shared by a thread's handles, and outlasts a change of holder. */
export function tierWriterOf<T>(queue: ChangeQueue, cache: string, tier: Tier<T>): TierWriter<T> {
  const byCache = getOrInsert(writers, queue, () => new Map<string, Writers>())
  const { order, byTier } = getOrInsert(byCache, cache, () => ({
    order: new TierOrder(),
    byTier: new WeakMap(),
  }))
  return getOrInsert(byTier, tier, () => new TierWriter(cache, tier, order)) as TierWriter<T>
}
