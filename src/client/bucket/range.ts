// Ranges of a bucket. The nodes propose keys in order (core/protocol/range.ts), and the client reads each key
// as a get would. Entries that the read does not confirm are left out.
//
// Invariant: each entry is placed by the value that was read, so a page is in order despite concurrent
// writes.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { Bounds } from '../../core/indexing/pages.js'
import { keyAt, siblingsEntry } from '../../core/indexing/terms.js'
import { textsIn } from '../../core/protocol/key-list.js'
import type { RangeAnswered } from '../../core/protocol/range.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import type { KeyTypes, ListedEntry, RequestOptions, ScanPage } from '../api.js'
import type { RangeBounds, RangeOptions, RangeResult } from '../api-listings.js'
import type { ClusterCore } from '../core.js'
import { explainPage } from '../explain.js'
import { checkOptions, timeoutOf } from '../option-checks.js'
import { groupMax } from '../requests/read-group.js'
import { completeCommitted, readTogether } from '../transactions/run.js'
import { checkBoundTypes } from './bound-types.js'
import { BucketKeys } from './bucket-keys.js'
import { countKeys } from './count.js'
import { isTransient } from './partition-counts.js'
import {
  boundsAfter,
  boundsAfterCursor,
  boundsShape,
  cursorOf,
  type FirstQuery,
  type Indexed,
  type PageQuery,
  pageQuery,
  type Query,
  queryOf,
} from './range-query.js'
import { readObject, readShared } from './read-object.js'
import { listedEntry } from './results.js'
import type { Scanned } from './scan.js'

const countMsDefault: Millis = 60_000
/** The timeout for the nodes to count the entries in their lists. */
const listCountMsMax: Millis = 5_000

export interface Ranged<T> extends Indexed {
  valuesOf(object: StoredObject, owned: boolean): readonly T[]
}

export function rangeOf<T, K extends keyof KeyTypes>(
  bucket: Ranged<T>,
  core: ClusterCore,
  options: RangeOptions<K>,
): RangeResult<T, K> {
  // The options are validated immediately, because the caller may change them later.
  const begun = new Promise<FirstQuery>((resolve) => resolve(pageQuery(bucket, options)))
  const first = begun.then((query) => {
    const read = (noted: ClusterCore) => firstPage<T, K>(bucket, noted, query)
    return query.asked === undefined ? read(core) : explainPage(bucket, core, query.asked, read)
  })
  const entries = async function* (): AsyncGenerator<ListedEntry<T, K>> {
    for (let page = await first; ; ) {
      yield* page.entries
      if (page.cursor === undefined) return
      const query = await begun
      page = await readPage<T, K>(bucket, core, { ...query, ...boundsAfterCursor(query, page.cursor) })
    }
  }
  return Object.defineProperty(first, Symbol.asyncIterator, { value: entries }) as RangeResult<T, K>
}

// -- pages ------------------------------------------------------------------------------------------------

async function firstPage<T, K extends keyof KeyTypes>(
  bucket: Ranged<T>,
  core: ClusterCore,
  query: FirstQuery,
): Promise<ScanPage<T, K>> {
  let bounds = core.transactional.has(bucket.name) ? undefined : await skip(bucket, core, query)
  if (core.transactional.has(bucket.name)) bounds = await skipByReading(bucket, core, query)
  const read = () => readPage<T, K>(bucket, core, { ...query, ...bounds })
  const page = bounds === undefined ? { entries: [], cursor: undefined } : await read()
  await checkTypes(bucket, core, query)
  if (page.entries.length > 0 || bounds === undefined || query.waitMs === 0) return page
  return (await untilEntry(bucket, core, query, read)) ?? page
}

function checkTypes(bucket: Scanned, core: ClusterCore, query: Query): Promise<void> | undefined {
  return checkBoundTypes(core, bucket.name, query, async (bounds) => {
    const { proposed } = await fetchEntries(bucket, core, { ...query, ...bounds }, 1, false, query.waits)
    return proposed[0]
  })
}

