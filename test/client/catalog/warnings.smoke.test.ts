// The warnings about a bucket's options: indexes that a declaration takes away, and siblings that the
// application did not choose or is about to lose.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, type ClusterOptions } from '../../../dist/index.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { expectRefused, small } from '../helpers.js'

const last = { conflicts: 'last-write-wins' } as const

async function open(options: ClusterOptions = {}) {
  const warnings: string[] = []
  const log = (level: string, text: string) => level === 'warn' && /bucket/.test(text) && warnings.push(text)
  const cluster = await Cluster.open({ ...small, threads: 0, timeout: 60_000, ...options, log })
  onTestFinished(() => cluster.close())
  return { cluster, warnings }
}

/** Opens a directory whose buckets have no stored mode, like those that 0.9.0 created without options. */
async function openUpgraded(options: ClusterOptions = {}) {
  const dir = temporary()
  const { cluster } = await open({ dir })
  for (const name of ['notes', 'others', 'shop']) cluster.bucket(name, { conflicts: 'siblings' })
  await cluster.close()
  for (const file of ['buckets.json', 'buckets.json.new'].map((name) => join(dir, name)))
    writeFileSync(file, readFileSync(file, 'utf8').replace(/"conflicts": ?"siblings"/g, ''))
  return open({ dir, conflicts: undefined, ...options })
}

test('each index that a declaration removes or redefines is named in a warning', async () => {
  const { cluster, warnings } = await open(last)
  const indexes = { byCity: ['city'], byDay: ['day'], toString: ['name'] }
  cluster.bucket('orders', { indexes })
  cluster.bucket('orders', { indexes: { byDay: ['total'], byCity: ['city'] } })
  await cluster.setBucket('orders', { indexes: {} })
  expect(warnings.map((text) => text.split(/\. |, because/)[0])).toEqual([
    'bucket orders changes the index byDay from ["day"] to ["total"]',
    'bucket orders loses the index toString on ["name"]',
    'bucket orders loses the index byDay on ["total"]',
    'bucket orders loses the index byCity on ["city"]',
  ])
})

test('no warning is logged if indexes are added, reordered or not passed, or their bucket is dropped', async () => {
  const { cluster, warnings } = await open(last)
  cluster.bucket('orders', { indexes: { byCity: ['city'] } })
  cluster.bucket('orders', { indexes: { byDay: ['day'], byCity: ['city'] } })
  cluster.bucket('orders', { indexes: { byCity: ['city'], byDay: ['day'] } })
  expect(await cluster.bucket('orders', { r: 1 }).count({ index: 'byDay' })).toBe(0)
  await cluster.admin.dropBucket('orders')
  cluster.bucket('orders', { indexes: { byCity: ['town'] } })
  expect(await cluster.bucket('orders').count({ index: 'byCity' })).toBe(0)
  expect(warnings).toEqual([])
})

test('a restart with an earlier declaration names the index that it removes', async () => {
  const dir = temporary()
  const first = await open({ dir, ...last })
  first.cluster.bucket('orders', { indexes: { byCity: ['city'], byDay: ['day'] } })
  await first.cluster.close()
  const { cluster, warnings } = await open({ dir, ...last })
  cluster.bucket('orders', { indexes: { byCity: ['city'] } })
  expect(warnings).toEqual([expect.stringContaining('loses the index byDay')])
})

test('a change to last-write-wins says that older siblings are dropped, and the reverse keeps values', async () => {
  const { cluster, warnings } = await open()
  await cluster.bucket('notes').put('key', 1)
  cluster.bucket('notes', last)
  cluster.bucket('notes', { conflicts: 'siblings' })
  expect(warnings).toEqual([
    expect.stringMatching(/to 'last-write-wins'; .*latest sibling.* drops the older ones$/),
    expect.stringMatching(/to 'siblings'; existing values are kept$/),
  ])
})

test('a bucket with siblings refuses indexes with the option to pass', async () => {
  const { cluster } = await open()
  const declare = () => cluster.bucket('orders', { indexes: { byCity: ['city'] } })
  const { message } = await expectRefused(declare, 'option-invalid')
  expect(message).toContain("pass conflicts: 'last-write-wins'")
  expect(message).not.toContain('merge')
})

test.each(['put', 'putMany'])(
  'the first %s that adds a sibling in an upgraded bucket logs one warning',
  async (call) => {
    const { cluster, warnings } = await openUpgraded()
    const put = (name: string, value: number) =>
      call === 'put' ? cluster.bucket(name).put('key', value) : cluster.bucket(name).putMany([['key', value]])
    await put('notes', 1)
    expect(warnings).toEqual([])
    for (const name of ['notes', 'notes', 'others', 'others']) await put(name, 2)
    expect(warnings).toEqual([expect.stringMatching(/sibling in bucket notes .*makeExact\('notes'\)/)])
    expect((await cluster.bucket('notes').get('key')).values).toEqual([1, 2, 2])
  },
)

test('writes that add no sibling, or that pass a context, log no warning', async () => {
  const { cluster, warnings } = await openUpgraded()
  const notes = cluster.bucket<number>('notes')
  const { context } = await notes.put('key', 1)
  await notes.put('key', 2, { context })
  await notes.update('key', () => 3)
  await notes.expire('key', Date.now() + 600_000)
  await notes.put('key', 4, { context })
  await notes.delete('key')
  await notes.put('key', 5)
  for (const value of [1, 2]) {
    await notes.counter('visits').add(value)
    await cluster.bucket('default').put('key', value)
  }
  expect(warnings).toEqual([])
})

test.each([
  ['conflicts for the cluster', { conflicts: 'siblings' }, {}],
  ['conflicts for the bucket', {}, { conflicts: 'siblings' }],
  ['a merge function', {}, { merge: Math.max }],
] as const)('an application that has passed %s is not warned of siblings', async (_, ofCluster, ofBucket) => {
  const { cluster, warnings } = await openUpgraded(ofCluster)
  cluster.bucket<number>('notes', ofBucket)
  for (const value of [1, 2]) await cluster.bucket('notes').put('key', value)
  expect((await cluster.bucket('notes').get('key')).values).toEqual([1, 2])
  expect(warnings).toEqual([])
})

test('a put that replaces a counter, map or set logs no warning, and a later sibling still does', async () => {
  const { cluster, warnings } = await openUpgraded()
  const shop = cluster.bucket('shop')
  await shop.counter('stock').add(3)
  await shop.map('ann').put({ city: 'Oslo' })
  await shop.set('online').add('ann')
  for (const key of ['stock', 'ann', 'online']) await shop.put(key, 0)
  expect(warnings).toEqual([])
  await shop.put('stock', 1)
  expect(warnings).toEqual([expect.stringContaining('added a sibling in bucket shop')])
})
