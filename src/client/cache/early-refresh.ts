// Decides whether a hit refreshes an entry that is still fresh. The closer the entry is to its expiry, and
// the longer its load took, the more likely a refresh is (Vattani et al., "Optimal Probabilistic Cache
// Stampede Prevention", 2015).

import type { Millis } from '../../base/units.js'
import type { Entry } from './entry.js'

/** An entry, or a value that was decoded from one. */
export type Timed = Pick<Entry, 'createdAt' | 'expiresAt' | 'loadMs'>

export function isDueEarly(entry: Timed, at: Millis): boolean {
  const leftMs = entry.expiresAt - at
  const { loadMs } = entry
  // The logarithm of the random number is never below -40, so most hits need not compute it.
  return leftMs < loadMs * 40 && leftMs <= -loadMs * Math.log(Math.random())
}
