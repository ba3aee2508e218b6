// Counts the calls and loads of one cache in this thread's entry of the shared counters.

import type { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { type Counters, fieldsOf } from '../../../runtime/shared/counters.js'
import type { CacheStats } from '../api/api.js'
import type { CacheTables } from './tables.js'

type Field = (typeof fieldsOf.cache)[number]

const places = Object.fromEntries(fieldsOf.cache.map((name, index) => [name, index])) as Record<Field, number>
const hitsPlace = places.hits

export class CacheCounts {
  private readonly counters: Counters
  private readonly values: Float64Array
  private readonly at: number

  constructor(
    { counters, thread }: CacheTables,
    private readonly name: string,
  ) {
    this.counters = counters
    this.values = counters.values
    this.at = counters.group(thread, 'cache', name)
  }

  countHit(): void {
    this.values[this.at + hitsPlace]!++
  }

  count(field: Field): void {
    this.values[this.at + places[field]]!++
  }

  /** Counts a loader call. `failure` holds the error if the load failed. */
  countLoad(ms: Millis, failure?: { readonly error: unknown }): void {
    this.count('loads')
    if (failure !== undefined) this.count('loadFailures')
    if ((failure?.error as Partial<RingspunError> | undefined)?.code === 'loader-timeout')
      this.count('loadTimeouts')
    this.values[this.at + places.loadMs]! += ms
  }

  /** The size of the cache's entries in the stores of all nodes. */
  get diskBytes(): number {
    return this.counters.groups('cacheDisk').find(({ name }) => name === this.name)?.values[0] ?? 0
  }

  /** The totals of all threads. */
  get stats(): Pick<CacheStats, Field> {
    const group = this.counters.groups('cache').find(({ name }) => name === this.name)
    const totals = fieldsOf.cache.map((field, place) => [field, group?.values[place] ?? 0])
    return Object.fromEntries(totals)
  }
}

/** For the entries that a cache loads for itself. */
export const noCounts: Pick<CacheCounts, 'count'> = { count() {} }
