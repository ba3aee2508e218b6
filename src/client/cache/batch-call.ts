// One call of `getOrSetMany`, in two passes over its keys. The first serves the hits and starts or joins a
// load for each other key. The second collects the results. Between them, a key holds only a few small
// objects.
//
// Invariant: the second pass visits every load that the first has joined, even after a failure. Loads rely on
// that to learn of an abort.

import type { KeyInput } from '../api/api.js'
import { pace } from '../requests/pace.js'
import type { CacheGetOptions, ManyLoader } from './api.js'
import type { CacheContext } from './context.js'
import { freshValueOfBatch, notFresh } from './hits.js'
import { abortedCall } from './key-load.js'
import { loaderKeyOf } from './key-space.js'
import { LoadBatch, windowKeys } from './load-batch.js'
import type { Lookup, Misses } from './misses.js'

export class BatchCall<T> {
  private readonly values: T[]
  private readonly missed: { readonly position: number; readonly lookup: Promise<Lookup<T>> }[] = []
  private readonly batch: LoadBatch<T>

  constructor(
    private readonly cache: { readonly context: CacheContext<T> },
    private readonly misses: Misses<T>,
    private readonly keys: readonly KeyInput[],
    load: ManyLoader<T>,
    private readonly options: CacheGetOptions,
  ) {
    this.values = new Array<T>(keys.length)
    this.batch = new LoadBatch(load, keys.length, cache.context.settings.timeout)
  }

  /** Rejects at the first failure. The other keys are still loaded and stored. */
  run(): Promise<T[]> {
    return new Promise((resolve, reject) => {
      void this.lookUp()
        .catch(reject)
        .then(() => this.collect(reject))
        .then(() => resolve(this.values))
    })
  }

  private async lookUp(): Promise<void> {
    const { keys, batch, options, missed } = this
    const { mode = 'normal', signal } = options
    for (let position = 0; position < keys.length; position++) {
      if (signal?.aborted) throw abortedCall(signal)
      const { context } = this.cache
      const key = keys[position] as KeyInput
      const stored = context.keys.storedKey(key)
      const value = mode === 'normal' ? freshValueOfBatch(context, stored) : notFresh
      if (value === notFresh) {
        batch.expect()
        const lookup = this.misses.lookUp({
          stored,
          loaderKey: loaderKeyOf(key),
          loader: batch,
          position,
          options,
        })
        lookup.then(batch.decided, batch.decided)
        if (missed.push({ position, lookup }) % windowKeys === 0) await batch.whenDecided()
      } else this.values[position] = value
      if (pace.isSpent()) await pace.nextTurn()
    }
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
        window.map(({ lookup }) => lookup.then((found) => misses.resultOf(found)).catch(fail)),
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
