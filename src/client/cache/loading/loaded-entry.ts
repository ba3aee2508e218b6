// Turns the result of a loader or a tier into a cache entry, with its lifetime and tags.

import { randomFraction } from '../../../base/system/entropy.js'
import type { Millis } from '../../../base/units.js'
import { cacheWall } from '../../../runtime/threads/clock.js'
import { pace } from '../../requests/pace.js'
import { type EncodedValue, encodeTransient } from '../../values/codec.js'
import type { CacheGetOptions, KeepOptions } from '../api/api.js'
import { checkTags } from '../api/options.js'
import { CacheEntry, headBytes, kinds, zeroTimes } from '../store/entry.js'
import { tagNames } from '../store/key-space.js'
import { tierWrite } from '../tier/tier-link.js'
import { internalTagsOf, isTokenLoad, tokenOf } from './internal-tags.js'
import { loaderEmpty, withCacheKey, withCacheRemedy } from './loader-error.js'
import { type LoadContext, type LoadSuccess, tolerates } from './outcome.js'

interface LoaderReport {
  /** The duration of the loader. */
  readonly ms: Millis
  readonly kept: KeepOptions
  readonly isFromTier?: boolean
}

export interface LoadedValue<T> extends LoaderReport {
  readonly value: T | undefined
  /** The value as it was when the loader returned it, if it may have changed since. */
  readonly snapshot?: EncodedValue | undefined
  /** The invalidation slots of the entry that the loader has returned unchanged. */
  readonly inheritedSlots?: readonly number[] | undefined
}

/** The result of a loader for one key. */
export type Loaded<T> = LoadedValue<T> | (LoaderReport & { readonly error: unknown })

const noValue = { encoding: 0, bytes: Buffer.alloc(0) }

/** `startNumber` is the number of the last invalidation before the load. Throws if the value is refused. */
export function successOf<T>(
  context: LoadContext<T>,
  { loaderKey, options }: { readonly loaderKey: string; readonly options: CacheGetOptions },
  loaded: LoadedValue<T>,
  startNumber: number,
): LoadSuccess<T> {
  const { value, kept, inheritedSlots } = loaded
  if (value === undefined) throw loaderEmpty(context.name, loaderKey)
  const { settings } = context
  const { ttl = options.ttl ?? settings.ttl } = kept
  const { stale = options.stale ?? settings.stale, grace = options.grace ?? settings.grace } = kept
  // A loader that passes 0 to `keep` has usually computed it, for example from `max-age=0`.
  if (ttl === 0 && stale + grace === 0) settings.warnOfZeroTtl(options)
  const { prefixes } = context.keys
  const tags = internalTagsOf(options)
  if (options.tags !== undefined || kept.tags !== undefined)
    tags.unshift(...tagNames(prefixes, [...checkTags(options.tags), ...(kept.tags ?? [])]))
  const named = context.slotsOf(tags)
  const unnamed = inheritedSlots?.filter((slot) => !named.includes(slot)) ?? []
  const token = tokenOf(options)
  const slots =
    token === undefined && unnamed.length === 0 ? named : [...(token?.slots ?? []), ...named, ...unnamed]
  const head = {
    kind: kinds.value,
    createdAt: cacheWall(),
    loadMs: loaded.ms,
    ttl: isTokenLoad(options) ? ttl : withJitter(ttl, settings.jitter),
    stale,
    grace,
    number: startNumber,
    slots,
  }
  const encoded = kept.store === false ? undefined : encode(context, loaderKey, loaded, slots.length)
  const entry = CacheEntry.of(head, encoded ?? noValue)
  if (encoded === undefined) return { type: 'value', value, entry }
  pace.charge(entry.end)
  // A tier needs the names of all tags, and inherited tags are known only by their slots.
  if (
    context.ownTier() === undefined ||
    loaded.isFromTier ||
    unnamed.length > 0 ||
    token?.mayWriteTier === false
  )
    return { type: 'entry', entry }
  // The application may change its object before the tier reads it.
  const stable = entry.value as T
  const shared = token === undefined ? stable : (token.wrap(stable) as T)
  return { type: 'entry', entry, forTier: tierWrite(shared, head, [...tags, ...prefixes], true) }
}

/** Returns undefined if the value is to be returned uncached. The bytes must be copied at once. */
function encode<T>(
  context: LoadContext<T>,
  key: string,
  { value, snapshot }: LoadedValue<T>,
  tags: number,
): EncodedValue | undefined {
  const bytesMax = context.valueBytesMax - headBytes(tags)
  if (snapshot !== undefined && snapshot.bytes.length <= bytesMax) return snapshot
  try {
    return encodeTransient(value, context.settings.loaderCodec, bytesMax)
  } catch (error) {
    if (tolerates(context, error)) return undefined
    throw withCacheRemedy(withCacheKey(error, context.name, key))
  }
}

/** Returns an entry without a value, which only tells whether a failure has been invalidated. */
export function failureHeader(startNumber: number, slots: readonly number[]): CacheEntry {
  return CacheEntry.of({ kind: kinds.failure, ...zeroTimes, number: startNumber, slots }, noValue)
}

function withJitter(ttl: Millis, jitter: number): Millis {
  return ttl === Number.POSITIVE_INFINITY ? ttl : ttl * (1 - jitter * randomFraction())
}
