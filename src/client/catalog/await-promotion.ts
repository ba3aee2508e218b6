// Lets a change of properties wait until a bucket that it has made durable is on disk.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { BucketProperties } from '../api/api.js'
import type { Admin } from '../api/operator.js'

/** Returns `after`. */
export async function awaitPromotion(
  admin: Pick<Admin, 'flush'>,
  bucket: string,
  before: BucketProperties,
  after: BucketProperties,
): Promise<BucketProperties> {
  // A bucket that has just become exact is new.
  if (before.durability !== 'memory' || after.durability === 'memory' || after.exact) return after
  await admin.flush().catch((error: RingspunError) => {
    // A graceful shutdown completes the promotion too.
    if (error.code === 'closed') return
    const reason = `bucket ${bucket} is now durable, but its earlier values may not be on disk yet: ${error.message}`
    const failure = new RingspunError('storage-failed', reason, { bucket }, error)
    throw withRemedy(failure, 'fix the cause, and call admin.flush() before the cluster stops')
  })
  return after
}
