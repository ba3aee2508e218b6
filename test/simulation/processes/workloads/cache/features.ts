// Chooses the less common features of a cache that a wide seed uses. Each one is switched on separately.
//
// Invariant: a narrow seed has none of them.

import { type Random, seededRandom } from '../../../../../dist/base/random.js'
import type { Millis } from '../../../../../dist/base/units.js'
import { type Plan, pick } from '../../plan.js'

export interface TierProfile {
  /** The usual duration of a `get`, of a `set`, and of a `delete` or `invalidate`. */
  readonly getMs: Millis
  readonly setMs: Millis
  readonly removeMs: Millis
  /** Whether one thread's calls take effect in order, as on a single connection. */
  readonly isOrdered: boolean
  /** Whether some calls fail, or never get a response. */
  readonly fault?: 'fails' | 'silent' | undefined
  /** The `behind` of a write-behind tier. */
  readonly behindMs?: Millis | undefined
  /** Whether the other host changes keys too, which the tier then reports. */
  readonly isWatched: boolean
}

export interface Features {
  readonly tier?: TierProfile | undefined
  readonly hasNamespaces?: boolean
  /** Whether some keys are the arguments of a memoized function. */
  readonly isMemoized?: boolean
  /** Whether some values exceed a node's share of the budget. */
  readonly hasOversized?: boolean
  /** These options of the cache replace those that every seed chooses. */
  readonly options?: {
    readonly stale?: Millis
    readonly grace?: Millis
    readonly patience?: Millis
    readonly timeout?: Millis
    readonly retryAfter?: Millis
  }
}

/** Returns the random streams that only wide seeds use. */
export function streamsOf(seed: number, isKept: boolean): Record<'features' | 'actions' | 'tier', Random> {
  const stream = (at: number) => seededRandom(seed, (isKept ? 310 : 300) + at)
  return { features: stream(0), actions: stream(1), tier: stream(2) }
}

export function featuresOf({ seed, isWide }: Plan, isKept: boolean): Features {
  if (!isWide) return {}
  const random = streamsOf(seed, isKept).features
  return {
    hasNamespaces: random() < 0.35,
    isMemoized: random() < 0.25,
    hasOversized: random() < 0.15,
    options: {
      ...(random() < 0.25 && { stale: 30_000 }),
      ...(random() < 0.25 && { grace: 40_000, ...pick(random, [{}, { patience: 20 }]) }),
      ...(random() < 0.1 && { timeout: 250 }),
      ...(random() < 0.15 && { retryAfter: 0 }),
    },
    tier: random() < 0.55 ? tierOf(random) : undefined,
  }
}

function tierOf(random: Random): TierProfile {
  // A slow call outlasts the 600 ms after which a paused thread is passed, and a short `timeout`.
  const setMs = pick(random, [1, 1, 1, 30, 700, 700, 1_200, 1_200])
  const behindMs = pick(random, [undefined, undefined, undefined, undefined, 20, 500])
  // Nobody learns of a buffered write that fails, so a write-behind tier must be reliable.
  const fault = behindMs ? undefined : pick(random, [undefined, undefined, 'fails', 'silent'] as const)
  return {
    getMs: pick(random, [1, 1, Math.min(setMs, 700)]),
    setMs,
    removeMs: pick(random, [1, setMs]),
    isOrdered: random() < 0.4,
    fault,
    behindMs,
    isWatched: random() < 0.6 && setMs < 100 && behindMs === undefined && fault !== 'silent',
  }
}
