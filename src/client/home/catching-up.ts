// Tells whether the application's calls must wait because a replicated bucket has not caught up with the home
// (replication/readiness.ts). Reads of such a bucket skip shared memory, and its requests are deferred.

import { RingspunError } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import { sleep } from '../../base/retry.js'
import type { Key, Millis } from '../../base/units.js'
import type { Message } from '../../core/protocol/envelope.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import type { RequestOptions } from '../api/api.js'
import { checkOptions, checkWaitOptions, requestShape } from '../arguments/option-checks.js'
import { writtenBucket } from '../catalog/write-gate.js'
import type { ClusterCore, CoreParts } from '../cluster/core.js'
import type { HomeLink } from './home-link.js'

const pollMs: Millis = 10

export function isCatchingUp(parts: CoreParts, bucket: string): boolean {
  if (parts.home === undefined || parts.home.serves(bucket)) return false
  return parts.propertiesOf(bucket).home === 'all'
}

/** Returns the bucket whose data a request reads or writes. */
export function bucketOfRequest(message: Message): string | undefined {
  if (message.type === 'get' || message.type === 'put') return writtenBucket(message.key)
  const isListing =
    message.type === 'scan' ||
    message.type === 'tally' ||
    message.type === 'range' ||
    message.type === 'try-range'
  // A backup scans all buckets at once.
  return isListing && message.prefix !== '' ? bucketOf(message.prefix as Key) : undefined
}

/** Describes the progress of the catch-up, for the error of a call that has run out of time. */
export function progressOf(home: HomeLink): string {
  const { connected, pendingEntries, lastError, pauses } = home.status()
  const awaited = pauses.find(({ reason }) => ['lost-entries', 'refill', 'seeding'].includes(reason))
  if (connected && awaited !== undefined) return `this host is not ready, because ${awaited.message}`
  const left = pendingEntries > 0 ? `${pendingEntries} entries remain` : 'it is waiting for a response'
  const state = connected ? left : `the home is unreachable${lastError ? `: ${lastError}` : ''}`
  return `this host has not caught up with its home, and ${state}`
}

/** Returns the error for a bucket whose kind differs from the home's. Without a name, any bucket counts. */
export function mismatchOf(home: HomeLink, name?: string): RingspunError | undefined {
  for (const { reason, bucket = '', message } of home.status().pauses)
    if (reason === 'bucket-mismatch' && bucket === (name ?? bucket))
      return new RingspunError('option-invalid', message, { bucket, option: 'exact' })
  return undefined
}

/**
 * Implements `cluster.ready`. `buckets` returns the names of the replicated buckets that this thread knows.
 */
export async function untilReady(
  core: ClusterCore,
  buckets: () => readonly string[],
  options: RequestOptions,
): Promise<void> {
  checkOptions(options, requestShape, 'ready')
  const until = now() + (checkWaitOptions(options) ?? Number.POSITIVE_INFINITY)
  for (const { signal } = options; ; await sleep(threadClock, pollMs)) {
    const { home, requests } = core.current
    requests.check(signal)
    if (home === undefined) return
    if (home.status().ready && !buckets().some((name) => isCatchingUp(core.current, name))) return
    const mismatch = mismatchOf(home)
    if (mismatch !== undefined) throw mismatch
    if (now() >= until) throw new RingspunError('home-not-ready', progressOf(home))
  }
}

/** Waits until the host has all the buckets of its home, or has given up and serves its own copy. */
export async function untilStarted(core: ClusterCore, timeoutMs: Millis): Promise<void> {
  for (const until = now() + timeoutMs; ; await sleep(threadClock, pollMs)) {
    const { home, requests } = core.current
    if (home?.isStarting() !== true) return
    requests.check(undefined)
    if (now() >= until) throw new RingspunError('home-not-ready', progressOf(home))
  }
}
