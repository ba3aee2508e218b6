// Helpers for the tests of internal buckets.

import { withBackend } from 'bullmq'
import { onTestFinished } from 'vitest'
import { bullmq, connection } from '../../dist/adapters/bullmq.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { until } from '../runtime/threads/cluster-helpers.js'

export const patient = { timeout: 60_000 }

export async function openQueue(cluster: LocalCluster) {
  const queue = new (withBackend(await bullmq(cluster)).Queue)('mail', { connection })
  onTestFinished(() => queue.close())
  return queue
}

/** Makes the payments with the first `count` IDs, and returns how many have ever been made. */
export async function pay(cluster: LocalCluster, count: number, name = 'accounts'): Promise<unknown> {
  const accounts = cluster.bucket<number>(name, { exact: true })
  for (let at = 0; at < count; at++)
    await cluster.update([[accounts, 'bob']], ([bob = 0]) => [bob + 1], { ...patient, id: `payment ${at}` })
  return (await accounts.get('bob', patient)).value
}

export function untilQuorums(cluster: LocalCluster, names: string[], ...wanted: number[]): Promise<void> {
  const hasThem = (name: string) => {
    const { n, r, w } = cluster.inspectBucket(name)
    return String([n, r, w]) === String(wanted)
  }
  return until(`n, r and w are ${wanted}`, () => names.every(hasThem), 120_000)
}

export async function wipe(cluster: LocalCluster, node: number): Promise<void> {
  const generation = cluster.machine.status.startCount(node)
  await cluster.faults.wipe(node)
  const isBack = () =>
    cluster.machine.status.startCount(node) > generation &&
    cluster.status().nodes.every(({ state, complete }) => state === 'up' && complete)
  await until('the wiped node has caught up', isBack, 120_000)
}
