// The n of a bucket, or of the whole cluster, is raised. Existing values are copied to the additional nodes
// in the background, even if the process exits partway through.

import { expect, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { openCluster, quick, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 300 }, (_, index) => `k${index}`)
const four = { nodes: 4, conflicts: 'last-write-wins' } as const

/** Fills buckets with values that have one replica each. */
async function fill(cluster: Pick<Cluster, 'bucket'>, ...names: string[]): Promise<void> {
  for (const name of names)
    await cluster.bucket<string>(name).putMany(keys.map((key) => [key, `${name} ${key}`]))
}

/**
 * Returns the number of keys with n replicas in memory. It reads the buffers directly, because a get would
 * repair them.
 */
function keysOn(cluster: Pick<Cluster, 'bucket'>, name: string, n: number): number {
  const bucket = cluster.bucket<string>(name)
  return keys.filter((key) => bucket.getSync(key, { r: n })?.values[0] === `${name} ${key}`).length
}

test('values of a bucket whose n is raised are copied to all n nodes, and other buckets stay as they are', async () => {
  const cluster = await openCluster({ ...four, n: 1 })
  await fill(cluster, 'raised', 'other')
  await cluster.setBucket('raised', { n: 3, r: 1, w: 2 })
  await until('all are on three nodes', () => keysOn(cluster, 'raised', 3) === keys.length)
  const objects = () => cluster.status().nodes.reduce((sum, node) => sum + node.objects, 0)
  await until('every copy is counted', () => objects() === 4 * keys.length)
  expect((await cluster.verify()).equal).toBe(true)
})

test('the n of a cluster can be raised on reopening, and raised again before the copying is complete', async () => {
  const dir = temporary()
  const first = await Cluster.open({ ...quick, ...four, dir, n: 1 })
  await fill(first, 'usual')
  await first.close()
  await (await Cluster.open({ ...quick, ...four, dir, n: 2 })).close()
  const cluster = await openCluster({ ...four, dir, n: 3 })
  await until('all are on three nodes', () => keysOn(cluster, 'usual', 3) === keys.length)
  await cluster.faults.wipe(1)
  const read = await cluster.bucket('usual').getMany(keys, { r: 1 })
  expect(read.map(({ value }) => value)).toEqual(keys.map((key) => `usual ${key}`))
})
