// The slow path of `getOrSet`, for calls that found no fresh value in shared memory (hits.ts). It reads the
// entry from the nodes, and serves it, refreshes it in the background, or waits for a load (key-load.ts).

import type { Millis } from '../../base/units.js'
import { cacheWall } from '../../runtime/threads/clock.js'
import type { ClusterCore } from '../cluster/core.js'
import { type CacheContext, type Call, stateOf } from './context.js'
import { abortedCall, type CallKind, KeyLoad, untilAborted } from './key-load.js'
import type { LoadRequest } from './outcome.js'

export class Misses<T> {
  constructor(
    private readonly cache: { readonly context: CacheContext<T> },
    private readonly core: ClusterCore,
  ) {}

  /** The current context. It is replaced if another process takes over the nodes while a call waits. */
  private get context(): CacheContext<T> {
    return this.cache.context
  }

  /** Reads the entry, with messages if necessary, and loads the key if the entry is not usable. */
  async serve(call: Call<T>): Promise<T> {
    const { counts, entries, settings } = this.context
    const { caches } = this.core.current
    const { mode = 'normal', signal } = call.options
    if (signal?.aborted) throw abortedCall(signal)
    if (caches.areCopies && mode === 'load') await untilAborted(caches.sync() as Promise<void>, signal)
    let startNumber = caches.invalidations.last
    const entry = mode === 'normal' ? await untilAborted(entries.read(call.stored), signal) : undefined
    // With copied tables, this thread only learns of earlier invalidations when the read's response arrives.
    if (caches.areCopies) startNumber = this.core.current.caches.invalidations.last
    const state = stateOf(this.context, entry, cacheWall())
    if (entry === undefined || state === 'gone') return this.waitForLoad(call, startNumber, false)
    if (state === 'grace' && settings.patience > 0) return this.waitForLoad(call, startNumber, true)
    counts.count(state === 'fresh' ? 'hits' : 'staleHits')
    call.onClassified()
    if (state !== 'fresh') this.refresh(call, entry.createdAt)
    return entries.valueOf(entry) as T
  }

  /** Loads a key in the background unless this thread already is. `createdAt` names the entry to replace. */
  refresh(call: Omit<Call<T>, 'onClassified'>, createdAt: Millis): void {
    const request = this.requestOf(call, createdAt)
    if (this.context.loads.get(request.text)?.isCurrent !== true) this.startLoad(request, undefined)
  }

  private requestOf(
    { stored, loaderKey, loader, options }: Omit<Call<T>, 'onClassified'>,
    newerThan: Millis,
  ): LoadRequest<T> {
    const { key, text, leaseKey } = this.context.keys.identify(stored)
    return { key, text, leaseKey, loaderKey, loader, options, newerThan }
  }

  private startLoad(
    request: LoadRequest<T>,
    onClassified: ((how: CallKind) => void) | undefined,
  ): KeyLoad<T> {
    const { loads } = this.context
    const { text, options } = request
    const load = new KeyLoad(this.context, request, onClassified)
    if (options.mode === 'bypass') return load
    loads.set(text, load)
    void load.ended.then(() => {
      if (loads.get(text) === load) loads.delete(text)
    })
    return load
  }

  /** Starts or joins a load and returns its value. `hasFallback` means the key has an entry in `grace`. */
  private async waitForLoad(call: Call<T>, startNumber: number, hasFallback: boolean): Promise<T> {
    const { invalidations } = this.core.current.caches
    const { counts, entries, settings, scopeSlots } = this.context
    const { signal, mode } = call.options
    const request = this.requestOf(call, mode === 'load' ? cacheWall() - 1 : 0)
    let isCounted = false
    const count = (how: CallKind) => {
      if (!isCounted) counts.count(how)
      isCounted = true
      call.onClassified()
    }
    for (;;) {
      const known = mode === 'bypass' ? undefined : this.context.loads.get(request.text)
      const isKnown = known?.isCurrent === true
      if (isKnown) count('joined')
      const load = isKnown ? known : this.startLoad(request, count)
      let outcome = hasFallback ? await load.wait(signal, settings.patience) : undefined
      if (hasFallback && (outcome === undefined || outcome.type === 'failed')) {
        // Read the entry again, because it may have been removed or replaced since the call started.
        const entry = await untilAborted(entries.read(call.stored), signal)
        if (entry !== undefined && stateOf(this.context, entry, cacheWall()) !== 'gone')
          return entries.valueOf(entry) as T
      }
      outcome ??= await load.wait(signal)
      if (outcome.type === 'failed') throw outcome.error
      if (isKnown && outcome.type === 'entry' && outcome.isFound === true) {
        // The load may have found this entry before the call started, and the key may have been deleted in
        // between.
        const found = await untilAborted(entries.read(call.stored), signal)
        if (found !== undefined && stateOf(this.context, found, cacheWall()) === 'fresh')
          return entries.valueOf(found) as T
        continue
      }
      const { entry } = outcome
      // If the entry was invalidated after its load started, and possibly before this call, it is too old to
      // return.
      const isTooOld = startNumber > entry.number && entry.isVoid(invalidations, scopeSlots)
      if (!isTooOld) return outcome.type === 'value' ? outcome.value : (entries.valueOf(entry) as T)
    }
  }
}