/**
 * Returns the bounds after the first `offset` entries, or undefined if the range has no more. The keys are
 * not read: nodes do not propose deleted or expired ones.
 */
async function skip(bucket: Scanned, core: ClusterCore, query: FirstQuery): Promise<Bounds | undefined> {
  const { isReverse, waits } = query
  let bounds: Bounds = query
  for (let left = query.offset; left > 0; ) {
    const most = Math.min(left, limits.listedKeysMax)
    const { proposed, isCut } = await fetchEntries(
      bucket,
      core,
      { ...query, ...bounds },
      most,
      isReverse,
      waits,
    )
    const last = proposed.at(-1)
    if (last === undefined || !isCut) return undefined
    left -= proposed.length
    bounds = boundsAfter(bounds, last, isReverse)
  }
  return bounds
}

/** Like `skip`, for a bucket whose nodes may propose keys that a transaction has locked but not created. */
async function skipByReading<T>(
  bucket: Ranged<T>,
  core: ClusterCore,
  query: FirstQuery,
): Promise<Bounds | undefined> {
  let bounds: Bounds = query
  for (let left = query.offset; left > 0; ) {
    const limit = Math.min(left, limits.listedKeysMax)
    const { entries, cursor } = await readPage(bucket, core, { ...query, ...bounds, limit, hasValues: false })
    if (cursor === undefined) return undefined
    left -= entries.length
    bounds = boundsAfterCursor({ ...query, ...bounds }, cursor)
  }
  return bounds
}

/**
 * Reads again after each change to the bucket, until there is an entry. Returns undefined if the wait times
 * out.
 */
async function untilEntry<T, K extends keyof KeyTypes>(
  { name }: Scanned,
  core: ClusterCore,
  { waitMs, waits: { signal } }: FirstQuery,
  read: () => Promise<ScanPage<T, K>>,
): Promise<ScanPage<T, K> | undefined> {
  const until = now() + waitMs
  let hasChanged = false
  let wake = () => {}
  const emit = () => {
    hasChanged = true
    wake()
  }
  const watch = { bucket: name, prefix: '', isActive: false, emit }
  const unsubscribe = core.atClose(emit)
  // The first event confirms that the watch is active, and triggers a read that covers any earlier change.
  void core.events.watch([watch])
  try {
    for (;;) {
      const changed = new Promise<void>((resolve) => {
        wake = resolve
      })
      const aborted = () => new RingspunError('aborted', 'the signal was aborted while the range was empty')
      if (!hasChanged) await within(changed, { ms: Math.max(0, until - now()), signal, aborted })
      if (!hasChanged) return undefined
      hasChanged = false
      const page = await read()
      if (page.entries.length > 0) return page
    }
  } finally {
    unsubscribe()
    // Read `core.events` again, because another process may have taken over the nodes.
    core.events.unwatch([watch])
  }
}

async function readPage<T, K extends keyof KeyTypes>(
  bucket: Ranged<T>,
  core: ClusterCore,
  query: PageQuery,
): Promise<ScanPage<T, K>> {
  const { limit, isReverse, waits } = query
  const until = now() + timeoutOf(waits)
  const isTransactional = core.transactional.has(bucket.name)
  if (isTransactional && query.fields.length > 0) await completeCommitted(core, bucket.prefix, waits)
  let confirmed: Confirmed<T, K>[] = []
  for (let bounds: Bounds = query; ; ) {
    const left = { ...waits, timeout: Math.max(1, Math.ceil(until - now())) }
    const missing = limit - confirmed.length
    const { proposed, isCut } = await fetchEntries(
      bucket,
      core,
      { ...query, ...bounds },
      missing,
      isReverse,
      left,
    )
    const last = proposed.at(-1)
    const isLast = !isCut || last === undefined
    const spanOf = (start: Bounds) => (isLast ? start : spanTo(start, last, isReverse))
    if (isTransactional && confirmed.length + proposed.length <= limits.transactionKeysMax) {
      // The earlier entries are read again, so that the whole page shows one moment.
      const all = [...confirmed.map(({ entry }) => entry), ...proposed]
      confirmed = await confirm<T, K>(bucket, core, query, all, spanOf(query), left, readKeysTogether)
    } else {
      const more = await confirm<T, K>(bucket, core, query, proposed, spanOf(bounds), left, readKeys)
      confirmed = confirmed.concat(more)
    }
    // The bucket's first transaction may have run in the meantime.
    if (!isTransactional && core.transactional.has(bucket.name)) return readPage(bucket, core, query)
    if (isLast || confirmed.length >= limit)
      return { entries: confirmed.map(({ listed }) => listed), cursor: isLast ? undefined : cursorOf(last) }
    // The page is not full, because some of the proposed keys were deleted or have changed.
    bounds = boundsAfter(bounds, last, isReverse)
  }
}

