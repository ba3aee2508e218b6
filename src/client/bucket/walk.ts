// Iterates over a whole bucket, or over the keys with a prefix, to list or clear them. Several partitions are
// read ahead concurrently, page by page, so that the nodes work while the application processes a page. A
// narrow listing is served from the sorted key list instead, as far as possible (narrow-listing.ts).
//
// Invariant: a walk holds a bounded number of pages, and only one while the pages are large.

import { type ErrorCode, RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, Partition } from '../../base/units.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { PageForm, ScanResponse } from '../../core/protocol/pages.js'
import type { StoredObject } from '../../core/versions/object.js'
import { now } from '../../runtime/threads/clock.js'
import type { Bucket, KeyTypes, ListedEntry, PrefixOptions, ScanOptions } from '../api/api.js'
import { checkInteger, checkOptions, copyWaitOptions } from '../arguments/option-checks.js'
import type { ClusterCore, PartitionCursor } from '../cluster/core.js'
import { pace } from '../requests/pace.js'
import { isolatedLoop, type LoopStep } from '../transactions/reads.js'
import { type ClearOptions, onKeyByKey, type RemoveKey } from './clear-options.js'
import type { Listing, Scanned } from './listing.js'
import { bytesOf, demandOf, NarrowListing } from './narrow-listing.js'
import {
  entryMaker,
  internalPrefix,
  liveFrom,
  pageShape,
  parallelMax,
  readCursor,
  readPartition,
} from './scan.js'

const listingMsDefault: Millis = 60_000

export interface Walk extends Listing {
  readonly from: PartitionCursor
  /** The partitions to read, in ascending order. By default, all partitions that have keys are read. */
  readonly partitions?: readonly Partition[] | undefined
  /** If true, the walk neither uses the sorted key list nor counts toward building one. */
  readonly isScanOnly?: boolean
}

/** How far a scan has come, from which the number of its matches can be estimated. */
interface Progress {
  bucketKeys: number
  matches: number
  /** The share of the partitions that was read completely. */
  share: number
}

function isolatedPages(walk: Walk): AsyncGenerator<ScanResponse> {
  return isolatedLoop(walk.core, walk.bucket, walk.waits, (step) => pagesOf(walk, step))
}

/** Yields all non-empty pages of the walk, in no particular order. */
export async function* pagesOf(walk: Walk, step: LoopStep): AsyncGenerator<ScanResponse> {
  const progress: Progress = { bucketKeys: 0, matches: 0, share: 0 }
  if (walk.isScanOnly || walk.partitions !== undefined) return yield* scannedPages(walk, step, progress)
  const narrow = new NarrowListing(walk)
  if (narrow.isWorthTrying) yield* narrow.pages(step)
  if (narrow.isComplete) return
  // A page with only a count would not show which of its keys were already counted.
  const form = walk.form === 'count' && narrow.last !== undefined ? 'keys' : walk.form
  try {
    for await (const page of scannedPages({ ...walk, form }, step, progress)) {
      const remainder = narrow.remainderOf(page)
      if (remainder.count > 0) yield remainder
    }
  } finally {
    // The application may have left the loop early.
    const { bucketKeys, matches, share } = progress
    if (share > 0) demandOf(walk.core).noteScan(walk.bucket.name, matches / share, bucketKeys)
  }
}

async function* scannedPages(walk: Walk, step: LoopStep, progress: Progress): AsyncGenerator<ScanResponse> {
  let { from, partitions, isCounted } = await step(async (view) => {
    const start = view.hasTransactions ? { ...walk.from, begunAt: now() } : walk.from
    if (walk.partitions !== undefined) return { from: start, partitions: walk.partitions, isCounted: true }
    const live = await liveFrom(walk, start.partition, view.snapshot)
    progress.bucketKeys = live.keys
    return { from: start, partitions: [...live.partitions], isCounted: live.isCounted }
  })
  const inFlight: { readonly cursor: PartitionCursor; readonly response: Promise<ScanResponse> }[] = []
  const read = (cursor: PartitionCursor): void => {
    const response = step((view) => readPartition(walk, cursor, view))
    // A failure surfaces when this page is awaited, or never if the application has left the loop.
    response.catch(() => {})
    inFlight.push({ cursor, response })
  }
  let at = 0
  let width = 1
  const readNext = (): void => {
    const partition = partitions[at++] as Partition
    read(partition === from.partition ? from : { partition, after: '', begunAt: from.begunAt })
  }
  if (partitions.length > 0) readNext()
  for (let first = inFlight.shift(); first !== undefined; first = inFlight.shift()) {
    const page = await first.response
    const { rows, count, next } = page
    if (!isCounted) {
      const live = await step((view) => liveFrom(walk, from.partition + 1, view.snapshot))
      partitions = [from.partition, ...live.partitions]
      progress.bucketKeys = live.keys
      isCounted = true
    }
    width = bytesOf(rows) > limits.walkBytesMax ? 1 : Math.min(parallelMax, width * 2)
    if (next !== undefined) read({ ...first.cursor, after: next })
    while (inFlight.length < width && at < partitions.length) readNext()
    progress.matches += count
    progress.share = (at - inFlight.length) / partitions.length
    if (count === 0) continue
    yield page
    if (pace.isSpent(count)) await pace.nextTurn()
  }
}

