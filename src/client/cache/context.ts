// The state with which a cache (cache.ts) answers a call.

import type { KeyInput } from '../api.js'
import type { CacheGetOptions, Loader } from './api.js'
import type { KeptNumbers } from './entries.js'
import type { KeyLoad } from './key-load.js'
import type { LoadContext } from './outcome.js'

/** A call that shared memory could not answer. */
export interface Call<T> {
  readonly stored: KeyInput
  readonly shown: string
  readonly loader: Loader<T>
  readonly options: CacheGetOptions
  /** Called once, as soon as it is known how the call is answered. */
  readonly answered: () => void
}

/** The parts of a cache that belong to the current nodes. */
export interface CacheContext<T> extends LoadContext<T> {
  /** The loads of this thread, by key. */
  readonly loads: Map<string, KeyLoad<T>>
  /** The invalidation numbers on disk, if the cache keeps any. */
  numbers(): KeptNumbers | undefined
}