/** Returns the bounds that a page covers if it ends with this entry. */
function spanTo({ from, to }: Bounds, last: string, isReverse: boolean): Bounds {
  return isReverse ? { from: last, to } : { from, to: `${last}\0` }
}

/** Fetches the next entries from r replicas. With a limit of 0, it counts them instead. */
async function fetchEntries(
  { prefix, properties }: Scanned,
  { requests }: ClusterCore,
  { names, from, to }: Query,
  limit: number,
  isReverse: boolean,
  waits: RequestOptions,
): Promise<{ readonly proposed: readonly string[]; readonly isCut: boolean; readonly count: number }> {
  const { n, r } = properties
  const message = { type: 'range', prefix, fields: names, from, to, limit, isReverse, n, r } as const
  const answer = await requests.send(message, timeoutOf(waits), waits.signal)
  const { entries, isCut, count } = answer as RangeAnswered
  return { proposed: textsIn(entries), isCut, count }
}

/**
 * Implements `count`. Without bounds, the nodes already know the number of keys. With only a prefix, they
 * scan for the keys, because the bucket need not have an ordered list.
 */
export async function countOf<T>(
  bucket: Ranged<T>,
  core: ClusterCore,
  options: RangeBounds,
): Promise<number> {
  checkOptions(options, boundsShape, 'count')
  const { index, equals, from, to, ...others } = options
  const isRange = [index, equals, from, to].some((each) => each !== undefined)
  return isRange ? countRange(bucket, core, options) : countKeys(bucket, core, others)
}

/**
 * Counts a range from the nodes' lists. It falls back to reading the keys if the lists cannot give the count:
 * when some keys expire, a write is in flight, or more than one node is unreachable.
 */
async function countRange<T>(bucket: Ranged<T>, core: ClusterCore, options: RangeBounds): Promise<number> {
  const { timeout = countMsDefault } = options
  const query = queryOf(bucket, { ...options, timeout })
  const until = now() + timeout
  const counted = await countFromLists(bucket, core, query, until - timeout / 2)
  await checkTypes(bucket, core, query)
  // The lists show a key that a transaction has locked whatever the outcome is.
  if (counted >= 0 && !core.transactional.has(bucket.name)) return counted
  let count = 0
  const page = { isReverse: false, limit: limits.listedKeysMax, hasValues: false, isText: false }
  for (let bounds: Bounds = query; ; ) {
    const waits = { ...query.waits, timeout: Math.max(1, Math.ceil(until - now())) }
    const { entries, cursor } = await readPage(bucket, core, { ...query, ...page, ...bounds, waits })
    count += entries.length
    if (cursor === undefined) return count
    bounds = boundsAfterCursor({ ...query, ...page }, cursor)
  }
}