/** Yields the entries of all pages. Invalid options reject the first iteration. */
export function walkEntries<T, K extends keyof KeyTypes>(
  bucket: Scanned,
  core: ClusterCore,
  options: ScanOptions<K>,
  valuesOf: (object: StoredObject) => readonly T[],
  isScanOnly = false,
): AsyncGenerator<ListedEntry<T, K>> {
  return entriesOf(beginWalk(bucket, core, options, 'objects', isScanOnly), valuesOf)
}

type KeyedWalk<K extends keyof KeyTypes> = Walk & Pick<ScanOptions<K>, 'keyType'>

/** Validates the options immediately, because the caller may change them before the first iteration. */
function beginWalk<K extends keyof KeyTypes>(
  bucket: Scanned,
  core: ClusterCore,
  options: ScanOptions<K>,
  form: PageForm,
  isScanOnly = false,
): Promise<KeyedWalk<K>> {
  const validate = async () => {
    checkOptions(options, pageShape, 'scan')
    const limit = form === 'keys' ? options.limit : (options.limit ?? limits.walkRowsMax)
    return {
      bucket,
      core,
      prefix: internalPrefix(bucket, options.prefix),
      from: readCursor(options.cursor, bucket.prefix, core.current.partitions),
      limit: limit === undefined ? limits.listedKeysMax : checkInteger('limit', limit, 1, limits.walkRowsMax),
      form,
      waits: copyWaitOptions(options, 'scan'),
      keyType: options.keyType,
      isScanOnly: isScanOnly || (options.cursor ?? undefined) !== undefined,
    }
  }
  const begun = pace.follow(validate())
  begun.catch(() => {})
  return begun
}

async function* entriesOf<T, K extends keyof KeyTypes>(
  begun: Promise<KeyedWalk<K>>,
  valuesOf: (object: StoredObject) => readonly T[],
): AsyncGenerator<ListedEntry<T, K>> {
  const walk = await begun
  const entryOf = entryMaker(walk, valuesOf)
  for await (const { rows } of isolatedPages(walk)) {
    for (const { key, object } of rows) {
      checkSignal(walk)
      const entry = entryOf(key, object)
      if (entry !== undefined) yield entry
      if (pace.isSpent()) await pace.nextTurn()
    }
  }
}

/** One page may hold the whole listing, so an abort cannot wait for the next request. */
function checkSignal({ core, waits: { signal } }: Walk): void {
  if (signal?.aborted) core.current.requests.check(signal)
}

/** Yields the keys without their values. Invalid options reject the first iteration. */
export function walkKeys<K extends keyof KeyTypes>(
  bucket: Scanned,
  core: ClusterCore,
  options: ScanOptions<K>,
  isScanOnly = false,
): AsyncGenerator<KeyTypes[K]> {
  return keysOf(beginWalk(bucket, core, options, 'keys', isScanOnly))
}

async function* keysOf<K>(begun: Promise<KeyedWalk<keyof KeyTypes>>): AsyncGenerator<K> {
  const walk = await begun
  const isText = walk.keyType === 'text'
  for await (const page of isolatedPages(walk)) {
    for (const key of keysIn(page.keys)) {
      checkSignal(walk)
      yield (isText ? key.toString() : key) as K
      if (pace.isSpent()) await pace.nextTurn()
    }
  }
}

/** Returns the walk for `count` or `clear`, whose default timeout is longer than a request's. */
export function walkOf(bucket: Scanned, core: ClusterCore, options: PrefixOptions, form: PageForm): Walk {
  const defaultMs = Math.max(listingMsDefault, core.current.timeoutMs)
  const { timeout = defaultMs, signal } = options
  return {
    bucket,
    core,
    prefix: internalPrefix(bucket, options.prefix),
    from: { partition: 0, after: '', begunAt: now() },
    limit: form === 'objects' ? limits.walkRowsMax : limits.listedKeysMax,
    form,
    waits: { timeout, signal },
  }
}

export interface Cleared extends Scanned {
  delete: Bucket<unknown>['delete']
}

/** Lists the keys and deletes each one, whatever value it has by then. */
export async function clearBucket(
  bucket: Cleared,
  core: ClusterCore,
  options: ClearOptions,
): Promise<number> {
  const walk = walkOf(bucket, core, options, 'keys')
  const deleteKey: RemoveKey = (key) => bucket.delete(key, walk.waits)
  const remove = options[onKeyByKey]?.(deleteKey) ?? deleteKey
  let cleared = 0
  let hasBegun = false
  let due: Uint8Array[] = []
  const deleteDue = async (): Promise<void> => {
    hasBegun ||= due.length > 0
    const deletes = due.map(remove)
    due = []
    await Promise.all(deletes)
    cleared += deletes.length
  }
  try {
    for await (const page of isolatedPages(walk)) {
      for (const key of keysIn(page.keys)) {
        due.push(key)
        if (due.length >= limits.walkRowsMax) await deleteDue()
      }
    }
    await deleteDue()
  } catch (error) {
    throw hasBegun ? partialError(error, cleared) : error
  }
  return cleared
}

/** Converts a refusal to an indeterminate error, because some keys may already have been deleted. */
function partialError(error: unknown, cleared: number): unknown {
  if (!(error instanceof RingspunError) || error.outcome !== 'refused') return error
  const codes: Partial<Record<ErrorCode, ErrorCode>> = { expired: 'deadline', aborted: 'aborted-in-flight' }
  const reason = `at least ${cleared} keys were deleted before the clear failed: ${error.message}`
  return new RingspunError(codes[error.code] ?? 'quorum-lost', reason, error.details, error)
}
