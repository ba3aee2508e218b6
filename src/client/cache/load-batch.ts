// Combines the loads of `getOrSetMany` into one call of its loader. Each missing key has its own load and its
// own lease. Their loaders wait here until it is known which keys need loading, and are then resolved
// together.

import { types } from 'node:util'
import { RingspunError } from '../../base/errors.js'
import { setImmediate } from '../../runtime/threads/clock.js'
import { isPlainObject } from '../arguments/call-arguments.js'
import { describe } from '../arguments/keys.js'
import type { KeepOptions, Load, LoadedMany, Loader, ManyLoader } from './api.js'

interface Waiting<T> {
  readonly index: number
  readonly load: Load<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

export class LoadBatch<T> {
  /** The number of keys for which it is not yet known whether this batch must load them. */
  private undecided: number
  private waiting: Waiting<T>[] = []
  private isDue = false

  constructor(
    private readonly loadMany: ManyLoader<T>,
    keys: number,
  ) {
    this.undecided = keys
  }

  /** Returns the loader for one key. */
  loaderOf(index: number): Loader<T> {
    return (load) =>
      new Promise((resolve, reject) => {
        this.waiting.push({ index, load, resolve, reject })
        this.loadSoon()
      })
  }

  /**
   * Returns a callback that reports that one key has been served, or that its loader is about to be called.
   * Only its first call has an effect.
   */
  decisionCallback(): () => void {
    let isDecided = false
    return () => {
      if (isDecided) return
      isDecided = true
      this.undecided--
      this.loadSoon()
    }
  }

  /**
   * Defers the load to the end of the event loop iteration, because keys that waited for another load may
   * arrive in quick succession.
   */
  private loadSoon(): void {
    if (this.undecided > 0 || this.isDue) return
    this.isDue = true
    setImmediate(() => {
      this.isDue = false
      if (this.waiting.length > 0) void this.load()
    })
  }

  private async load(): Promise<void> {
    const waiting = this.waiting.sort((a, b) => a.index - b.index)
    this.waiting = []
    const keep = (options: KeepOptions) => {
      for (const { load } of waiting) load.keep(options)
    }
    try {
      const keys = waiting.map(({ load }) => load.key)
      const values = inOrder(await this.loadMany(keys, { signal: signalOf(waiting), keep }), keys)
      // A key without a value resolves to undefined, which fails its load.
      for (const [index, { resolve }] of waiting.entries()) resolve(values[index] as T)
    } catch (error) {
      for (const { reject } of waiting) reject(error)
    }
  }
}

/** Returns the loaded values in the order of the keys, with undefined where a Map or object has no value. */
function inOrder<T>(loaded: LoadedMany<T>, keys: readonly string[]): readonly (T | undefined)[] {
  if (Array.isArray(loaded) && loaded.length === keys.length) return loaded
  if (types.isMap(loaded)) {
    // Database IDs are often numbers, whereas keys are strings.
    const byKey = new Map(
      Array.from(loaded as ReadonlyMap<unknown, T>, ([key, value]) => [String(key), value]),
    )
    return keys.map((key) => byKey.get(key))
  }
  if (isPlainObject(loaded))
    return keys.map((key) => (Object.hasOwn(loaded, key) ? (loaded[key] as T) : undefined))
  const got = Array.isArray(loaded) ? `an array of ${loaded.length}` : describe(loaded)
  const reason = `the loader returned ${got} for ${keys.length} keys: return a Map or a plain object indexed by key`
  throw new RingspunError('loader-empty', reason)
}

/** Returns a signal that is aborted once all loads of the batch have been aborted. */
function signalOf(waiting: readonly { readonly load: { readonly signal: AbortSignal } }[]): AbortSignal {
  const controller = new AbortController()
  let left = waiting.length
  const aborted = ({ target }: Event) => {
    if (--left === 0) controller.abort((target as AbortSignal).reason)
  }
  for (const { load } of waiting) load.signal.addEventListener('abort', aborted, { once: true })
  return controller.signal
}