/** Returns the count that the nodes agree on, or -1. */
async function countFromLists(
  bucket: Scanned,
  core: ClusterCore,
  query: Query,
  retryUntil: Millis,
): Promise<number> {
  const waits = { ...query.waits, timeout: Math.min(timeoutOf(query.waits), listCountMsMax) }
  for (;;) {
    try {
      return (await fetchEntries(bucket, core, query, 0, false, waits)).count
    } catch (error) {
      if (!isTransient(error)) throw error
      // Nodes that are reading a large index from disk keep their progress, so a retry helps. Do not wait for
      // a node that is still building the index.
      const { code, details } = error as RingspunError
      if (code !== 'deadline' || 'making' in details || now() >= retryUntil) return -1
    }
  }
}

interface Confirmed<T, K extends keyof KeyTypes> {
  readonly entry: string
  readonly listed: ListedEntry<T, K>
}

/** Reads the proposed keys, and returns in order those whose current value lies within the span. */
async function confirm<T, K extends keyof KeyTypes>(
  bucket: Ranged<T>,
  core: ClusterCore,
  { fields, hasValues, isText, isReverse }: PageQuery,
  proposed: readonly string[],
  { from, to }: Bounds,
  waits: RequestOptions,
  read: typeof readKeys,
): Promise<Confirmed<T, K>[]> {
  const keys = proposed.map((entry) => entry.slice(keyAt(entry, fields.length)))
  const found = new Map<string, Confirmed<T, K>>()
  let hasMoved = false
  await read(bucket, core, keys, waits, (at, object) => {
    const key = keys[at] as string
    const live = liveSiblings(object, wall())
    if (live.length === 0) return
    let entry = proposed[at] as string
    if (fields.length > 0) {
      const present = siblingsEntry(live, fields, key)
      if (present === undefined || present < from || present >= to) return
      if (present !== entry) hasMoved = true
      entry = present
    }
    const bytes = Buffer.from(key, 'latin1')
    const named = (isText ? bytes.toString() : bytes) as KeyTypes[K]
    found.set(key, { entry, listed: listedEntry(named, hasValues ? bucket.valuesOf(object, true) : []) })
  })
  // `readKeysTogether` visits a repeated key only once, so `hasMoved` would not reveal it.
  if (!hasMoved && read === readKeys) return keys.flatMap((key) => found.get(key) ?? [])
  return [...found.values()].sort((a, b) => (a.entry < b.entry === isReverse ? 1 : -1))
}

/** Like `readKeys`, but it sees each transaction whole or not at all, and visits a repeated key once. */
async function readKeysTogether(
  bucket: Scanned,
  core: ClusterCore,
  keys: readonly string[],
  waits: RequestOptions,
  visit: (at: number, object: StoredObject) => void,
): Promise<void> {
  if (keys.length === 0) return
  for (const [at, object] of (await readTogether(core, bucket, keys, waits)).entries())
    if (object !== undefined && keys.indexOf(keys[at] as string) === at) visit(at, object)
}

/**
 * Reads keys in the same way as `getMany`. Each existing object is passed to `visit`, which must not retain
 * it.
 */
async function readKeys(
  { name, properties }: Scanned,
  core: ClusterCore,
  keys: readonly string[],
  waits: RequestOptions,
  visit: (at: number, object: StoredObject) => void,
): Promise<void> {
  const { shared } = core
  const internalKeys = new BucketKeys(core, name)
  // A listing treats an exact bucket like any other.
  const plain = { ...properties, exact: false }
  const requested: Promise<void>[] = []
  for (let start = 0; start < keys.length; start += groupMax) {
    const group = keys.slice(start, start + groupMax).map((key) => Buffer.from(key, 'latin1'))
    for (const key of group) {
      internalKeys.prepare(key)
      shared?.expect(internalKeys.words.hash, plain.r)
    }
    shared?.load()
    for (const [place, key] of group.entries()) {
      const text = internalKeys.prepare(key)
      const { words } = internalKeys
      const found = readShared(core, plain, words, true)
      if (found === undefined) {
        const request = readObject(core, plain, words.hash, internalKeys.internal(text), waits)
        requested.push(request.then(({ object }) => object && visit(start + place, object)))
      } else if (found.object !== undefined) visit(start + place, found.object)
    }
  }
  await Promise.all(requested)
}
