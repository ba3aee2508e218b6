// One attempt to get the value of a key, or those of a batch, from the tier or the loader. It provides the
// loader's argument, and records what the loader has done with it.

import type { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { checkOptions } from '../../arguments/option-checks.js'
import type { KeepOptions, Load } from '../api/api.js'
import { keepShape } from '../api/options.js'
import type { CacheEntry } from '../store/entry.js'

export class LoaderRun<T> {
  kept: KeepOptions = {}
  isFromTier = false
  /** Created on first use, which takes microseconds. Most loaders never ask for the signal. */
  private controller: AbortController | undefined
  /** The decoded value of `previous`, once the loader has accessed it. */
  private decodedPrevious: { readonly value: unknown } | undefined
  private reject: ((reason: RingspunError) => void) | undefined
  private timer: NodeJS.Timeout | undefined

  constructor(
    private readonly key: string,
    private readonly previous: CacheEntry | undefined,
  ) {}

  /** Settles like `work`, unless `cancel` is called first. */
  call<R>(work: (load: Load<T>) => R | Promise<R>): Promise<R> {
    return new Promise<R>((resolve, reject) => {
      this.reject = reject
      Promise.resolve(work(new LoaderArgument(this.key, this))).then(resolve, reject)
    })
  }

  /** Sets the timeout, unless it is set already. The caller must call `end`. */
  limit(ms: Millis, onTimeout: () => void): void {
    this.timer ??= setTimeout(onTimeout, ms)
  }

  end(): void {
    if (this.timer !== undefined) clearTimeout(this.timer)
  }

  abortSignal(reason: RingspunError): void {
    this.controller ??= new AbortController()
    this.controller.abort(reason)
  }

  cancel(reason: RingspunError): void {
    this.reject?.(reason)
    this.abortSignal(reason)
  }

  /**
   * A loader that returns `previous` inherits its tags, because a "not modified" response from the origin
   * does not repeat them.
   */
  inheritedSlots(value: unknown): readonly number[] | undefined {
    const inherits = this.kept.tags === undefined && this.decodedPrevious?.value === value
    return inherits ? this.previous?.slots : undefined
  }

  get signal(): AbortSignal {
    this.controller ??= new AbortController()
    return this.controller.signal
  }

  get previousValue(): T | undefined {
    this.decodedPrevious ??= { value: this.previous?.value }
    return this.decodedPrevious.value as T | undefined
  }
}

/** A private field would be out of reach if a loader wrapped its argument in a proxy. */
const ownRun = Symbol('run')

/**
 * All fields are own properties, because loaders destructure and spread their argument. The getters are
 * shared, since an object with getters of its own takes several times as long to create.
 */
class LoaderArgument<T> implements Load<T> {
  declare readonly signal: AbortSignal
  declare readonly previous: T | undefined
  readonly keep: Load<T>['keep']
  declare readonly [ownRun]: LoaderRun<T>

  private static readonly signal = {
    enumerable: true,
    configurable: true,
    get(this: LoaderArgument<unknown>) {
      return this[ownRun].signal
    },
  }

  private static readonly previous = {
    enumerable: true,
    configurable: true,
    get(this: LoaderArgument<unknown>) {
      return this[ownRun].previousValue
    },
  }

  constructor(
    readonly key: string,
    run: LoaderRun<T>,
  ) {
    Object.defineProperty(this, ownRun, { value: run, configurable: true })
    this.keep = (options) => {
      checkOptions(options, keepShape, 'keep')
      run.kept = { ...run.kept, ...options }
    }
    Object.defineProperty(this, 'signal', LoaderArgument.signal)
    Object.defineProperty(this, 'previous', LoaderArgument.previous)
  }
}
