// Separates the conditions that a waiting call can outlast from programming errors, which no retry can fix.

import { RingspunError } from '../../../base/errors.js'

/** A temporary reason why a round cannot be decided. */
export class Obstacle extends Error {}

/** Rethrows the failure of a call to the home, as an obstacle if a later call may succeed. */
export function homeFailed(error: unknown): never {
  // `fetch` reports a network failure as a TypeError with a cause.
  if (error instanceof RingspunError || (error instanceof TypeError && error.cause === undefined)) throw error
  throw new Obstacle(error instanceof Error ? error.message : String(error))
}
