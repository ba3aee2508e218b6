// The adapters for Keyv, BentoCache and unstorage take odd keys, large values and batches, refuse unreadable
// lifetimes and a second namespace, and list what they have stored.

import { Keyv } from 'keyv'
import { createStorage } from 'unstorage'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { boundedKey } from '../../dist/adapters/checked-bucket.js'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import { clock } from '../../dist/client/testing/testing.js'
import { expectRefused, openShared } from '../client/helpers.js'
import { all } from '../runtime/threads/cluster-helpers.js'
import { adapters, libraries } from './cache-stores.js'

const cluster = await openShared({ threads: 0, timeout: 60_000 })
const tooLarge = 'x'.repeat(1_100_000)
let count = 0
const sources = {
  cache: () => cluster.cache(`cache-${++count}`),
  bucket: () => cluster.bucket(`bucket-${++count}`, { conflicts: 'last-write-wins', durability: 'memory' }),
}

beforeEach(() => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  return () => warning.mockRestore()
})

/** Makes the calls with which Keyv 6 starts to use a store. */
function attachKeyv6(store, namespace?: string) {
  void store.capabilities
  store.on('error', () => {})
  if (namespace !== undefined) store.namespace = namespace
  return store
}

describe.each(['cache', 'bucket'] as const)('on a %s', (kind) => {
  const newSource = sources[kind]
  const long = `a:${'ä'.repeat(40_000)}`
  const odd = [
    '',
    'a:\ud800',
    'a:\ud801',
    'a:\ufffd',
    `${long}1`,
    `${long}:2`,
    `a:\uffff${'0'.repeat(64)}`,
    '\ud800:b',
    '\0',
  ]

  test('odd keys stay distinct, and are listed, cleared and deleted like others', async () => {
    const source = newSource()
    const driver = unstorageDriver(source)
    for (const [at, key] of odd.entries()) await driver.setItem(key, `${at}`)
    const items = await driver.getItems(odd.map((key) => ({ key })))
    expect(items.map(({ value }) => value)).toEqual(odd.map((_, at) => `${at}`))
    expect(new Set(await driver.getKeys(undefined))).toEqual(new Set(odd))
    for (const base of [`${long}:`, '\ud800:']) {
      expect(await driver.getKeys(base)).toHaveLength(1)
      await driver.clear(base)
    }
    expect(await driver.getKeys('a:')).toHaveLength(5)
    await driver.clear('a:')
    await driver.removeItem('')
    expect(await driver.getKeys(undefined)).toEqual(['\0'])

    const store = adapters.keyv(source, 'other')
    await store.setMany(odd.map((key) => ({ key, value: 1 })))
    expect(new Map(await all(store.iterator()))).toEqual(new Map(odd.map((key) => [key, 1])))
  })

  test('a listing has the unawaited writes, and no deleted, cleared, expired or foreign entries', async () => {
    const source = newSource()
    const [store, other] = [adapters.keyv(source, 'a'), adapters.keyv(source, 'b')]
    await store.set('cleared', 1)
    await store.clear()
    await Promise.all([store.set('deleted', 1), store.set('expired', 1, 60_000), other.set('foreign', 1)])
    clock.advance(60_001)
    const keys = Array.from({ length: 600 }, (_, at) => `key ${at}`)
    const changes = [store.delete('deleted'), ...keys.map((key) => store.set(key, key))]
    expect(new Map(await all(store.iterator()))).toEqual(new Map(keys.map((key) => [key, key])))
    await Promise.all(changes)
  })

  test.each(libraries)('%s refuses a lifetime that is not a number', async (library) => {
    const source = newSource()
    const store = adapters[library](source)
    const set = (ttl) =>
      library === 'unstorage'
        ? unstorageDriver(source).setItem('key', 'new', { ttl })
        : store.set('key', 'new', ttl)
    for (const ttl of [{ ttl: 1 }, '1s', '', Number.NaN, true, [5]]) {
      await expectRefused(() => set(ttl), 'option-invalid')
      expect(await store.get('key')).toBeUndefined()
    }
    for (const ttl of ['60000', null]) await set(ttl)
    expect(await store.get('key')).toBe('new')
  })

  test("Keyv's batches report each key", async () => {
    const store = keyvStore(newSource())
    await store.set('large', 'old')
    const entries = [
      { key: 'small', value: 'new' },
      { key: 'large', value: tooLarge },
      { key: 'soon', value: 'new', ttl: '1s' as never },
    ]
    expect(await store.setMany(entries)).toEqual([true, false, false])
    expect(await store.getMany(['small', 'large', 'soon'])).toEqual(['new', undefined, undefined])
    await expectRefused(() => store.setMany(entries.slice(2)), 'option-invalid')
    expect(await store.deleteMany(['large'])).toBe(false)
    expect(await attachKeyv6(store).deleteMany(['small', 'large'])).toEqual([true, false])
  })

  test('unstorage stores binary data of any type as its bytes', async () => {
    const storage = createStorage({ driver: unstorageDriver(newSource()) })
    const { buffer } = Uint8Array.of(0, 1, 2)
    for (const raw of [buffer.slice(1), new DataView(buffer, 1), new Int8Array(buffer, 1)]) {
      await storage.setItemRaw('body', raw)
      expect([...(await storage.getItemRaw('body'))]).toEqual([1, 2])
    }
    await expectRefused(() => storage.setItemRaw('body', new Map()), 'value-invalid')
  })

  test('a second Keyv instance cannot give a store another namespace', async () => {
    const store = keyvStore(newSource())
    const users = new Keyv({ store, namespace: 'first' })
    users.namespace = 'users'
    await users.set('17', 'ann')
    expect(await new Keyv({ store, namespace: 'users' }).get('17')).toBe('ann')
    await expectRefused(() => new Keyv({ store, namespace: 'orders' }), 'option-invalid')
    expect(await users.get('17')).toBe('ann')
  })
})

test.each([
  ['users', 'orders'],
  ['users', undefined],
  [undefined, 'orders'],
])('a store on a cache with the namespace %s refuses a second Keyv 6 with %s', async (first, second) => {
  const store = attachKeyv6(keyvStore(sources.cache()), first)
  await expectRefused(() => attachKeyv6(store, second), 'option-invalid')
  expect(store.namespace).toBe(first)
})

test('the other adapters turn odd keys into distinct keys that a bucket accepts', async () => {
  const keys = ['', '\ud800', '\ud801', '\ufffd'].map(boundedKey)
  expect(new Set(keys).size).toBe(4)
  expect(await sources.bucket().getMany(keys)).toHaveLength(4)
})

test('without a directory, a value that is too large for a default bucket removes the old one', async () => {
  const bucket = cluster.bucket('exact', { exact: true })
  const [store, storage] = [keyvStore(bucket), unstorageDriver(bucket)]
  await Promise.all([store.set('cached', 'old'), storage.setItem('stored', 'old')])
  expect(await store.set('cached', tooLarge)).toBe(false)
  await expectRefused(() => storage.setItem('stored', tooLarge), 'value-too-large')
  expect(await store.getMany(['cached', 'stored'])).toEqual([undefined, 'old'])
})
