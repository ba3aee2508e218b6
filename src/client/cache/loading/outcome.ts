// Stores the result of a load: either a cache entry, or an outcome for the calls that are waiting in other
// threads.
//
// Invariant: a load stores nothing if its key was deleted or set in the meantime.

import { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { cacheWall, now } from '../../../runtime/threads/clock.js'
import type { Lease } from '../../../runtime/threads/leases.js'
import { encodeValue } from '../../values/codec.js'
import type { EntryChanges } from '../changes/entry-changes.js'
import type { DecodedValues } from '../store/decoded-values.js'
import { type Entries, writeMsMax } from '../store/entries.js'
import { CacheEntry, headBytes, kinds, zeroTimes } from '../store/entry.js'
import type { KeySpace, StoredKey } from '../store/key-space.js'
import type { CacheCounts } from '../thread/cache-counts.js'
import type { CacheSettings } from '../thread/settings.js'
import type { CacheTables } from '../thread/tables.js'
import type { TierLink } from '../tier/tier-link.js'
import type { TierWrite } from '../tier/tier-writer.js'
import { type InternalOptions, tokenOf } from './internal-tags.js'
import { decodeFailure, encodeFailure, isUncacheable, withCacheKey, withCacheRemedy } from './loader-error.js'
import { keepOriginal } from './original-errors.js'
import { startTierWrite } from './tier-store.js'

/** The parts of a cache that a load uses. The load keeps them until it finishes. */
export interface LoadContext<T> {
  readonly name: string
  readonly settings: CacheSettings
  readonly tables: CacheTables
  readonly entries: Entries
  readonly changes: EntryChanges
  /** Undefined if this thread does not cache decoded values. */
  readonly decoded: DecodedValues | undefined
  readonly counts: CacheCounts
  readonly valueBytesMax: number
  /**
   * Returns this thread's tier. Throws if only other threads have one, because the tier would miss this
   * thread's changes.
   */
  tier(): TierLink<T> | undefined
  /** Like `tier`, but never throws. */
  ownTier(): TierLink<T> | undefined
  /** The invalidation slots of the cache and of the namespaces that contain the key. */
  readonly scopeSlots: readonly number[]
  readonly keys: KeySpace
  /** Returns the invalidation slots for these tag names. */
  slotsOf(names: readonly string[]): readonly number[]
}

/**
 * The result of a load. `isFound` means that the load found a fresh entry and did not call the loader. For a
 * failure, or a value that is not stored (type 'value'), `entry` only serves to check for invalidations. A
 * load that failed before its loader ran has no entry.
 */
export type LoadOutcome<T> =
  | {
      readonly type: 'entry'
      readonly entry: CacheEntry
      readonly isFound?: boolean
      readonly forTier?: TierWrite<T> | undefined
    }
  | { readonly type: 'value'; readonly entry: CacheEntry; readonly value: T }
  | { readonly type: 'failed'; readonly error: unknown; readonly entry?: CacheEntry }

export type LoadSuccess<T> = Exclude<LoadOutcome<T>, { type: 'failed' }>

/** How long the outcome of a load is kept for waiting calls. */
const outcomeMs: Millis = 3_000

/** Whether the error concerns a value that this cache returns uncached. */
export function tolerates<T>({ settings }: LoadContext<T>, error: unknown): boolean {
  return settings.uncacheable === 'return' && isUncacheable(error)
}

/** Converts an entry that another load has stored to an outcome. */
export function outcomeOf<T>(entry: CacheEntry): LoadOutcome<T> {
  return entry.isFailure
    ? { type: 'failed', error: decodeFailure(entry.value as string), entry }
    : { type: 'entry', entry }
}

/**
 * Stores a value that needs nothing but the cache front, and returns false for any other outcome. The lease
 * does not enter the phase `storing`, so no change of the key waits for this thread.
 */
export function storeAtOnce<T>(
  { entries, tables }: LoadContext<T>,
  { key, text }: StoredKey,
  lease: Lease,
  outcome: LoadOutcome<T>,
): boolean {
  if (outcome.type !== 'entry' || outcome.forTier !== undefined || tables.calls.closing !== undefined)
    return false
  const { entry } = outcome
  return !mayBeDropped(entries, text, entry) && entries.writeToFront(key, entry, () => tables.mayStore(lease))
}

/** A node acknowledges the write of an entry that it drops, so waiting threads need an outcome as well. */
function mayBeDropped({ valuePath }: Entries, text: string, entry: CacheEntry): boolean {
  return valuePath.mayDrop(text.length + entry.end)
}

interface StoreOptions {
  /** True if an earlier load has stored its error. */
  readonly hasFailedBefore?: boolean
  /** How long this thread may stop before others fence the key. */
  readonly stallMs: Millis
  /** Called just before the lease enters the phase `storing`. Renewals must use `stallMs` from then on. */
  readonly onStoring: () => void
  /** Called when the node's write of a value has ended. */
  readonly onWritten?: (() => void) | undefined
  /** Called when only the tier is left to wait for, which needs no lease. */
  readonly onStored?: () => void
}

/** Stores the value, or otherwise publishes the outcome for waiting threads. */
export async function storeOutcome<T>(
  context: LoadContext<T>,
  request: StoredKey & { readonly options?: InternalOptions },
  lease: Lease,
  outcome: LoadOutcome<T>,
  { hasFailedBefore, stallMs, onStoring, onWritten, onStored }: StoreOptions,
): Promise<void> {
  const { entries, changes, tables } = context
  const { key, text, options } = request
  const token = options && tokenOf(options)
  if (token !== undefined && (await token.isSuperseded(context))) return
  if (outcome.type === 'entry' && mayOutliveInvalidation(context, outcome.entry)) return
  if (tables.calls.closing !== undefined) return
  const entry = outcome.type === 'entry' ? outcome.entry : await entryToShare(context, text, lease, outcome)
  if (entry === undefined) return
  if (storeAtOnce(context, request, lease, outcome))
    return hasFailedBefore ? changes.removeOutcome(text) : undefined
  if (outcome.type !== 'entry' && entries.writeOutcomeToFront(text, entry, () => tables.mayStore(lease)))
    return
  const isOutcome = outcome.type !== 'entry'
  const removesOutcome = !isOutcome && hasFailedBefore === true
  const inHolder = (releases: boolean) =>
    entries.holder?.store(
      { text, lease, isOutcome, releases, removesOutcome: releases && removesOutcome },
      entry,
    )
  const isLarge = !isOutcome && mayBeDropped(entries, text, entry)
  const hasLaterSteps = isLarge || (outcome.type === 'entry' && outcome.forTier !== undefined)
  const stored = hasLaterSteps ? undefined : inHolder(true)
  if (stored !== undefined && (await stored)) return
  let confirmedAt = now()
  onStoring()
  const begun = tables.beginStoring(lease, 2 * writeMsMax, stallMs)
  if (!(begun instanceof Promise ? await begun : begun)) {
    if (outcome.type === 'entry' && tables.leases.isValid(lease)) context.counts.count('droppedFills')
    return
  }
  // A socket client that was paused has yet to learn whether it has lost its lease.
  const mayBeOutdated = () => tables.areCopies && now() - confirmedAt >= stallMs
  while (mayBeOutdated() && tables.mayStore(lease)) {
    confirmedAt = now()
    await tables.catchUp()
  }
  if (!tables.mayStore(lease)) return
  // A `delete` waits for this write, and then finds the outcome and removes it.
  if (outcome.type !== 'entry') return entries.writeOutcome(text, entry)
  const writeIfValid = () => tables.mayStore(lease) && entries.write(key, entry)
  const inTier = storeInTier(context, request, outcome, lease)
  const removed = hasFailedBefore ? changes.removeOutcome(text) : undefined
  const relayed = hasLaterSteps ? inHolder(false) : undefined
  const written = relayed?.then((isStored) => isStored || writeIfValid()) ?? entries.write(key, entry)
  if (onWritten !== undefined) written.then(onWritten, onWritten)
  const [isWritten, , tierWrite] = await Promise.all([written, removed, inTier])
  if (!isWritten) context.counts.count('droppedFills')
  if (!isWritten || isLarge) await shareIfAwaited(context, text, lease, entry)
  onStored?.()
  await tierWrite?.written
}

/** The outcome has another key than the entry, usually on another node, and a pool of its own. */
async function shareIfAwaited<T>(
  { entries, tables }: LoadContext<T>,
  text: string,
  lease: Lease,
  { number, slots, encoded, endsAt }: CacheEntry,
): Promise<void> {
  if (!(await tables.leases.isAwaited(lease))) return
  // A call takes only an outcome that is newer than itself. The value may have expired during its write.
  const wall = cacheWall()
  const createdAt = Math.min(wall, endsAt)
  const times = { ...zeroTimes, createdAt, ttl: wall - createdAt + outcomeMs }
  const head = { kind: kinds.value, ...times, number, slots }
  if (tables.mayStore(lease)) await entries.writeOutcome(text, CacheEntry.of(head, encoded))
}

/** Encodes a failure or an uncached value, if other calls need it. */
async function entryToShare<T>(
  context: LoadContext<T>,
  text: string,
  lease: Lease,
  outcome: Exclude<LoadOutcome<T>, { type: 'entry' }>,
): Promise<CacheEntry | undefined> {
  const { leases } = context.tables
  if (outcome.entry === undefined || !leases.isValid(lease)) return undefined
  if (outcome.type === 'value')
    return (await leases.isAwaited(lease))
      ? sharedValue(context, text, outcome.value, outcome.entry)
      : undefined
  if (outcome.error instanceof RingspunError && outcome.error.code === 'aborted') return undefined
  const isNeeded = context.settings.retryAfter > 0 || (await leases.isAwaited(lease))
  return isNeeded ? failureOf(context, outcome.error, outcome.entry) : undefined
}

/** A repair may clear the stored invalidations during a load, so a removed entry is not stored. */
function mayOutliveInvalidation<T>(
  { settings, tables, scopeSlots }: LoadContext<T>,
  entry: CacheEntry,
): boolean {
  if (settings.keep !== 'restart') return false
  return entry.freshUntil(cacheWall(), tables.invalidations, scopeSlots) === Number.NEGATIVE_INFINITY
}

/** The tier does not know the invalidation numbers, so it receives no value that is void. */
function storeInTier<T>(
  { name, entries, tables, scopeSlots, ownTier }: LoadContext<T>,
  { key, text }: StoredKey,
  { entry, forTier }: Extract<LoadOutcome<T>, { type: 'entry' }>,
  lease: Lease,
): ReturnType<typeof startTierWrite> | undefined {
  const tier = ownTier()
  if (tier === undefined || forTier === undefined) return undefined
  return startTierWrite(tier.writer, text, forTier, {
    cache: name,
    mayStore: () => tables.mayStore(lease),
    isVoid: () => entry.isVoid(tables.invalidations, scopeSlots),
    fence: () => entries.fence(key),
  })
}

/** Encodes an uncached value for the calls in other threads. They receive an error if encoding fails. */
function sharedValue<T>(context: LoadContext<T>, key: string, value: T, header: CacheEntry): CacheEntry {
  const { number, slots } = header
  const { settings, valueBytesMax } = context
  const times = { ...zeroTimes, createdAt: cacheWall(), ttl: outcomeMs }
  try {
    const encoded = encodeValue(value, settings.loaderCodec, valueBytesMax - headBytes(slots.length))
    return CacheEntry.of({ kind: kinds.value, ...times, number, slots }, encoded)
  } catch (error) {
    return failureOf(context, withCacheRemedy(withCacheKey(error, context.name, key)), header)
  }
}

function failureOf<T>(
  { settings }: LoadContext<T>,
  error: unknown,
  { number, slots }: CacheEntry,
): CacheEntry {
  const ttl = settings.retryAfter
  const times = { ...zeroTimes, createdAt: cacheWall(), ttl, grace: outcomeMs }
  const head = { kind: kinds.failure, ...times, number, slots }
  return CacheEntry.of(head, encodeFailure(error, keepOriginal(error, ttl + outcomeMs)))
}
