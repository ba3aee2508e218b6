// One attempt to get the value of a key, or those of a batch, from the tier or the loader. It provides the
// loader's argument, and records what the loader has done with it.

import type { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, setTimeout } from '../../runtime/threads/clock.js'
import { checkOptions } from '../arguments/option-checks.js'
import type { KeepOptions, Load } from './api.js'
import type { CacheEntry } from './entry.js'
import { keepShape } from './options.js'

export class LoaderRun<T> {
  kept: KeepOptions = {}
  isFromTier = false
  /** Created on first use, which takes microseconds. Most loaders never ask for the signal. */
  private controller: AbortController | undefined
  /** The decoded value of `previous`, once the loader has accessed it. */
  private decodedPrevious: { readonly value: unknown } | undefined
  private reject: ((reason: RingspunError) => void) | undefined

  constructor(
    private readonly key: string,
    private readonly previous: CacheEntry | undefined,
  ) {}

  /** Settles like `work`, unless `cancel` is called first. */
  async call<R>(work: (load: Load<T>) => R | Promise<R>, timeout: Millis, onTimeout: () => void): Promise<R> {
    const timer = setTimeout(onTimeout, timeout)
    try {
      return await new Promise<R>((resolve, reject) => {
        this.reject = reject
        Promise.resolve(work(this.createArgument())).then(resolve, reject)
      })
    } finally {
      clearTimeout(timer)
    }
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

  private createArgument(): Load<T> {
    const signalOf = () => {
      this.controller ??= new AbortController()
      return this.controller.signal
    }
    const previousOf = () => {
      this.decodedPrevious ??= { value: this.previous?.value }
      return this.decodedPrevious.value as T | undefined
    }
    return {
      key: this.key,
      get signal() {
        return signalOf()
      },
      keep: (options) => {
        checkOptions(options, keepShape, 'keep')
        this.kept = { ...this.kept, ...options }
      },
      get previous() {
        return previousOf()
      },
    }
  }
}
