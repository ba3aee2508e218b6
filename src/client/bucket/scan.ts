// Scans a bucket partition by partition, one page at a time. The cursor holds the entire state of a scan.
// Each round of requests wakes the nodes, so a round reads as many partitions concurrently as the page is
// expected to need. A result that fits into the first page may come from the sorted key list instead.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { retry } from '../../base/retry.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { PageForm, Scan, ScanResponse } from '../../core/protocol/pages.js'
import type { StoredObject } from '../../core/versions/object.js'
import { now } from '../../runtime/threads/clock.js'
import type { ReadView } from '../../transactions/isolated-read.js'
import type { Snapshot } from '../../transactions/snapshot.js'
import type { KeyInput, KeyTypes, ListedEntry, PageOptions, ScanOptions, ScanPage } from '../api/api.js'
import { prefixText, userKey } from '../arguments/keys.js'
import {
  checkFlag,
  checkInteger,
  checkOptions,
  copyWaitOptions,
  oneOf,
  onUse,
  requestShape,
  timeoutOf,
} from '../arguments/option-checks.js'
import type { BackgroundCore, ClusterCore, PartitionCursor } from '../cluster/core.js'
import { pageOf, visibleRows } from '../transactions/locked-keys.js'
import { withIsolation } from '../transactions/reads.js'
import type { Timing } from '../watch/event-clock.js'
import type { Listing, Scanned } from './listing.js'
import { demandOf, NarrowListing } from './narrow-listing.js'
import { countPartitions, partitionsFrom } from './partition-counts.js'
import { listedEntry } from './results.js'

export const prefixShape = { ...requestShape, prefix: onUse }
export const pageShape = { ...prefixShape, cursor: onUse, limit: onUse, keyType: oneOf('bytes', 'text') }
const scanShape = { ...pageShape, values: checkFlag }

export const limitDefault = 128
/** The maximum number of partitions that are read concurrently. */
export const parallelMax = 16
/** The limit on concurrent partitions for a keys-only page, where each reply has at most 1/4 of the bytes. */
const keyPartitionsMax = 64
/** A cursor consists of three numbers and a key in base64. */
const cursorLengthMax = Math.ceil((limits.keyBytesMax * 4) / 3) + 40

export async function scanPage<T, K extends keyof KeyTypes>(
  bucket: Scanned,
  core: ClusterCore,
  options: PageOptions<K>,
  valuesOf: (object: StoredObject) => readonly T[],
): Promise<ScanPage<T, K>> {
  checkOptions(options, scanShape, 'scan')
  const { keyType, values = true } = options
  if (values) {
    const entryOf = entryMaker(options, valuesOf)
    return readPage(bucket, core, options, 'objects', ({ rows }) =>
      rows.flatMap(({ key, object }) => entryOf(key, object) ?? []),
    )
  }
  const isText = keyType === 'text'
  // Without values, an entry needs no getter, which would take longer to create than the entry itself.
  const entryOf = (key: Buffer) => ({ key: isText ? key.toString() : key, values: [] })
  return readPage(
    bucket,
    core,
    options,
    'keys',
    ({ keys }) => keysIn(keys).map(entryOf) as unknown as ListedEntry<T, K>[],
  )
}

/** Returns a function that converts an object to an entry, or to undefined if it is deleted or expired. */
export function entryMaker<T, K extends keyof KeyTypes>(
  { keyType }: ScanOptions<K>,
  valuesOf: (object: StoredObject) => readonly T[],
): (key: Key, object: StoredObject) => ListedEntry<T, K> | undefined {
  const isText = keyType === 'text'
  return (key, object) => {
    const values = valuesOf(object)
    if (values.length === 0) return undefined
    const bytes = userKey(key)
    const text = isText ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString() : undefined
    return listedEntry((text ?? bytes) as KeyTypes[K], values)
  }
}

/** Returns the internal prefix of a listing: the bucket's prefix, followed by the user's. */
export function internalPrefix(bucket: Scanned, prefix: KeyInput | undefined): string {
  return bucket.prefix + prefixText(prefix)
}

async function readPage<T, K extends keyof KeyTypes>(
  bucket: Scanned,
  core: ClusterCore,
  options: ScanOptions<K>,
  form: PageForm,
  entriesOf: (response: ScanResponse) => Iterable<ListedEntry<T, K>>,
): Promise<ScanPage<T, K>> {
  const waits = copyWaitOptions(options, 'scan')
  const limitMax = form === 'keys' ? limits.listedKeysMax : limits.walkRowsMax
  const limit = checkInteger('limit', options.limit ?? limitDefault, 1, limitMax)
  const prefix = internalPrefix(bucket, options.prefix)
  const from = readCursor(options.cursor, bucket.prefix, core.current.partitions)
  const listing = { bucket, core, prefix, limit, form, waits }
  const isFirst = (options.cursor ?? undefined) === undefined
  if (!isFirst)
    return withIsolation(core, bucket, waits, (view) => fillPage(listing, from, undefined, view, entriesOf))
  return withIsolation(core, bucket, waits, (view) => firstPage(listing, from, view, entriesOf))
}

