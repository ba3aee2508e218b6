// Verifies that a cluster client knows the current primaries. A client learns of a new primary only from a
// redirected command, and a host that serves only hits sends none. A primary that is cut off from the others
// does not know that it has been replaced, so every primary is asked.
//
// Invariant: calls share a survey only if they are simultaneous, so no call relies on an earlier reply.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { queueMicrotask } from '../../runtime/threads/clock.js'
import { type RedisClusterCommands, type RedisCommands, unlessRefused } from './client.js'
import { withTimeout } from './with-timeout.js'

/** One range in the reply to CLUSTER SLOTS. Its replicas follow the primary. */
type SlotRange = readonly [first: unknown, last: unknown, primary: readonly unknown[]]

const surveys = new WeakMap<RedisCommands, Promise<unknown>>()

/**
 * Resolves if each server that the client takes for a primary names the same primaries as the client.
 * Otherwise, it makes the client discover them again, and rejects.
 */
export async function confirmPrimaries(redis: RedisCommands, timeout: Millis): Promise<void> {
  const { cluster } = redis
  if (cluster === undefined) return
  const survey = surveys.getOrInsertComputed(redis, () => {
    queueMicrotask(() => surveys.delete(redis))
    const known = new Set(redis.servers().map(({ address }) => address))
    return Promise.all([...known].map((address) => ask(cluster, address, known)))
  })
  try {
    await withTimeout(timeout, () => survey)
  } catch (error) {
    cluster.rediscover(undefined)
    throw error
  }
}

async function ask(
  cluster: RedisClusterCommands,
  address: string,
  known: ReadonlySet<string>,
): Promise<void> {
  const [ranges, nodes] = await Promise.all([
    cluster.sendTo(address, ['CLUSTER', 'SLOTS']) as Promise<readonly SlotRange[]>,
    cluster.sendTo(address, ['CLUSTER', 'NODES']).catch(unlessRefused),
  ])
  const primaries = new Map(
    ranges.map(([, , [host, port, id]]) => [String(id), cluster.addressOf(`${host}:${port}`)]),
  )
  if (primaries.size !== known.size || [...primaries.values()].some((each) => !known.has(each))) {
    cluster.rediscover(address)
    throw new RingspunError('tier-failed', 'the primaries of the Redis Cluster have changed')
  }
  // A new primary receives keys before it owns a slot, and clients do not list it until then.
  for (const [, target = ''] of String(nodes).matchAll(/\[\d+->-(\w+)]/g)) {
    if (!primaries.has(target)) throw new RingspunError('tier-failed', 'keys are moving to a new primary')
  }
}
