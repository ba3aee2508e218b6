// Helpers for getMany and putMany: the size limit of a batch, and the error for a partial failure.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { describe } from '../arguments/keys.js'

/** The maximum number of requests that one batch has in flight. Any more would only wait in mailboxes. */
export const windowMax = limits.gatherMessagesMax
/** The largest group of keys whose prefetched memory fits in the CPU caches. */
export const groupMax = 64

export function checkBatch(items: readonly unknown[]): void {
  if (!Array.isArray(items)) {
    throw new RingspunError('option-invalid', `a batch must be an array, got ${describe(items)}`)
  }
  if (items.length > limits.batchKeysMax) {
    const reason = `a batch must have at most ${limits.batchKeysMax} keys, got ${items.length}`
    throw new RingspunError('batch-too-large', reason, { keys: items.length, limit: limits.batchKeysMax })
  }
}

/** Converts each item as soon as the iterable yields it, because a generator may reuse its objects. */
export function mapBatch<I, O>(items: Iterable<I>, convert: (item: I) => O): O[] {
  if (Array.isArray(items)) checkBatch(items)
  else if (typeof items !== 'object' || typeof items?.[Symbol.iterator] !== 'function') {
    const reason = `a batch must be an array or another iterable, such as a Map, got ${describe(items)}`
    throw new RingspunError('option-invalid', reason)
  }
  const limit = limits.batchKeysMax
  return Array.from(items, (item, at) => {
    if (at < limit) return convert(item)
    const reason = `a batch must have at most ${limit} keys, got more`
    throw new RingspunError('batch-too-large', reason, { keys: limit + 1, limit })
  })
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
