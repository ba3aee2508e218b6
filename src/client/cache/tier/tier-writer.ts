// Makes the calls that change a cache's tier, after the earlier ones of this thread (tier-order.ts) and of
// the others (write-places.ts), and buffers the values of a write-behind tier.
//
// Invariant: a change succeeds only if no earlier write of a running thread can still undo it.

import type { How } from '../../../runtime/shared/invalidations.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import type { Tier, TierSetOptions } from '../api/api.js'
import type { ChangeQueue, KeyTurn } from '../changes/change-queue.js'
import type { CacheTables } from '../thread/tables.js'
import { type Preparation, WritePlaces } from '../thread/write-places.js'
import { type TierCall, TierOrder } from './tier-order.js'

export interface TierWrite<T> extends TierSetOptions {
  readonly value: T
}

/** A change of the application. It took its place in the order when it was called. */
export interface Ordered extends Preparation {
  readonly call: TierCall
  readonly turn: KeyTurn
}

/** A value stays in the buffer until it is written, because the tier may have an older one. */
interface Buffered<T> {
  readonly write: TierWrite<T>
  readonly call: TierCall
  isVoid: boolean
  flushed?: Promise<void>
}

export class TierWriter<T> {
  private readonly behind = new Map<string, Buffered<T>>()
  /** The buffered keys by tag, until an invalidation flushes them. All are also under `undefined`. */
  private readonly tagged = new Map<string | undefined, Set<string>>()
  /** The loaded values that a write-behind tier is receiving. Only `flush` waits for them. */
  readonly loaded = new Set<Promise<void>>()
  private timer: NodeJS.Timeout | undefined

  constructor(
    private readonly cache: string,
    readonly tier: Tier<T>,
    readonly order: TierOrder,
    readonly places: WritePlaces,
  ) {}

  /** Returns the key's value if the tier has yet to receive it. */
  buffered(key: string): TierWrite<T> | undefined {
    return this.behind.get(key)?.write
  }

  /** Whether the key counts as absent from the tier. */
  isHidden(key: string): boolean {
    return this.behind.get(key)?.isVoid ?? this.order.callOf(key)?.hidesKey === true
  }

  /** Writes a value, or buffers it. `onTurn` runs just before that, and returns whether the value is void. */
  async set(change: Ordered, key: string, write: TierWrite<T>, onTurn: () => boolean): Promise<void> {
    const { writes = 'through', set } = this.tier
    const { call } = change
    if (set === undefined) {
      onTurn()
      return this.order.end(call)
    }
    if (writes === 'through')
      return this.write(call, key, write.tags, change, (signal) => {
        onTurn()
        return this.tier.set?.(key, write.value, write, signal)
      })
    this.discard(key)
    const buffered = { write, call, isVoid: onTurn() }
    this.behind.set(key, buffered)
    for (const tag of [undefined, ...write.tags])
      this.tagged.getOrInsertComputed(tag, () => new Set()).add(key)
    call.state = 'buffered'
    if (buffered.isVoid) void this.flushKey(key)
    else this.timer ??= setTimeout(() => void this.flushBuffer(), writes.behind)
  }

  async remove(change: Ordered, key: string): Promise<void> {
    const forget = this.discard(key)
    change.call.hidesKey = true
    const request = (signal: AbortSignal) => this.tier.delete?.(key, signal)
    await this.write(change.call, key, undefined, change, request).finally(forget)
  }

  /** Without a `change`, the call flushes an acknowledged value, and so waits without a limit. */
  private async write(
    call: TierCall,
    key: string,
    tags: readonly string[] | undefined,
    change: Ordered | undefined,
    request: (signal: AbortSignal) => unknown,
  ): Promise<void> {
    const { order, places } = this
    const place = places.create(key, tags)
    const end = () => {
      places.leave(place)
      order.end(call)
    }
    const free = order.turnOf(call, key).then(() => places.waitForKey(place, call, change))
    await (change ? order.waits.inTime(call, free, change.turn) : free).catch((error: unknown) => {
      end()
      throw error
    })
    if (call.state === 'ended') return end()
    change?.turn.setInTier(true)
    await order.waits.inTime(call, order.send(call, request).finally(end), change?.turn)
  }

