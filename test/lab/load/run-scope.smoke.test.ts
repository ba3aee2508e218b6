// A workload's view of a cluster reaches nothing that belongs to an application.

import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { dropScope, newScope, viewOf } from '../../../dist/lab/load/targets/run-scope.js'

async function open(more = {}) {
  const cluster = await Cluster.open({ threads: 0, partitions: 4, log: () => {} })
  onTestFinished(() => cluster.close())
  const scope = { ...newScope('load:1:'), ...more }
  return { cluster, scope, ...viewOf(cluster, scope) }
}

test('buckets and transaction IDs of the same name are separate, and only those of the run are dropped', async () => {
  const { cluster, scope, view } = await open()
  const write = (each, value) => each.update([[each.bucket('accounts'), 'a']], () => [value], { id: 'once' })
  await write(cluster, 1)
  expect(await write(view, 2)).toMatchObject({ replayed: false })
  expect((await view.bucket(view.bucket('accounts').name).get('a')).value).toBe(2)
  await view.setBucket('accounts', { ttl: 60_000 })
  expect(view.buckets()).toMatchObject([{ name: 'accounts', properties: { ttl: 60_000 } }])
  await dropScope(cluster, scope, true)
  expect([view.buckets(), await view.admin.dropBucket('accounts')]).toEqual([[], false])
  const accounts = cluster.bucket('accounts')
  expect([(await accounts.get('a')).value, accounts.properties.ttl]).toEqual([1, 0])
})

test('caches, locks and channels of the same name are separate', async () => {
  const { cluster, view, clearCaches } = await open()
  await cluster.cache('pages').set('a', 1)
  await view.cache('pages').set('a', 2)
  await clearCaches()
  expect([await cluster.cache('pages').get('a'), await view.cache('pages').get('a')]).toEqual([1, undefined])
  expect(await cluster.lock('job', () => view.lock('job', () => 'both'))).toBe('both')
  const messages = await view.subscribe('news')
  expect([await cluster.publish('news', 'a'), await view.publish('news', 'b')]).toEqual([0, 1])
  for await (const { channel, message } of messages) {
    expect([channel, String(message)]).toEqual(['news', 'b'])
    break
  }
})

test("a new bucket gets the run's defaults, unless it names its own", async () => {
  const { view } = await open({ defaults: { w: 3, conflicts: 'siblings' } })
  expect(view.bucket('a').properties).toMatchObject({ w: 3, conflicts: 'siblings' })
  view.bucket('b', { w: 2, exact: true })
  expect(view.bucket('b').properties).toMatchObject({ w: 2, exact: true })
})

const transact = (cluster, bucket) => cluster.update([[bucket, 'a']], () => [1])
const strong = { exact: true, w: 3 }

test("no bucket of a run raises the quorums of the application's transactions", async () => {
  const { cluster, view } = await open({ defaults: {} })
  const refusal = "raise the w of the application's transactions from 2 to 3"
  const bucket = view.bucket('strong', strong)
  await bucket.put('a', 0)
  await expect(transact(view, bucket)).rejects.toThrow(refusal)
  await transact(view, view.bucket('usual'))
  await expect(async () => view.setBucket('usual', { w: 3 })).rejects.toThrow(refusal)
  expect((await view.bucket('strong', strong).get('a')).value).toBe(0)
  expect(cluster.inspectBucket('@commits').w).toBe(2)
})

test("a run may use strong quorums in its own directory, or if the application's transactions do", async () => {
  const own = await open()
  await transact(own.view, own.view.bucket('strong', strong))
  const { cluster, view } = await open({ defaults: {} })
  await transact(cluster, cluster.bucket('strong', strong))
  expect(await transact(view, view.bucket('strong', strong))).toMatchObject({ written: true })
})
