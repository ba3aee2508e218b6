// Decides whether a load (key-load.ts) uses the entry that it has found in the tier, or calls its loader.
//
// Invariant: a refresh makes progress. It never adopts an entry that would make the next hit refresh again.

import type { Millis } from '../../../base/units.js'
import { cacheWall } from '../../../runtime/threads/clock.js'
import type { KeepOptions, TierEntry } from '../api/api.js'
import type { FoundEntry, TierLink } from '../tier/tier-link.js'
import { type InternalOptions, isTokenLoad, needsPlainTag, tokenOf } from './internal-tags.js'

/** A hit refreshes a token at half of its lifetime, so the tier's copy must have clearly more than that. */
const tokenLifetimeLeftMin = 0.6

interface TierValue<T> {
  readonly value: T
  /** The entry's lifetime and tags, or undefined if the value must be written again with a new lifetime. */
  readonly kept: KeepOptions | undefined
}

/** Returns the lifetime and tags of a tier's entry, or undefined unless it expires after `newerThan`. */
export function keptFrom(known: TierEntry<unknown> | undefined, newerThan: Millis): KeepOptions | undefined {
  if (known === undefined) return undefined
  const { expiresAt = Number.POSITIVE_INFINITY, tags } = known
  const ttl = expiresAt - cacheWall()
  // The value may have expired in transit, or while it was waiting to be written.
  if (!(expiresAt > newerThan && ttl > 0)) return undefined
  return { ttl: known.expiresAt === undefined ? undefined : ttl, tags }
}

/** Resolves to undefined if the loader must run. A value is used only if it expires after `newerThan`. */
export async function usableTierValue<T>(
  tier: TierLink<T>,
  known: FoundEntry<T>,
  options: InternalOptions,
  newerThan: Millis,
  signal: AbortSignal,
): Promise<TierValue<T> | undefined> {
  if (isTokenLoad(options)) return usableToken(known, options)
  if (needsPlainTag(options) && !known.hasPlainTag) return undefined
  const token = tokenOf(options)
  const value = token === undefined ? known.value : await token.unwrap(known.value, tier, signal)
  const kept = keptFrom(known, newerThan)
  return value === undefined || kept === undefined ? undefined : { value, kept }
}

/** Only the lifetime that remains in the tier reveals whether another host has renewed a token. */
function usableToken<T>(known: FoundEntry<T>, { ttl = 0 }: InternalOptions): TierValue<T> | undefined {
  const { value, expiresAt = Number.POSITIVE_INFINITY } = known
  const kept = keptFrom(known, 0)
  const isDue = expiresAt - cacheWall() < tokenLifetimeLeftMin * ttl
  return kept && { value, kept: isDue ? undefined : kept }
}
