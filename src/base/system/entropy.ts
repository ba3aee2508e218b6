// The only source of unseeded randomness in the library. The simulation of processes replaces what this file
// uses, so that a seed determines every identifier and every jitter.
//
// Invariant: no other file of the library draws random numbers from the system (test/tidy/tidy.test.ts).

import * as crypto from 'node:crypto'

export const { randomBytes, randomUUID } = crypto

/** Returns a number in [0, 1) that is not cryptographically secure. */
export function randomFraction(): number {
  return Math.random()
}
