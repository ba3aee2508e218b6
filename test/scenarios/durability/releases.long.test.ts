// The data directories of all releases open with all their data, and get the indexes and the expiry index
// that those releases did not store. test/fixtures/make-release.mjs describes the contents.

import { expect, test } from 'vitest'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { readPacked, unpack } from '../../fixtures/packed-directory.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const releases = ['21d2bd0', '0309af6', 'd5535fc']
const orders = Array.from({ length: 100 }, (_, id) => ({ id, customer: id === 23 ? 4 : id % 10 })).filter(
  ({ id }) => id !== 3 && id !== 13,
)

async function open(dir: string): Promise<LocalCluster> {
  const cluster = await openCluster({ dir, partitions: undefined, reapAfterMs: 2_000 })
  await until('all nodes are complete', () => cluster.status().nodes.every(({ complete }) => complete))
  return cluster
}

async function expectOrders(cluster: LocalCluster, release: string): Promise<void> {
  // The last release has declared the index itself.
  const declared = release === 'd5535fc' ? undefined : { indexes: { byCustomer: ['customer'] } }
  const bucket = cluster.bucket<(typeof orders)[number]>('orders', declared)
  expect(await bucket.count()).toBe(orders.length)
  for (const order of orders) expect((await bucket.get(`order-${order.id}`)).value).toEqual(order)
  for (const customer of [3, 4]) {
    // The first range waits until the index is built.
    const wanted = { index: 'byCustomer', equals: [customer], limit: 100, timeout: 30_000 }
    const { entries } = await bucket.range(wanted)
    const ids = entries.map(({ value }) => value.id).sort((a, b) => a - b)
    expect(ids).toEqual(orders.filter((order) => order.customer === customer).map(({ id }) => id))
  }
}

async function expectWhole(cluster: LocalCluster, release: string): Promise<void> {
  const valuesOf = async (bucket: string, key: string) => (await cluster.bucket(bucket).get(key)).values
  await expectOrders(cluster, release)
  expect(await valuesOf('sessions', 'open')).toEqual(['until 2099'])
  expect(await valuesOf('sessions', 'expired')).toEqual([])
  expect(await valuesOf('files', 'large')).toEqual([Buffer.alloc(100_000, 'large')])
  expect([...(await valuesOf('carts', 'pair'))].sort()).toEqual(['left', 'right'])
  if (release === '21d2bd0') return
  expect(await valuesOf('drafts', 'cleared')).toEqual([])
  expect(await valuesOf('drafts', 'kept')).toEqual([2])
  expect(await valuesOf('types', 'visits')).toEqual([5])
  expect(await valuesOf('types', 'ann')).toEqual([{ city: 'Oslo' }])
  expect(await valuesOf('types', 'online')).toEqual([['ann', 'bob']])
  expect(cluster.bucket('stock').properties).toMatchObject({ exact: true })
  expect(await valuesOf('stock', 'chairs')).toEqual([4])
}

test.each(releases)(
  'a directory of release %s opens with all its data, and its dead keys are reaped',
  async (release) => {
    const dir = temporary()
    unpack(readPacked(`release-${release}.json.gz`), dir)
    const cluster = await open(dir)
    await expectWhole(cluster, release)
    const reaped = () => cluster.status().nodes.reduce((sum, node) => sum + node.reaped, 0)
    await until('two tombstones and an expired key are reaped', () => reaped() >= 3)
    await cluster.close()

    const again = await open(dir)
    await expectWhole(again, release)
    expect(await again.verify({ deep: true })).toMatchObject({ equal: true, missing: 0, damaged: 0 })
  },
)
