// One call of `getOrSetMany`, in two passes over its keys. The first serves the hits and starts or joins a
// load for each other key. The second collects the results. Between them, a key holds only a few small
// objects.
//
// Invariant: the second pass visits every load that the first has joined, even after a failure. Loads rely on
// that to learn of an abort.

import type { KeyInput } from '../../api/api.js'
import type { ClusterCore } from '../../cluster/core.js'
import { pace } from '../../requests/pace.js'
import type { CacheGetOptions, ManyLoader } from '../api/api.js'
import type { CacheContext } from '../loading/context.js'
import { LoadBatch, windowKeys } from '../loading/load-batch.js'
import { abortedCall } from '../loading/load-waiters.js'
import type { Lookup, Misses } from '../loading/misses.js'
import type { LoadSuccess } from '../loading/outcome.js'
import { loaderKeyOf } from '../store/key-space.js'
import type { PausedBatch } from '../thread/paused-batches.js'
import { freshValueOfBatch, notFresh } from './hits.js'

interface Miss<T> {
  readonly position: number
  readonly lookup: Promise<Lookup<T>>
  /** Set if the key has not waited for the second pass. */
  result?: Promise<LoadSuccess<T>>
}

export class BatchCall<T> implements PausedBatch {
  private readonly values: T[]
  private readonly missed: Miss<T>[] = []
  private readonly batch: LoadBatch<T>
  /** The position that the first pass visits next. */
  private next = 0
  /** The positions that later calls have had looked up out of turn. */
  private early: Set<number> | undefined

  constructor(
    private readonly cache: { readonly context: CacheContext<T> },
    private readonly core: ClusterCore,
    private readonly misses: Misses<T>,
    private readonly keys: readonly KeyInput[],
    load: ManyLoader<T>,
    private readonly options: CacheGetOptions,
  ) {
    this.values = new Array<T>(keys.length)
    this.batch = new LoadBatch(load, keys.length, cache.context)
  }

  /** Rejects at the first failure. The other keys are still loaded and stored. */
  run(): Promise<T[]> {
    const { calls } = this.cache.context.tables
    calls.enter()
    return new Promise((resolve, reject) => {
      void this.lookUp()
        .catch(reject)
        .then(() => this.collect(reject))
        .then(() => {
          calls.exit()
          resolve(this.values)
        })
    })
  }

  private async lookUp(): Promise<void> {
    const { pausedBatches } = this.cache.context.tables.calls
    pausedBatches.add(this)
    try {
      while (this.next < this.keys.length) {
        const pause = this.core.current.requests.continueCall(() => this.lookUpUntilPause())
        if (pause !== undefined) await pause
      }
    } finally {
      pausedBatches.delete(this)
    }
  }

  private lookUpUntilPause(): Promise<void> | undefined {
    const { keys, options, missed } = this
    const { context } = this.cache
    const { mode = 'normal', signal } = options
    while (this.next < keys.length) {
      if (pace.isSpent()) return pace.nextTurn()
      if (signal?.aborted) throw abortedCall(signal)
      const position = this.next++
      if (this.early?.has(position)) continue
      const stored = this.storedKeyAt(position)
      const value = mode === 'normal' ? freshValueOfBatch(context, stored) : notFresh
      if (value === notFresh) {
        context.tables.calls.pausedBatches.yieldKey(context.name, stored, this)
        this.lookUpMiss(position, stored)
        if (missed.length % windowKeys === 0) return this.batch.whenDecided()
      } else this.values[position] = value
    }
    return undefined
  }

  private lookUpMiss(position: number, stored: KeyInput): void {
    const { batch, options } = this
    const loaderKey = loaderKeyOf(this.keys[position] as KeyInput)
    batch.expect()
    const lookup = this.misses.lookUp({ stored, loaderKey, loader: batch, position, options })
    const miss = { position, lookup }
    lookup.then((found) => this.lookedUp(miss, found), batch.decided)
    this.missed.push(miss)
  }

  /** In the second pass, the keys that need another load would call the loader once per window, in series. */
  private lookedUp(miss: Miss<T>, found: Lookup<T>): void {
    if (found.type === 'joined' && found.isTooOld) {
      miss.result = Promise.resolve(this.misses.resultOf(found))
      // The second pass reports the failure.
      miss.result.catch(() => {})
    }
    this.batch.decided()
  }

  private storedKeyAt(position: number): KeyInput {
    return this.cache.context.keys.storedKey(this.keys[position] as KeyInput)
  }

  get cacheName(): string {
    return this.cache.context.name
  }

  *remainingKeys(): Iterable<readonly [KeyInput, number]> {
    for (let at = this.next; at < this.keys.length; at++) yield [this.storedKeyAt(at), at]
  }

  hasVisited(position: number): boolean {
    return position < this.next || this.early?.has(position) === true
  }

  lookUpEarly(position: number): void {
    this.early ??= new Set()
    this.early.add(position)
    this.lookUpMiss(position, this.storedKeyAt(position))
  }

  private async collect(fail: (error: unknown) => void): Promise<void> {
    const { batch, misses, missed } = this
    // After an abort, this pass cancels the loads first. The loader then gets only those that others need.
    if (!this.options.signal?.aborted) batch.seal()
    // Taking the windows from the end frees each of them in constant time.
    missed.reverse()
    while (missed.length > 0) {
      const window = missed.splice(-windowKeys).reverse()
      const results = await Promise.all(
        window.map((miss) => miss.lookup.then((found) => miss.result ?? misses.resultOf(found)).catch(fail)),
      )
      for (const [at, { position }] of window.entries()) {
        const result = results[at]
        try {
          if (result) this.values[position] = misses.valueOf(result)
        } catch (error) {
          fail(error)
        }
        if (pace.isSpent()) await pace.nextTurn()
      }
    }
    batch.seal()
  }
}
