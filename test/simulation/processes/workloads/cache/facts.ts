// The facts that the checks of a cache need beyond the history: its options, and details of single calls.

import type { Millis } from '../../../../../dist/base/units.js'
import type { CacheOptions, CacheStats } from '../../../../../dist/client/cache/api/api.js'
import type { Call } from '../../history.js'
import type { KeyLayout } from './key-layout.js'
import type { SimulatedTier } from './simulated-tier.js'

export const loaderMsMax: Millis = 400
export const loaderFailure = 'the loader fails'

/** One run of a loader for one key. */
export interface LoaderFacts {
  readonly caller: Call
  /** Infinity while it runs. */
  returnedAt: Millis
  /** False if the call bypasses the cache, or the loader asks it not to store the value. */
  readonly isStored: boolean
  /** Whether its signal was aborted by the time that it returned. */
  isAborted: boolean
}

export interface CacheSetup {
  readonly settings: Omit<CacheOptions<never>, 'tier'>
  readonly layout: KeyLayout
  /** Entries of this total size certainly fit. */
  readonly roomBytes: number
  readonly tier?: SimulatedTier | undefined
}

export interface CacheFacts extends CacheSetup {
  /** The size of each value, by ID. */
  readonly bytes: Map<number, number>
  /** The `ttl` of the values that have their own, by ID. */
  readonly ttls: Map<number, Millis>
  /** The facts of the calls named `load`. */
  readonly loads: Map<Call, LoaderFacts>
  /** The results of `delete` and `has`. */
  readonly existed: Map<Call, boolean>
  /** The calls of `peek` that have reported a fresh value. */
  readonly freshPeeks: Set<Call>
  readonly stats: Map<Call, CacheStats>
  /** The changes that the other host has made in the tier. */
  readonly foreign: Set<Call>
}

export function createFacts(setup: CacheSetup): CacheFacts {
  return {
    ...setup,
    bytes: new Map(),
    ttls: new Map(),
    loads: new Map(),
    existed: new Map(),
    freshPeeks: new Set(),
    stats: new Map(),
    foreign: new Set(),
  }
}

/** Whether the call is a `set`, `delete`, `invalidate` or `clear`. */
export function isChange({ writes, name }: Call): boolean {
  return writes !== undefined && name !== 'load'
}
