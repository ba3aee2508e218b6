// Clears a whole bucket by incrementing one number. The owning thread starts the bucket's next generation
// (client/catalog/bucket-generations.ts), after which no request in any thread reads an earlier one. The
// nodes drop the old keys later (runtime/background/drops.ts).

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { pollUntil } from '../../runtime/threads/poll-until.js'
import { within } from '../../runtime/threads/within.js'
import type { PrefixOptions } from '../api/api.js'
import { prefixText } from '../arguments/keys.js'
import { checkOptions, checkWaitOptions } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'
import { isCatchingUp } from '../home/catching-up.js'
import type { BucketIdentity } from './bucket-identity.js'
import { countReachable } from './count.js'
import { prefixShape } from './scan.js'
import { type Cleared, clearBucket } from './walk.js'

/** The longest wait for the nodes to count their keys, and for this thread's writes in flight. */
const countMsMax: Millis = 5_000

/**
 * Clears a bucket and returns how many keys it had. A clear works even while nodes are down, so the count
 * omits keys that no node could report. With a prefix, the keys are deleted one by one.
 */
export async function clear(
  bucket: Cleared & { readonly identity: BucketIdentity },
  core: ClusterCore,
  options: PrefixOptions,
): Promise<number> {
  checkOptions(options, prefixShape, 'clear')
  const { prefix, signal } = options
  if (prefixText(prefix) !== '' || isCatchingUp(core.current, bucket.name))
    return clearBucket(bucket, core, options)
  const timeout = Math.min(checkWaitOptions(options) ?? countMsMax, countMsMax)
  // A write that the clear overtakes is sent again, and would outlive it.
  const haveEnded = core.current.requests.writesTo(bucket.name)
  const [keys] = await Promise.all([
    countReachable(bucket, core, { ...options, timeout }),
    pollUntil(() => haveEnded() || signal?.aborted === true, timeout),
  ])
  core.current.requests.check(signal)
  // A dropped bucket is empty, but its successor may belong to other code.
  if (core.current.creationOf(bucket.name) !== undefined) bucket.identity.checkWritable()
  const aborted = () => {
    const reason = `clear of ${bucket.name}: the signal was aborted after the request was sent`
    return new RingspunError('aborted-in-flight', reason, { bucket: bucket.name })
  }
  if (!(await within(core.current.beginGeneration(bucket.name), { signal, aborted })))
    return clearBucket(bucket, core, options)
  core.current.events.bucketCleared()
  return keys
}