  /** An invalidation that does not get its turn fails, but is still sent for the sake of other entries. */
  async invalidate(change: Ordered, tags: readonly string[] | undefined, how: How): Promise<void> {
    const { order } = this
    const { call, turn } = change
    const discarded: (() => void)[] = []
    for (const tag of tags ?? [undefined]) {
      for (const key of this.tagged.get(tag) ?? []) {
        const buffered = this.behind.get(key) as Buffered<T>
        buffered.isVoid = true
        // The key's previous value may lack the tags, so this one must replace it first.
        if (tag === undefined) discarded.push(this.discard(key))
        else void this.flushKey(key)
      }
      this.tagged.delete(tag)
    }
    const request = async (signal: AbortSignal) => {
      try {
        await this.tier.invalidate?.(tags, how, signal)
      } finally {
        for (const forget of discarded) forget()
        // A load that started in the meantime may have read an old value from the tier.
        change.prepare()
      }
    }
    const free = order.turnOf(call).then(() => this.places.waitForTags(tags, call, change))
    await order.waits.inTime(call, free, turn).catch((error: unknown) => {
      order.waits.inTime(call, order.send(call, request)).catch(() => {})
      throw error
    })
    turn.setInTier(true)
    await order.waits.inTime(call, order.send(call, request), turn)
  }

  /** Cancels a buffered value. It keeps hiding the tier's older one until the returned function is called. */
  private discard(key: string): () => void {
    const buffered = this.behind.get(key)
    if (buffered === undefined) return () => {}
    buffered.isVoid = true
    if (buffered.call.state === 'buffered') this.order.end(buffered.call)
    for (const tag of [undefined, ...buffered.write.tags]) {
      const keys = this.tagged.get(tag)
      if (keys?.delete(key) && keys.size === 0) this.tagged.delete(tag)
    }
    return () => this.behind.get(key) === buffered && this.behind.delete(key)
  }

  /** Waits for the buffered and loaded values to be written, unless the tier is silent. */
  async flush(): Promise<void> {
    const { order } = this
    const flushed = [...this.flushBuffer(), ...this.loaded]
    if (flushed.length > 0)
      await order.waits.inTime(order.enter('delete'), Promise.all(flushed), undefined, true).catch(() => {})
  }

  private flushBuffer(): Promise<void>[] {
    clearTimeout(this.timer)
    this.timer = undefined
    return Array.from(this.behind.keys(), (key) => this.flushKey(key))
  }

  flushKey(key: string): Promise<void> {
    const buffered = this.behind.get(key)
    if (buffered === undefined) return Promise.resolve()
    const { call, write } = buffered
    const request = async (signal: AbortSignal) => {
      try {
        await this.tier.set?.(key, write.value, write, signal)
      } finally {
        if (this.behind.get(key) === buffered) this.discard(key)()
      }
    }
    buffered.flushed ??= this.write(call, key, write.tags, undefined, request).catch((error: unknown) =>
      tierFailed(this.cache, 'set', error),
    )
    return buffered.flushed
  }
}

type Writers = { order: TierOrder; places: WritePlaces; byTier: WeakMap<object, unknown> }

const writers = new WeakMap<ChangeQueue, Map<string, Writers>>()

/** Like the change queue, a writer is shared by a thread's handles, and outlasts a change of holder. */
export function tierWriterOf<T>(
  queue: ChangeQueue,
  tables: CacheTables,
  cache: string,
  tier: Tier<T>,
): TierWriter<T> {
  const byCache = writers.getOrInsertComputed(queue, () => new Map<string, Writers>())
  const { order, places, byTier } = byCache.getOrInsertComputed(cache, () => {
    const order = new TierOrder()
    return { order, places: new WritePlaces(cache, tables, order.waits), byTier: new WeakMap() }
  })
  places.bind(tables)
  return byTier.getOrInsertComputed(tier, () => new TierWriter(cache, tier, order, places)) as TierWriter<T>
}
