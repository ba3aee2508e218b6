// Decides whether a hit refreshes an entry that is still fresh. The closer the entry is to its expiry, and
// the longer its load took, the more likely a refresh is (Vattani et al., "Optimal Probabilistic Cache
// Stampede Prevention", 2015).

import { randomFraction } from '../../../base/system/entropy.js'
import type { Millis } from '../../../base/units.js'

/** `leftMs` is the time until the entry expires, and `loadMs` is how long it took to load. */
export function isDueEarly(leftMs: Millis, loadMs: Millis): boolean {
  // The logarithm of the random number is never below -40, so most hits need not compute it.
  return leftMs < loadMs * 40 && leftMs <= -loadMs * Math.log(randomFraction())
}
