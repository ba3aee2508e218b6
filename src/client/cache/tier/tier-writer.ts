// Makes the calls that change a cache's tier, in their order (tier-order.ts), and buffers the values of a
// write-behind tier.
//
// Invariant: when the calls of a key have ended, the tier holds the result of the last one, or nothing. A
// write-behind tier always holds that result. The cache itself deletes only values that it has loaded,
// because the tier may have the only copy of the others.

import { getOrInsert } from '../../../base/maps.js'
import type { Millis } from '../../../base/units.js'
import type { How } from '../../../runtime/shared/invalidations.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import type { Tier, TierSetOptions } from '../api/api.js'
import type { ChangeQueue } from '../changes/change-queue.js'
import type { TierCall } from './tier-call.js'
import { TierOrder } from './tier-order.js'

/** The only tag of a value that a repair has written. That value is a miss, even before its invalidation. */
export const voidTag = '@ringspun:void'

export interface TierWrite<T> extends TierSetOptions {
  readonly value: T
}

export type Call<T> = TierCall<TierWrite<T>>

/** An invalidation keeps its place when it is repeated for another holder. Withdraw `call` at the end. */
export interface InvalidationPlace<T> {
  call?: Call<T>
}

/** Whether a value is sent as it is, or so that nobody reads it. */
type Request = 'write' | 'void'

/** A value stays in the buffer until it is written, because the tier may have an older one. */
interface Buffered<T> {
  readonly write: TierWrite<T>
  call: Call<T>
  flushed?: Promise<void> | undefined
}

export class TierWriter<T> {
  private readonly behind = new Map<string, Buffered<T>>()
  private timer: NodeJS.Timeout | undefined

