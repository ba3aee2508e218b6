// Reads a range page by page. The nodes propose keys in order (core/protocol/range.ts), and the client reads
// each key as a get would. Entries that the read does not confirm are left out. If no values are wanted and
// the replicas agree on the page, no key is read.
//
// Invariant: each entry is placed by the value that was read, so a page is in order despite concurrent
// writes. Its presence, position and values are judged at one instant, so it cannot expire in between.
// A key that is moving can be proposed at several places, and is listed at the first one that is confirmed.

import { limits } from '../../base/limits.js'
import { timeLeft } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import {
  type Bounds,
  boundsAfter,
  boundsThrough,
  type Page,
  type PageRequest,
} from '../../core/indexing/pages.js'
import { keyOfEntry, siblingsEntry } from '../../core/indexing/terms.js'
import type { Range, RangeResponse } from '../../core/protocol/range.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import type { RangePage } from '../../runtime/shared/shared-ranges.js'
import { now, threadClock, wall } from '../../runtime/threads/clock.js'
import type { ReadView } from '../../transactions/isolated-read.js'
import type { Snapshot } from '../../transactions/snapshot.js'
import { SnapshotRange } from '../../transactions/snapshot-range.js'
import type { KeyTypes, ListedEntry, RequestOptions, ScanPage } from '../api/api.js'
import { timeoutOf } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'
import { pace } from '../requests/pace.js'
import { completeCommitted } from '../transactions/reads.js'
import { plainValues } from '../types/plain-values.js'
import type { Scanned } from './listing.js'
import { cursorOf, type Indexed, type PageQuery, type Query } from './range-query.js'
import { readKeys, readSnapshotKeys, type Visitor } from './read-keys.js'
import { requestEntries } from './request-entries.js'
import { listedEntry } from './results.js'

export interface Ranged<T> extends Indexed {
  readonly asOf?: Millis | undefined
  valuesOf(object: StoredObject, owned: boolean, hash: undefined, at: Millis): readonly T[]
}

type Proposal = Page & Pick<RangeResponse, 'isCertain'>

export class RangeReader<T, K extends keyof KeyTypes> {
  private readonly inSnapshot: SnapshotRange | undefined
  /** The part of the range that has not been read. */
  rest: Bounds
  /** Whether a response has shown that the index has no entry under the query's `probes`. */
  areProbesEmpty = false
  /** Whether the index may still lack the values of transactions that have committed. */
  private mayLag: boolean

  constructor(
    private readonly bucket: Ranged<T>,
    private readonly core: ClusterCore,
    private readonly query: PageQuery,
    readonly view: ReadView,
  ) {
    this.rest = { from: query.from, to: query.to }
    this.mayLag = query.fields.length > 0 && view.mayHaveLocks
    this.inSnapshot =
      view.snapshot &&
      new SnapshotRange(view.snapshot, {
        ...query,
        prefix: () => bucket.prefix,
        fetch: (bounds, limit) => this.fetch(bounds, limit, query.waits),
      })
  }

  /** Skips entries. Returns false if no entry can follow them. */
  async skip(count: number): Promise<boolean> {
    const { query } = this
    for (let left = count; left > 0;) {
      const limit = Math.min(left, limits.listedKeysMax)
      const page = await this.certainPage(limit)
      if (page === undefined) {
        const { entries, cursor } = await this.nextPage({ ...query, limit, hasValues: false })
        if (cursor === undefined) return false
        left -= entries.length
        continue
      }
      const { entries, isCut } = page
      const last = entries.at(-1)
      if (last === undefined || !isCut) return false
      left -= entries.length
      this.rest = boundsAfter(this.rest, last, query.isReverse)
    }
    return true
  }

  /** Returns the next entries if a get would confirm each of them, so that their keys need not be read. */
  private async certainPage(limit: number): Promise<Page | undefined> {
    if (!this.trustsLists) return undefined
    const page = await this.fetch(this.rest, limit, this.query.waits, true)
    return page.isCertain ? page : undefined
  }

  /** The nodes list locked keys that have no value, and know nothing of snapshots. */
  private get trustsLists(): boolean {
    return !this.view.mayHaveLocks && this.inSnapshot === undefined
  }

