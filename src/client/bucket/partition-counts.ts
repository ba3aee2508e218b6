// Asks the nodes how many live keys a bucket has in each partition (core/protocol/key-list.ts). They know
// this without reading any keys.

import { isTemporary } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { CountResponse } from '../../core/protocol/count.js'
import type { BucketProperties, RequestOptions } from '../api/api.js'
import { timeoutOf } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'
import { isCatchingUp } from '../home/catching-up.js'

/** Nodes respond immediately. If one does not, it is hung, and the partitions are scanned on the others. */
const countMsMax: Millis = 1_000

export async function countPartitions(
  {
    prefix,
    properties: { n, r, conflicts },
  }: { readonly prefix: string; readonly properties: BucketProperties },
  core: ClusterCore,
  partitions: readonly Partition[],
  options: RequestOptions,
): Promise<Omit<CountResponse, 'type'>> {
  const counts = { keys: 0, expires: 0, expirySum: 0, live: [] as Partition[], unknown: [] as Partition[] }
  const givenMs = timeoutOf(options, core.current)
  const timeoutMs = isCatchingUp(core.current, bucketOf(prefix as Key))
    ? givenMs
    : Math.min(givenMs, countMsMax)
  for (let from = 0; from < partitions.length; from += limits.countPartitionsMax) {
    const some = partitions.slice(from, from + limits.countPartitionsMax)
    try {
      const message = { type: 'tally', prefix, partitions: some, conflicts, n, r } as const
      const response = (await core.current.requests.send(message, timeoutMs, options.signal)) as CountResponse
      counts.keys += response.keys
      counts.expires += response.expires
      counts.expirySum += response.expirySum
      for (const partition of response.live) counts.live.push(partition)
      for (const partition of response.unknown) counts.unknown.push(partition)
    } catch (error) {
      if (!isTemporary(error)) throw error
      for (const partition of some) counts.unknown.push(partition)
    }
  }
  return counts
}

export function partitionsFrom(first: Partition, count: number): Partition[] {
  // `Array.from` is several times slower than this loop.
  const partitions: Partition[] = []
  for (let partition = first; partition < count; partition++) partitions.push(partition)
  return partitions
}