async function firstPage<T, K extends keyof KeyTypes>(
  listing: Listing,
  from: PartitionCursor,
  view: ReadView,
  entriesOf: (response: ScanResponse) => Iterable<ListedEntry<T, K>>,
): Promise<ScanPage<T, K>> {
  const { bucket, core, limit } = listing
  const narrow = new NarrowListing(listing, limit)
  const entries: ListedEntry<T, K>[] = []
  if (narrow.isWorthTrying)
    for await (const response of narrow.pages((read) => read(view))) entries.push(...entriesOf(response))
  // A cursor cannot hold a position in the list, so the scan starts over after a partial result.
  if (narrow.isComplete) return { entries, cursor: undefined }
  // Most partitions of a small bucket are empty, so a first page asks which ones have keys. Later pages
  // rarely run into an empty one.
  const live = await liveFrom(listing, 0, view.snapshot)
  const page = await fillPage(listing, from, live.isCounted ? live : undefined, view, entriesOf)
  if (live.partitions.size === 0 || view.isOutdated()) return page
  const fits = page.cursor === undefined && page.entries.length <= limit
  demandOf(core).noteScan(bucket.name, fits ? page.entries.length : Number.POSITIVE_INFINITY, live.keys)
  return page
}

async function fillPage<T, K extends keyof KeyTypes>(
  listing: Listing,
  from: PartitionCursor,
  known: LivePartitions | undefined,
  view: ReadView,
  entriesOf: (response: ScanResponse) => Iterable<ListedEntry<T, K>>,
): Promise<ScanPage<T, K>> {
  const { core, limit, form } = listing
  const { snapshot, isOutdated } = view
  // Nodes may omit writes that are later than `begunAt`, which could be some of a transaction's.
  const begunAt = view.hasTransactions ? now() : from.begunAt
  let at: PartitionCursor = { ...from, begunAt }
  const entries: ListedEntry<T, K>[] = []
  const widthMax = form === 'keys' ? keyPartitionsMax : parallelMax
  let live = known
  // The number of partitions per round.
  let width = Math.min(widthMax, partitionsFor(limit, live?.density ?? at.density))
  let partitionsRead = 0
  for (;;) {
    const cursors = nextCursors(at, core.current.partitions, width, live?.partitions)
    if (cursors.length === 0 || isOutdated()) return { entries, cursor: undefined }
    const responses = await Promise.all(cursors.map((cursor) => readPartition(listing, cursor, view)))
    for (const [index, response] of responses.entries()) {
      for (const entry of entriesOf(response)) entries.push(entry)
      const { partition } = cursors[index] as PartitionCursor
      at =
        response.next === undefined
          ? { partition: partition + 1, after: '', begunAt }
          : { partition, after: response.next, begunAt }
      partitionsRead++
      // The cursor can hold only one position, so the responses for later partitions are discarded.
      if (response.next !== undefined) break
    }
    if (at.partition >= core.current.partitions) return { entries, cursor: undefined }
    if (entries.length >= limit) {
      const density = Math.ceil(entries.length / partitionsRead)
      return { entries, cursor: writeCursor({ ...at, density }) }
    }
    const missing = Math.ceil(((limit - entries.length) * partitionsRead) / entries.length)
    width = Math.min(widthMax, width * 2, missing)
    if (responses.some(({ count }) => count === 0)) live ??= await liveFrom(listing, at.partition, snapshot)
  }
}

/** Estimates how many partitions hold `limit` keys, with a margin because their sizes vary. */
function partitionsFor(limit: number, density: number | undefined): number {
  return density === undefined ? 1 : Math.ceil((limit + Math.floor(limit / 16)) / density)
}

interface LivePartitions {
  /** The partitions that have keys, or may have some, in ascending order. */
  readonly partitions: ReadonlySet<Partition>
  /** The number of keys in the partitions that could be counted. */
  readonly keys: number
  /** The mean number of keys per non-empty partition, or undefined if it is unknown. */
  readonly density: number | undefined
  /**
   * False if no partition could be counted, as during a change of holder. A listing then counts again after
   * its first response, instead of reading every empty partition.
   */
  readonly isCounted: boolean
}

export async function liveFrom(
  { bucket, core, prefix, waits }: Listing,
  first: Partition,
  snapshot: Snapshot | undefined,
): Promise<LivePartitions> {
  const { live, unknown, keys } = await countPartitions(
    bucket,
    core,
    partitionsFrom(first, core.current.partitions),
    waits,
  )
  const current = [...live, ...unknown].sort((a, b) => a - b)
  const partitions = snapshot === undefined ? current : await snapshot.partitions(prefix, current)
  return {
    partitions: new Set(partitions.filter((partition) => partition >= first)),
    keys,
    density: live.length === 0 ? undefined : Math.max(1, keys / live.length),
    isCounted: unknown.length < core.current.partitions - first,
  }
}

/**
 * Returns cursors for up to `width` partitions starting at `at`, restricted to `live` if that is known. If
 * `at` is in the middle of a partition, it is the only one returned.
 */