  /** Reads the next page. If the view is outdated, the page is incomplete, and the caller must discard it. */
  async nextPage(query = this.query): Promise<ScanPage<T, K>> {
    const { bucket, core, view } = this
    const { limit, isReverse, waits } = query
    const until = now() + timeoutOf(waits, core.current)
    const entries: ListedEntry<T, K>[] = []
    const seen = query.fields.length > 0 ? new Set<string>() : undefined
    const { n, r, w } = bucket.properties
    // Unless the quorums overlap, only a get is sure to see this thread's own writes.
    const skipsKeys = !query.hasValues && this.trustsLists && r + w > n
    // A step does not fill the page if some of the proposed keys were deleted or have changed.
    for (;;) {
      const left = { signal: waits.signal, timeout: timeLeft(threadClock, until) }
      const {
        entries: proposed,
        isCut,
        isCertain,
      } = await this.propose(limit - entries.length, left, skipsKeys)
      if (view.isOutdated()) return { entries, cursor: undefined }
      const last = isCut ? proposed.at(-1) : undefined
      const span = last === undefined ? this.rest : boundsThrough(this.rest, last, isReverse)
      const confirmed = isCertain
        ? await pace.map(proposed, (entry) => withoutValue<T, K>(query, entry))
        : await confirm<T, K>(bucket, core, query, proposed, span, left, view.snapshot)
      for (const { key, listed } of confirmed) {
        if (seen?.has(key)) continue
        seen?.add(key)
        entries.push(listed)
      }
      if (last === undefined) return { entries, cursor: undefined }
      this.rest = boundsAfter(this.rest, last, isReverse)
      if (entries.length >= limit) return { entries, cursor: cursorOf(last) }
    }
  }

  private async propose(limit: number, waits: RequestOptions, isSkipped: boolean): Promise<Proposal> {
    if (this.inSnapshot !== undefined) return this.inSnapshot.take(limit)
    if (this.mayLag) await completeCommitted(this.core, this.bucket.prefix, waits)
    this.mayLag = false
    return this.fetch(this.rest, limit, waits, isSkipped)
  }

  private async fetch(
    { from, to }: Bounds,
    limit: number,
    waits: RequestOptions,
    isSkipped = false,
  ): Promise<Proposal> {
    const { bucket, core, query } = this
    const { names, probes, isExplained, isReverse } = query
    const wanted = { from, to, limit, isReverse }
    const page = await fetchEntries(bucket, core, { names, waits, probes, isExplained }, wanted, isSkipped)
    this.areProbesEmpty ||= page.areProbesEmpty
    return page
  }
}

/** Fetches the next entries from r replicas. With a limit of 0, it counts them instead. */
export function fetchEntries(
  bucket: Scanned,
  core: ClusterCore,
  { names: fields, waits, probes, isExplained }: Pick<Query, 'names' | 'waits' | 'probes' | 'isExplained'>,
  { from, to, limit, isReverse }: PageRequest,
  isSkipped = false,
): Promise<RangePage> {
  const { prefix, properties } = bucket
  const { n, r, conflicts } = properties
  const message: Range = {
    type: 'range',
    prefix,
    fields,
    from,
    to,
    limit,
    isReverse,
    isSkipped,
    conflicts,
    n,
    r,
  }
  return requestEntries(bucket, core, probes ? { ...message, probes } : message, waits, isExplained)
}

interface Confirmed<T, K extends keyof KeyTypes> {
  readonly key: string
  readonly entry: string
  readonly listed: ListedEntry<T, K>
}

function publicKey<K extends keyof KeyTypes>(key: string, isText: boolean): KeyTypes[K] {
  const bytes = Buffer.from(key, 'latin1')
  return (isText ? bytes.toString() : bytes) as KeyTypes[K]
}

function withoutValue<T, K extends keyof KeyTypes>(
  { fields, isText }: PageQuery,
  entry: string,
): Confirmed<T, K> {
  const key = keyOfEntry(entry, fields.length)
  return { key, entry, listed: listedEntry(publicKey<K>(key, isText), []) }
}

/** Reads the proposed keys, and returns in order those whose current value lies within the span. */
async function confirm<T, K extends keyof KeyTypes>(
  bucket: Ranged<T>,
  core: ClusterCore,
  { fields, hasValues, hasStoredValues, isText, isReverse }: PageQuery,
  proposed: readonly string[],
  { from, to }: Bounds,
  waits: RequestOptions,
  snapshot: Snapshot | undefined,
): Promise<Confirmed<T, K>[]> {
  const keys = proposed.map((entry) => keyOfEntry(entry, fields.length))
  const found = new Array<Confirmed<T, K> | undefined>(keys.length)
  let hasMoved = false
  const visit: Visitor = (at, object) => {
    const key = keys[at] as string
    const readAt = bucket.asOf ?? wall()
    const live = liveSiblings(object, readAt)
    if (live.length === 0) return
    let entry = proposed[at] as string
    if (fields.length > 0) {
      const present = siblingsEntry(live, fields, key)
      if (present === undefined || present < from || present >= to) return
      if (present !== entry) hasMoved = true
      entry = present
    }
    const named = publicKey<K>(key, isText)
    let values: readonly T[] = []
    if (hasStoredValues)
      values = plainValues(object, 'auto', true, core.current.memo, undefined, readAt) as T[]
    else if (hasValues) values = bucket.valuesOf(object, true, undefined, readAt)
    found[at] = { key, entry, listed: listedEntry(named, values) }
  }
  if (snapshot === undefined) await readKeys(bucket, core, keys, waits, visit)
  else await readSnapshotKeys(bucket, snapshot, keys, visit)
  const confirmed = found.filter((each) => each !== undefined)
  return hasMoved ? confirmed.sort((a, b) => (a.entry < b.entry === isReverse ? 1 : -1)) : confirmed
}
