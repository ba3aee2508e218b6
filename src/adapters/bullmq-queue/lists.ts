// The lists of a queue. Each is a range of one index of the bucket, ordered by rank and turn.
//
// Invariant: a list only proposes keys. The conditional write of a job decides whether it is still there.

import type { Millis } from '../../base/units.js'
import type { ListName } from './records.js'
import type { JobStore } from './store.js'

/** The most keys that one request returns. */
const pageMax = 16_384

/** An empty list is read again after this time, because the notification of a job may have been lost. */
export const quietMs: Millis = 15_000

/** A part of a list. `from` is inclusive and `to` is exclusive. */
export interface Ranks {
  readonly from?: number
  readonly to?: number
}

export class JobLists {
  constructor(
    private readonly store: JobStore,
    private readonly queue: string,
  ) {}

  private part(list: ListName, { from, to }: Ranks) {
    return { index: 'places', equals: [this.queue, list], from, to }
  }

  all(list: ListName, ranks: Ranks = {}): Promise<string[]> {
    return this.first(list, Number.MAX_SAFE_INTEGER, ranks)
  }

  async first(list: ListName, limit: number, ranks: Ranks = {}): Promise<string[]> {
    return this.page(list, 0, limit, false, ranks)
  }

  /** Skips `offset` keys. Concurrent writes may shift the page by a few places. */
  async page(
    list: ListName,
    offset: number,
    limit: number,
    reverse: boolean,
    ranks: Ranks = {},
  ): Promise<string[]> {
    const keys: string[] = []
    const part = { ...this.part(list, ranks), reverse, values: false, keyType: 'text' } as const
    for (let place: object = { offset }; keys.length < limit;) {
      const most = Math.min(limit - keys.length, pageMax)
      const options = { ...part, ...place, limit: most }
      const { entries, cursor } = await this.store.persist(() => this.store.bucket.range(options))
      for (const { key } of entries) keys.push(key)
      if (cursor === undefined) break
      place = { cursor }
    }
    return keys
  }

  /** Takes positions as BullMQ does: both are inclusive, and negative ones count from the end. */
  async between(list: ListName, start: number, end: number, reverse: boolean): Promise<string[]> {
    const isFromEnd = start < 0 || end < -1
    const size = isFromEnd ? await this.count(list) : Number.MAX_SAFE_INTEGER
    const first = start < 0 ? Math.max(size + start, 0) : start
    const last = end < 0 ? size + end : end
    return this.page(list, first, last - first + 1, reverse)
  }

  /** The value at the head of the list. */
  async head<T>(list: ListName): Promise<T | undefined> {
    const options = { ...this.part(list, {}), limit: 1 }
    const { entries } = await this.store.persist(() => this.store.bucket.range(options))
    return entries[0]?.value as T | undefined
  }

  async count(list: ListName, ranks: Ranks = {}): Promise<number> {
    return this.store.persist(() => this.store.bucket.count(this.part(list, ranks)))
  }
}