function nextCursors(
  at: PartitionCursor,
  partitions: number,
  width: number,
  live: ReadonlySet<Partition> | undefined,
): PartitionCursor[] {
  if (at.after !== '') return [at]
  const cursors: PartitionCursor[] = []
  for (let p = at.partition; p < partitions && cursors.length < width; p++) {
    if (live?.has(p) !== false) cursors.push({ partition: p, after: '', begunAt: at.begunAt })
  }
  return cursors
}

/** Reads a page of one partition, as the view shows it. */
export async function readPartition(
  listing: Listing,
  cursor: PartitionCursor,
  view: ReadView,
): Promise<ScanResponse> {
  const { bucket, core, prefix, form, waits } = listing
  if (!view.mayHaveLocks && form !== 'objects') return readStoredPage(listing, cursor)
  const limit = Math.min(listing.limit, limits.walkRowsMax)
  const page = await readStoredPage({ ...listing, limit, form: 'objects' }, cursor)
  const rows = await visibleRows(
    core,
    view,
    { ...cursor, prefix, last: page.next },
    page.rows,
    timeoutOf(waits, core.current),
  )
  if (rows === page.rows && form === 'objects') return page
  // The snapshot may still have images of keys that were cleared since.
  const isCleared = view.snapshot !== undefined && !prefix.startsWith(bucket.prefix)
  return pageOf(isCleared ? [] : rows, form, page.next)
}

async function readStoredPage(
  { bucket, core, prefix, limit, form, waits }: Listing,
  cursor: PartitionCursor,
): Promise<ScanResponse> {
  const { n, r, conflicts } = bucket.properties
  const { partition, after, begunAt } = cursor
  // The bucket may have been cleared since the last page. The listing then continues at the same position in
  // the new generation.
  const own = bucket.prefix
  const inGeneration = (text: string) => own + text.slice(text.indexOf('\0') + 1)
  const response = await core.current.requests.send(
    {
      type: 'scan',
      form,
      partition,
      prefix: inGeneration(prefix),
      after: after === '' ? '' : inGeneration(after),
      limit,
      begunAt,
      conflicts,
      n,
      r,
    },
    timeoutOf(waits, core.current),
    waits.signal,
  )
  // A replica that has dropped the old generation counts toward r, so the others may all be outdated.
  return bucket.prefix === own ? (response as ScanResponse) : pageOf([], form, undefined)
}

/** The timeout for one page. A node that is busy with other requests may take several seconds. */
const pageTimeoutMs: Millis = 30_000
/** How long a page is retried. */
const triesMsMax: Millis = 60_000
const pauseMsMin: Millis = 50
const pauseMsMax: Millis = 2_000

/** Reads a page with retries, for long-running work that must outlast restarting or busy nodes. */
export async function readPageWithRetries(
  core: BackgroundCore,
  timing: Timing,
  request: Scan,
): Promise<ScanResponse> {
  const policy = { deadline: timing.now() + triesMsMax, pauseMsMin, pauseMsMax }
  const read = () => core.current.requests.send(request, pageTimeoutMs, undefined)
  return (await retry(timing, policy, read)) as ScanResponse
}

/** Yields the pages of one partition in order, retrying each as necessary. */
export async function* pagesWithRetries(
  core: BackgroundCore,
  timing: Timing,
  request: Omit<Scan, 'type' | 'after' | 'limit'>,
): AsyncGenerator<ScanResponse> {
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await readPageWithRetries(core, timing, {
      type: 'scan',
      ...request,
      after,
      limit: limits.walkRowsMax,
    })
    yield page
    after = page.next
  }
}

function writeCursor(at: Required<PartitionCursor>): string {
  const after = Buffer.from(at.after.slice(at.after.indexOf('\0') + 1), 'latin1').toString('base64url')
  return `${at.partition}.${Math.ceil(at.begunAt)}.${after}.${at.density}`
}

export function readCursor(
  cursor: string | null | undefined,
  prefix: string,
  partitions: number,
): PartitionCursor {
  if (cursor === undefined || cursor === null) return { partition: 0, after: '', begunAt: now() }
  const text = String(cursor)
  const [, partition, begunAt, after, density] =
    /^(\d{1,5})\.(\d{1,15})\.([\w-]*)(?:\.(\d{1,5}))?$/.exec(text) ?? []
  if (
    text.length > cursorLengthMax ||
    partition === undefined ||
    begunAt === undefined ||
    after === undefined ||
    Number(partition) >= partitions
  ) {
    throw new RingspunError('cursor-invalid', 'the cursor did not come from a scan of this cluster')
  }
  const key = Buffer.from(after, 'base64url').toString('latin1')
  // The monotonic clock resets when the machine reboots, and a node cannot wait for a flush of a time that is
  // still in the future.
  const begun = Math.min(Number(begunAt), now())
  return {
    partition: Number(partition),
    after: key === '' ? '' : prefix + key,
    begunAt: begun,
    density: Number(density) || undefined,
  }
}