  constructor(
    private readonly cache: string,
    private readonly tier: Tier<T>,
    readonly order: TierOrder<TierWrite<T>>,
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
  async set(call: Call<T>, key: string, write: TierWrite<T>, onTurn: () => void): Promise<void> {
    const isBuffered = this.behindMs !== undefined
    await this.order.waitForTurn(call, isBuffered)
    onTurn()
    if (isBuffered) this.buffer(call, key, write)
    else if (this.tier.set === undefined) this.order.withdraw(call)
    else await this.send(call, key, write)
  }

  /** A running load needs no place in the order, because changes revoke it or remove its value. */
  async writeLoaded(key: string, write: TierWrite<T>): Promise<void> {
    if (this.behindMs === undefined) await this.tier.set?.(key, write.value, write)
    else this.buffer(this.order.enter(key, write.tags), key, write)
  }

  /** Gives a place to a load's write that is still in the tier when its load stops waiting for it. */
  followLoaded(key: string, write: TierWrite<T>, written: Promise<void>): void {
    const call = this.order.enter(key, write.tags)
    this.send(call, key, write, written).catch((error: unknown) => tierFailed(this.cache, 'set', error))
  }

  async remove(call: Call<T>, key: string): Promise<void> {
    const forget = this.discard(key)
    try {
      if (this.tier.delete === undefined) return this.order.withdraw(call)
      await this.order.waitForTurn(call)
      await this.send(call, key, undefined)
    } finally {
      forget()
    }
  }

  removeLoaded(key: string): Promise<void> {
    return this.remove(this.order.enter(key, undefined), key)
  }

  async invalidate(
    tags: readonly string[] | undefined,
    how: How,
    place: InvalidationPlace<T>,
    onEnded: () => boolean,
  ): Promise<void> {
    const call = place.call?.isUnsent ? place.call : this.order.enter(undefined, tags, place.call?.number)
    place.call = call
    call.how = how
    const discarded: (() => void)[] = []
    for (const key of this.behind.size === 0 ? [] : this.order.keysCoveredBy(call)) {
      const buffered = this.behind.get(key)
      if (!buffered?.call.isInvalidated) continue
      // The key's previous value may lack the tags, so this one must replace it first.
      if (tags === undefined) discarded.push(this.discard(key))
      else void this.flushKey(key, buffered)
    }
    await this.order.waitForTurn(call)
    this.order.markSent(call)
    try {
      await this.tier.invalidate?.(tags, how)
    } finally {
      this.order.noteResponse(call)
      for (const forget of discarded) forget()
      if (onEnded()) place.call = this.order.enter(undefined, tags, call.number)
      this.order.end(call)
    }
  }

  private buffer(call: Call<T>, key: string, write: TierWrite<T>): void {
    this.discard(key)
    const buffered = { write, call }
    this.behind.set(key, buffered)
    call.setState('buffered')
    if (call.isInvalidated) void this.flushKey(key, buffered)
    else this.timer ??= setTimeout(() => void this.flush(), this.behindMs)
  }

  /** Cancels a buffered value. It keeps hiding the tier's older one until the returned function is called. */
  private discard(key: string): () => void {
    const buffered = this.behind.get(key)
    if (buffered?.call.state === 'buffered') this.order.end(buffered.call)
    if (buffered !== undefined) buffered.call.isInvalidated = true
    return () => this.behind.get(key) === buffered && this.behind.delete(key)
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

  private async writeBehind(key: string, buffered: Buffered<T>): Promise<void> {
    const { call, write } = buffered
    await this.order.waitForTurn(call)
    if (call.state === 'ended') return
    try {
      await this.send(call, key, write)
    } catch (error) {
      tierFailed(this.cache, 'set', error)
      // A later flush has queued the value again.
      if (buffered.call !== call) return
    }
    if (this.behind.get(key) === buffered) this.discard(key)()
  }

  /** Sends a `set`, or without a value a `delete`, and repairs the key if that may be out of order. */
  private async send(
    call: Call<T>,
    key: string,
    write: TierWrite<T> | undefined,
    sent?: Promise<void>,
  ): Promise<void> {
    const failures: unknown[] = []
    call.write = write
    // An invalidation may have overtaken the call already.
    for (let next: Request = this.repairOf(call, write) ?? 'write'; ; ) {
      const { write: current } = call
      if (sent === undefined) this.order.markSent(call)
      else this.order.markInTier(call, 'slow')
      await (sent ?? this.request(key, call, next)).catch((error: unknown) => failures.push(error))
      sent = undefined
      this.order.noteResponse(call)
      const again: Request = failures.length === 0 ? next : 'void'
      const repair = call.isInDoubt && call.overtakenBy === undefined ? again : this.repairOf(call, current)
      if (repair === undefined) break
      next = repair
    }
    this.order.end(call)
    if (failures.length > 0) throw failures[0]
  }

  /**
   * A void value is invalidated by a tag of its own, so that no other entry is lost. A loaded one is deleted
   * instead, because the tier may have rejected it in favor of another host's value.
   */
  private async request(key: string, { write, how }: Call<T>, request: Request): Promise<void> {
    const { tier } = this
    const isVoidLoad = request === 'void' && write?.isLoaded === true && tier.delete !== undefined
    if (write === undefined || isVoidLoad) return tier.delete?.(key)
    if (request === 'write' || tier.invalidate === undefined) return tier.set?.(key, write.value, write)
    await tier.set?.(key, write.value, { expiresAt: write.expiresAt, tags: [voidTag], isLoaded: false })
    await tier.invalidate([voidTag], how)
  }

  /** Says how a call that has been overtaken must send the key's last change, which is in its `write`. */
  private repairOf(call: Call<T>, sent: TierWrite<T> | undefined): Request | undefined {
    const { overtakenBy: later } = call
    call.overtakenBy = undefined
    if (later === undefined || (sent ?? call.write) === undefined) return undefined
    if (later.isSet && later.isInTier) {
      // Its caller is still waiting, so writing that value again can undo no later change of another host.
      later.isInDoubt = true
      return undefined
    }
    const isKept = later.isSet && this.behindMs !== undefined
    call.isRepair = true
    call.how = later.how
    if (!isKept) this.order.relist(call, later.number, undefined)
    return isKept ? 'write' : 'void'
  }
}

interface Writers {
  readonly order: TierOrder<never>
  readonly byTier: WeakMap<object, unknown>
}

const writers = new WeakMap<ChangeQueue, Map<string, Writers>>()

/** Like the change queue, a writer is shared by a thread's handles, and outlasts a change of holder. */
export function tierWriterOf<T>(queue: ChangeQueue, cache: string, tier: Tier<T>): TierWriter<T> {
  const byCache = getOrInsert(writers, queue, () => new Map<string, Writers>())
  const { order, byTier } = getOrInsert(byCache, cache, () => ({
    order: new TierOrder<never>(),
    byTier: new WeakMap(),
  }))
  return getOrInsert(
    byTier,
    tier,
    () => new TierWriter(cache, tier, order as TierOrder<TierWrite<T>>),
  ) as TierWriter<T>
}
