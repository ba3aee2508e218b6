// Repeats a change of a cache after a change of holder.
//
// Invariant: the first attempt may have taken effect, so the repetition never fails as refused.

import { RingspunError } from '../../../base/errors.js'

export async function repeatChange<R>(apply: () => R | Promise<R>): Promise<R> {
  try {
    return await apply()
  } catch (error) {
    if (!(error instanceof RingspunError) || error.outcome !== 'refused') throw error
    const reason = `the holder process exited during this change to the cache, and the retry failed with ${error.code}`
    throw new RingspunError('coordinator-lost', reason, error.details, error)
  }
}
