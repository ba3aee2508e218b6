// The effective options of a cache: for each option, the value most recently given by any thread, or its
// default. Only `codec`, `values` and `uncacheable` belong to the object that `cluster.cache` returned.

import type { Millis } from '../../base/units.js'
import type { CacheField, CacheOptionsTable } from '../../runtime/shared/cache-options.js'
import type { CacheOptions } from './api.js'

const timeFields = ['ttl', 'stale', 'grace', 'jitter', 'patience', 'timeout', 'retryAfter'] as const

export class CacheSettings {
  readonly codec: 'auto' | 'bytes'
  readonly uncacheable: 'throw' | 'return'
  private readonly row: number
  /** The `home` that this object was given, because a holder of an earlier release does not store it. */
  private ownHome: CacheOptions<never>['home']

  constructor(
    private readonly table: CacheOptionsTable,
    name: string,
    { codec = 'auto', uncacheable = 'throw' }: Pick<CacheOptions<never>, 'codec' | 'uncacheable'>,
  ) {
    this.row = table.entryOf(name)
    this.codec = codec
    this.uncacheable = uncacheable
  }

  /** Applies the given options for all threads. They must already have been validated. */
  apply(options: CacheOptions<never>): void {
    for (const field of timeFields) {
      const value = options[field]
      if (value !== undefined) this.table.set(this.row, field, value)
    }
    if (options.keep !== undefined) this.table.set(this.row, 'keep', options.keep === 'restart' ? 2 : 1)
    if (options.tier !== undefined) this.table.set(this.row, 'tier', 1)
    if (options.home !== undefined) this.table.set(this.row, 'home', options.home === 'all' ? 2 : 1)
    this.ownHome = options.home
  }

  private given(field: CacheField): number | undefined {
    return this.table.get(this.row, field)
  }

  get ttl(): Millis {
    return this.given('ttl') ?? 60_000
  }

  get stale(): Millis {
    return this.given('stale') ?? 0
  }

  get grace(): Millis {
    return this.given('grace') ?? 0
  }

  get jitter(): number {
    return this.given('jitter') ?? 0.1
  }

  get patience(): Millis {
    return this.given('patience') ?? Number.POSITIVE_INFINITY
  }

  get timeout(): Millis {
    return this.given('timeout') ?? 30_000
  }

  get retryAfter(): Millis {
    return this.given('retryAfter') ?? 1_000
  }

  /** Undefined if no thread of this process has opened the cache. */
  get keep(): 'process' | 'restart' | undefined {
    const given = this.given('keep')
    return given === undefined ? undefined : given === 2 ? 'restart' : 'process'
  }

  get home(): 'all' | 'none' | undefined {
    const given = this.given('home')
    return given === undefined ? this.ownHome : given === 2 ? 'all' : 'none'
  }

  /** Whether any thread has opened the cache with a tier. */
  get hasTier(): boolean {
    return this.given('tier') !== undefined
  }

  /** The settings as a plain object, for `console.log`. */
  get plain(): object {
    const { ttl, stale, grace, jitter, patience, timeout, retryAfter, keep, codec } = this
    return { ttl, stale, grace, jitter, patience, timeout, retryAfter, keep, codec }
  }
}
