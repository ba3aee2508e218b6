// The fast path of a cache: reads that need neither a message nor a wait. Each function tries two levels:
//
// 1. The values that this thread has already decoded (decoded-values.ts). A hit costs one map lookup, a
//    check that the entry in shared memory has not changed, and a copy of the value's objects and arrays.
// 2. The entry in shared memory (entries.ts). A hit copies and decodes it, and offers the value to level 1.
//
// The functions take the stored key, which includes the namespace. A hit allocates nothing but its result.

import { cacheWall, lastHitWall } from '../../../runtime/threads/clock.js'
import type { KeyInput } from '../../api/api.js'
import { pace } from '../../requests/pace.js'
import type { CacheGetOptions, Hit, Loader } from '../api/api.js'
import { type CacheContext, isUsable, stateOf } from '../loading/context.js'
import { entryFor, tokenOf } from '../loading/internal-tags.js'
import type { Misses } from '../loading/misses.js'
import { getFromTier } from '../loading/tier-get.js'
import { type CacheEntry, type EntryState, missingEntry } from '../store/entry.js'
import { loaderKeyOf } from '../store/key-space.js'
import { isDueEarly } from './early-refresh.js'

/** The result of `freshValue` on a miss. It is a symbol because `undefined` can be a cached value. */
export const notFresh: unique symbol = Symbol('not fresh')
/** Like `notFresh`, if the key has no entry at all. */
export const notCached: unique symbol = Symbol('not cached')

/** The hit of `getOrSet`. Returns the key's value if it is fresh, and refreshes it if it expires soon. */
export function freshValue<T>(
  context: CacheContext<T>,
  misses: Misses<T>,
  stored: KeyInput,
  key: KeyInput,
  loader: Loader<T>,
  options: CacheGetOptions,
): T | typeof notFresh | typeof notCached {
  const { counts, decoded, entries } = context
  const index = decoded?.findFresh(stored)
  if (decoded !== undefined && index !== undefined) {
    if (tokenOf(options)?.isAmong(decoded.slotsAt(index)) === false) return notFresh
    counts.countHit()
    const value = decoded.valueAt(index) as T
    if (isDueEarly(decoded.expiresAt(index) - lastHitWall(), decoded.loadMs(index)))
      misses.refresh({ stored, loaderKey: loaderKeyOf(key), loader, options }, decoded.createdAt(index))
    return value
  }

  const found = entries.find(stored)
  if (found === missingEntry) return notCached
  const entry = entryFor(options, found)
  const wall = cacheWall()
  if (entry === undefined || stateOf(context, entry, wall) !== 'fresh') return notFresh
  counts.countHit()
  const value = decode(context, stored, entry, 'fresh')
  if (isDueEarly(entry.expiresAt - wall, entry.loadMs))
    misses.refresh({ stored, loaderKey: loaderKeyOf(key), loader, options }, entry.createdAt)
  return value
}

/** The hit of `getOrSetMany`, which starts no early refresh. */
export function freshValueOfBatch<T>(context: CacheContext<T>, stored: KeyInput): T | typeof notFresh {
  const { counts, decoded, entries } = context
  const index = decoded?.findFresh(stored)
  if (decoded !== undefined && index !== undefined) {
    counts.countHit()
    return decoded.valueAt(index) as T
  }

  const entry = entries.find(stored)
  if (entry === undefined || stateOf(context, entry, cacheWall()) !== 'fresh') return notFresh
  counts.countHit()
  return decode(context, stored, entry, 'fresh')
}

/** Resolves to a fresh or stale value. The nodes and the tier are asked only if shared memory has none. */
export function get<T>(context: CacheContext<T>, stored: KeyInput): Promise<T | undefined> {
  const { counts, decoded, entries } = context
  const index = decoded?.findFresh(stored)
  if (decoded !== undefined && index !== undefined) {
    counts.countHit()
    return pace.resolve(decoded.valueAt(index) as T)
  }

  const entry = entries.find(stored)
  if (entry === undefined) return pace.follow(getRemotely(context, stored, false))
  const state = countRead(context, entry)
  if (isUsable(state)) return pace.resolve(decode(context, stored, entry, state))
  return context.ownTier() ? pace.follow(getRemotely(context, stored, true)) : pace.resolve(undefined)
}

/** Asks the nodes, unless the key `isMissing` there, and then the tier. */
async function getRemotely<T>(
  context: CacheContext<T>,
  stored: KeyInput,
  isMissing: boolean,
): Promise<T | undefined> {
  const { entries, tables } = context
  tables.calls.enter()
  try {
    if (!isMissing) {
      const entry = await entries.read(stored)
      if (isUsable(countRead(context, entry)) && entry !== undefined) return entries.valueOf(entry) as T
    }
    const tier = context.ownTier()
    return tier && (await getFromTier(context, tier, stored))
  } finally {
    tables.calls.exit()
  }
}

/** Resolves to whether `get` would return a value. It counts no read, and decodes no local value. */
export async function has<T>(context: CacheContext<T>, stored: KeyInput): Promise<boolean> {
  const { entries, tables } = context
  tables.calls.enter()
  try {
    const entry = entries.find(stored) ?? (await entries.read(stored))
    if (isUsable(stateOf(context, entry, cacheWall()))) return true
    const tier = context.ownTier()
    return tier !== undefined && (await getFromTier(context, tier, stored)) !== undefined
  } finally {
    tables.calls.exit()
  }
}

/** Returns the value with its state and age. It never asks the nodes, and does not count as a read. */
export function peek<T>(context: CacheContext<T>, stored: KeyInput): Hit<T> | undefined {
  const { decoded, entries, scopeSlots } = context
  const index = decoded?.findFresh(stored)
  if (decoded !== undefined && index !== undefined) {
    const wall = lastHitWall()
    return {
      value: decoded.valueAt(index) as T,
      state: 'fresh',
      ageMs: wall - decoded.createdAt(index),
      freshForMs: decoded.expiresAt(index) - wall,
    }
  }

  const entry = entries.find(stored)
  if (entry === undefined) return undefined
  const wall = cacheWall()
  // Other threads may invalidate the entry at any moment, so the state and the time come from one reading.
  const freshForMs = entry.freshUntil(wall, entries.invalidations, scopeSlots) - wall
  const state = entry.stateAfter(-freshForMs)
  if (state === 'gone') return undefined
  return { value: decode(context, stored, entry, state), state, ageMs: wall - entry.createdAt, freshForMs }
}

/** Counts a `get` as a hit, a stale hit or a miss, and returns the entry's state. */
function countRead<T>(context: CacheContext<T>, entry: CacheEntry | undefined): EntryState {
  const state = stateOf(context, entry, cacheWall())
  context.counts.count(state === 'fresh' ? 'hits' : state === 'stale' ? 'staleHits' : 'misses')
  return state
}

/** Decodes an entry that `Entries.find` has just returned. Only a fresh value is offered to level 1. */
function decode<T>(
  { entries, scopeSlots }: CacheContext<T>,
  stored: KeyInput,
  entry: CacheEntry,
  state: EntryState,
): T {
  return (state === 'fresh' ? entries.freshValueOf(stored, entry, scopeSlots) : entries.valueOf(entry)) as T
}
