// Helpers for getMany and putMany: the size limit of a batch, and the error for a partial failure.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { within } from '../../runtime/threads/within.js'
import type { PrefixOptions } from '../api.js'
import type { ClusterCore } from '../core.js'
import { describe, prefixText } from '../keys.js'
import { checkOptions, timeoutOf } from '../option-checks.js'
import { countReachable } from './count.js'
import { prefixShape } from './scan.js'
import { type Cleared, clearBucket } from './walk.js'

/** The maximum number of requests that one batch has in flight. Any more would only wait in mailboxes. */
export const windowMax = limits.gatherMessagesMax

export function checkBatch(items: readonly unknown[]): void {
  if (!Array.isArray(items)) {
    throw new RingspunError('option-invalid', `a batch must be an array, got ${describe(items)}`)
  }
  if (items.length > limits.batchKeysMax) {
    const reason = `a batch must have at most ${limits.batchKeysMax} keys, got ${items.length}`
    throw new RingspunError('batch-too-large', reason, { keys: items.length, limit: limits.batchKeysMax })
  }
}

/**
 * Writes the entries one window at a time, and returns the results in order. No further window starts after a
 * failure. The error describes the whole batch: its outcome is 'refused' only if no entry was written.
 */
export async function writeAll<I, O>(
  entries: readonly I[],
  write: (entry: I, at: number) => Promise<O>,
): Promise<O[]> {
  const results: O[] = []
  for (let start = 0; start < entries.length; start += windowMax) {
    const writes = entries.slice(start, start + windowMax).map((entry, at) => write(entry, start + at))
    try {
      results.push(...(await Promise.all(writes)))
    } catch {
      throw batchError(await Promise.allSettled(writes), start, entries.length)
    }
  }
  return results
}

function batchError(
  results: readonly PromiseSettledResult<unknown>[],
  before: number,
  entries: number,
): unknown {
  const failures = results.flatMap((each) => (each.status === 'rejected' ? [each.reason as unknown] : []))
  const [first] = failures
  if (!(first instanceof RingspunError)) return first
  const written = before + results.length - failures.length
  const areAlike = failures.every((each) => each instanceof RingspunError && each.outcome === first.outcome)
  if (written === 0 && areAlike) return first
  const index = before + results.findIndex(({ status }) => status === 'rejected')
  const reason = `${written} of ${entries} entries were written; entry ${index} was not: ${first.message}`
  return new RingspunError('batch-incomplete', reason, { written, entries, index, code: first.code }, first)
}

// Clears a whole bucket by incrementing one number. The owning thread starts the bucket's next generation
// (client/buckets.ts), after which no request in any thread reads an earlier one. The nodes drop the old keys
// later (runtime/background/drops.ts).

/** The longest wait for the nodes to count their keys. */
const countMsMax: Millis = 5_000

/**
 * Clears a bucket and returns how many keys it had. A clear works even while nodes are down, so the count
 * omits keys that no node could report. With a prefix, the keys are deleted one by one.
 */
export async function clear(bucket: Cleared, core: ClusterCore, options: PrefixOptions): Promise<number> {
  checkOptions(options, prefixShape, 'clear')
  const { prefix, signal } = options
  if (prefixText(prefix) !== '') return clearBucket(bucket, core, options)
  const timeout = Math.min(timeoutOf(options), countMsMax)
  const keys = await countReachable(bucket, core, { ...options, timeout })
  core.requests.check(signal)
  const aborted = () => {
    const reason = `clear of ${bucket.name}: the signal was aborted after the request was sent`
    return new RingspunError('aborted-in-flight', reason, { bucket: bucket.name })
  }
  if (!(await within(core.beginGeneration(bucket.name), { signal, aborted })))
    return clearBucket(bucket, core, options)
  core.events.bucketCleared()
  return keys
}
