// Waits for a thread's calls to end, before a shutdown or a change of their bucket. A burst may take longer
// than a shutdown should wait for nodes that hang, so the limit applies to the time without an acknowledged
// write.

import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { pollUntil } from '../../runtime/threads/poll-until.js'
import type { OpenRequests } from './open-requests.js'
import { PauseClock } from './window/pause-clock.js'
import type { WriteQueues } from './write-queue.js'

/** Resolves when `haveEnded` returns true, after `silenceMsMax` without progress, or after `burstMsMax`. */
export async function finishCalls(
  writes: Pick<WriteQueues, 'acknowledged'>,
  haveEnded: () => boolean,
  silenceMsMax: Millis,
): Promise<void> {
  const pauses = new PauseClock()
  let { acknowledged } = writes
  let progressAt = now()
  await pollUntil(() => {
    const at = now()
    pauses.tick(at)
    if (writes.acknowledged !== acknowledged) progressAt = pauses.runningTime(at)
    acknowledged = writes.acknowledged
    return haveEnded() || pauses.runningTime(at) - progressAt >= silenceMsMax
  }, limits.burstMsMax)
}

/** Returns a function that tells whether the present requests, queued writes and delays have all ended. */
export function snapshotOf(
  table: OpenRequests,
  pending: ReadonlySet<object>,
  delaying: ReadonlySet<object>,
): () => boolean {
  const writes = [...pending]
  const delays = [...delaying]
  const awaited = () => table.all().flatMap((open) => (open.isAbandoned ? [] : open.id))
  // A queued write becomes a request when its turn comes.
  let ids = writes.length === 0 ? awaited() : undefined
  return () => {
    if (anyRemains(writes, (write) => pending.has(write))) return false
    if (anyRemains(delays, (delay) => delaying.has(delay))) return false
    ids ??= awaited()
    return !anyRemains(ids, (id) => table.get(id) !== undefined)
  }
}

export function snapshotOfWrites(table: OpenRequests, bucket: string): () => boolean {
  const ids = table.all().flatMap((open) => (open.writesTo(bucket) ? open.id : []))
  return () => !anyRemains(ids, (id) => table.get(id) !== undefined)
}

/** Drops the items that have ended, so that polling a long list takes linear time in total. */
function anyRemains<T>(items: T[], remains: (item: T) => boolean): boolean {
  while (items.length > 0 && !remains(items.at(-1) as T)) items.pop()
  return items.length > 0
}
