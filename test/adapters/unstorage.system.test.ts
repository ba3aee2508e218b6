// Tests ringspun/unstorage behind an unstorage instance. unstorage does not export its test suite for
// drivers, so these tests cover the same contract.

import { createStorage } from 'unstorage'
import { afterAll, expect, test } from 'vitest'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import { clock } from '../../dist/client/testing/testing.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
let storages = 0

const kinds = ['bucket', 'cache'] as const

function open(kind: (typeof kinds)[number] = 'bucket') {
  const name = `storage-${++storages}`
  const bucket = cluster.bucket(name)
  const driver = unstorageDriver(kind === 'bucket' ? bucket : cluster.cache(name))
  return { bucket, driver, storage: createStorage({ driver }) }
}

test.each(kinds)('items of every type round-trip in a %s', async (kind) => {
  const { storage, bucket } = open(kind)
  expect(await storage.getItem('user:ann')).toBe(null)
  await storage.setItem('user:ann', { city: 'Oslo' })
  await storage.setItem('count', 0)
  await storage.setItems([{ key: 'user:bob', value: 'Rome' }])
  expect(await storage.getItem('user:ann')).toEqual({ city: 'Oslo' })
  expect(await storage.getItem('count')).toBe(0)
  const found = await storage.getItems(['user:bob', 'user:eve'])
  expect(found).toEqual([
    { key: 'user:bob', value: 'Rome' },
    { key: 'user:eve', value: null },
  ])
  expect(await storage.hasItem('user:bob')).toBe(true)
  // Other programs see the string that unstorage serialized.
  if (kind === 'bucket') expect((await bucket.get('user:ann')).value).toBe('{"city":"Oslo"}')
  const bytes = new Uint8Array([0, 200, 255])
  await storage.setItemRaw('image', bytes)
  expect(new Uint8Array((await storage.getItemRaw('image')) as Uint8Array)).toEqual(bytes)
})

test('listing or clearing a base affects only the keys under it', async () => {
  const { storage, bucket } = open()
  for (const key of ['a:1', 'a:b:2', 'ab:3', 'c']) await storage.setItem(key, 'x')
  expect((await storage.getKeys('a')).sort()).toEqual(['a:1', 'a:b:2'])
  expect((await storage.getKeys()).sort()).toEqual(['a:1', 'a:b:2', 'ab:3', 'c'])
  await storage.removeItem('a:1')
  // unstorage itself clears only whole mounts.
  await unstorageDriver(bucket).clear('a:')
  expect((await storage.getKeys()).sort()).toEqual(['ab:3', 'c'])
  await storage.clear()
  expect(await storage.getKeys()).toEqual([])
})

test.each(kinds)('clearing a base in a %s removes only the keys under it', async (kind) => {
  const { storage, driver } = open(kind)
  const keys = ['a:1', 'a:b:2', 'ab:3', 'c']
  const present = () => Promise.all(keys.map((key) => storage.hasItem(key)))
  for (const key of keys) await storage.setItem(key, 'x')
  await driver.clear('a:b:')
  expect(await present()).toEqual([true, false, true, true])
  await driver.clear('a:')
  expect(await present()).toEqual([false, false, true, true])
  await storage.clear()
  expect(await present()).toEqual([false, false, false, false])
})

test.each(kinds)('a ttl in a %s is in seconds', async (kind) => {
  const { storage } = open(kind)
  await storage.setItem('key', 'x', { ttl: 3_600 })
  // Real time passes too, so leave a minute for it.
  clock.advance(3_540_000)
  expect(await storage.hasItem('key')).toBe(true)
  clock.advance(60_000)
  expect(await storage.getItem('key')).toBe(null)
})
