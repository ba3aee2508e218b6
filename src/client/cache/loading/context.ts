// The state that a cache (cache.ts) uses to serve a call.

import type { Millis } from '../../../base/units.js'
import type { KeyInput } from '../../api/api.js'
import type { CacheGetOptions, Loader } from '../api/api.js'
import type { CacheEntry, EntryState } from '../store/entry.js'
import type { PersistedInvalidations } from '../store/persisted-invalidations.js'
import type { KeyLoad } from './key-load.js'
import type { LoadBatch } from './load-batch.js'
import type { LoadContext } from './outcome.js'

/** A call that could not be served from shared memory. */
export interface Call<T> {
  readonly stored: KeyInput
  readonly loaderKey: string
  readonly loader: Loader<T> | LoadBatch<T>
  /** The key's position in its batch. */
  readonly position?: number
  readonly options: CacheGetOptions
  /** True if shared memory has just shown that the key has no entry. */
  readonly isMissing?: boolean
}

/** The parts of a cache that belong to the current nodes. */
export interface CacheContext<T> extends LoadContext<T> {
  /** This thread's loads in flight, by key. */
  readonly loads: Map<string, KeyLoad<T>>
  /** Returns the persisted invalidation numbers, if the cache survives restarts. */
  numbers(): PersistedInvalidations | undefined
}

/** Whether `get` returns an entry in this state. */
export function isUsable(state: EntryState): boolean {
  return state === 'fresh' || state === 'stale'
}

/** Classifies an entry against the current invalidations. A missing entry is 'gone'. */
export function stateOf<T>(
  context: CacheContext<T>,
  entry: CacheEntry | undefined,
  wall: Millis,
): EntryState {
  return entry?.stateAt(wall, context.entries.invalidations, context.scopeSlots) ?? 'gone'
}
