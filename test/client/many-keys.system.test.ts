// Tests requests on many keys at once: prefixes, string keys, has, deleteMany, per-entry expiry, and a
// bucket's default expiry.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { all, temporary } from '../runtime/threads/cluster-helpers.js'
import { conflicts } from '../support/conflict-modes.js'
import { expectRefused, small } from './helpers.js'

let cluster: Cluster
let onDisk: Cluster
const dir = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
beforeAll(async () => {
  cluster = await Cluster.open({ ...small, conflicts })
  onDisk = await Cluster.open({ ...small, conflicts, dir })
})
afterAll(async () => {
  await Promise.all([cluster.close(), onDisk.close()])
  rmSync(dir, { recursive: true })
})

const stored = [
  'a',
  'ab',
  'ab\0',
  'abc',
  'ab\xff',
  'ab\xff\xff',
  'ab\xff\xffz',
  'aa\xff\xff\xff\xff\xff\xff\xff\xffz',
  'b',
]
const prefixes = ['a', 'ab', 'ab\0', 'ab\xff', 'ab\xff\xff', 'abd', 'b', '']

const durabilities = ['disk', conflicts === undefined ? 'os' : 'memory'] as const

describe.each(durabilities)('keys with a prefix, durability %s', (durability) => {
  const bytes = (text: string) => Buffer.from(text, 'latin1')
  const name = (prefix: string) => `${durability}${prefixes.indexOf(prefix)}`

  beforeAll(async () => {
    for (const prefix of prefixes) {
      const bucket = onDisk.bucket<string>(name(prefix), { durability })
      await bucket.putMany(stored.map((key) => [bytes(key), key]))
    }
    // Flushed rows are read from the store, and the others from memory.
    await onDisk.admin.flush()
  })

  test.each(prefixes)('are listed, counted and cleared for the prefix %j', async (prefix) => {
    const bucket = onDisk.bucket<string>(name(prefix))
    await bucket.put(bytes('ab1'), 'ab1')
    const expected = [...stored, 'ab1'].filter((key) => key.startsWith(prefix)).sort()

    const options = { prefix: bytes(prefix) }
    const found = (await all(bucket.keys(options))).map((key) => Buffer.from(key).toString('latin1'))
    expect(found.sort()).toEqual(expected)
    const entries = await all(bucket.entries({ ...options, limit: 1 }))
    expect(entries.flatMap(({ values }) => values).sort()).toEqual(expected)
    expect(await bucket.count(options)).toBe(expected.length)
    expect(await bucket.clear(options)).toBe(expected.length)
    expect(await bucket.count()).toBe(stored.length + 1 - expected.length)
  })
})

test('keys are returned as bytes by default, and as strings on request', async () => {
  const bucket = cluster.bucket<number>('texts')
  await bucket.put('grün', 1)
  const options = { keyType: 'text' } as const
  expect(await all(bucket.keys(options))).toEqual(['grün'])
  expect(await all(bucket.entries(options))).toEqual([{ key: 'grün', values: [1], value: 1 }])
  expect((await bucket.scan(options)).entries).toEqual([{ key: 'grün', values: [1], value: 1 }])
  expect(await all(bucket.keys())).toEqual([Buffer.from('grün')])
  await expectRefused(() => bucket.scan({ keyType: 'utf8' as 'text' }), 'option-invalid')
  await expectRefused(() => bucket.count({ prefix: 5 as never }), 'key-invalid')
})

test('a listed entry has the same value as a get', async () => {
  const bucket = cluster.bucket<{ price: number }>('priced', { conflicts: 'siblings' })
  await bucket.put('lamp', { price: 9 })
  for await (const { key, value } of bucket.entries({ keyType: 'text' }))
    expect([key, value]).toEqual(['lamp', { price: 9 }])
  expect((await bucket.scan({ values: false })).entries[0]?.value).toBeUndefined()
  await bucket.put('lamp', { price: 8 })
  const [entry] = (await bucket.scan()).entries
  expect(entry?.values).toHaveLength(2)
  await expectRefused(() => entry?.value, 'too-many-siblings')
})

test('has returns true only for a live value', async () => {
  const bucket = cluster.bucket('some')
  await bucket.put('k', null)
  expect([await bucket.has('k'), await bucket.has('never')]).toEqual([true, false])
  await bucket.delete('k')
  expect(await bucket.has('k')).toBe(false)
})

test('deleteMany deletes all its keys, or none if one key is invalid', async () => {
  const bucket = cluster.bucket<number>('several')
  await bucket.putMany(Array.from({ length: 20 }, (_, i) => [`k${i}`, i]))
  await expectRefused(() => bucket.deleteMany(['k1', '']), 'key-empty')
  await expectRefused(() => bucket.deleteMany(['k1'], { context: 'x' } as object), 'option-unknown')
  expect(await bucket.count()).toBe(20)
  const deleted = await bucket.deleteMany(['k1', 'k2', 'never'], { returnPrevious: true })
  expect(deleted.map(({ existed, previous }) => [existed, ...previous])).toEqual([
    [true, 1],
    [true, 2],
    [false],
  ])
  expect(await bucket.count()).toBe(18)
})

test('each entry of putMany can have its own expiry', async () => {
  const bucket = cluster.bucket<number>('entries')
  const at = Date.now() + 3_600_000
  await bucket.putMany(
    [
      ['own', 1, { expiresAt: at }],
      ['shared', 2],
      ['kept', 3, {}],
    ],
    { ttl: 60_000 },
  )
  const results = await bucket.getMany(['own', 'shared', 'kept'])
  expect(results[0]?.expiresAt).toBe(at)
  expect(results[1]?.expiresAt).toBeLessThan(at)
  expect(results[1]?.expiresAt).toBeGreaterThan(0)
  expect(results[2]?.expiresAt).toBe(0)
  await expectRefused(() => bucket.putMany([['k', 1, { ttl: -1 }]]), 'expiry-invalid')
  await expectRefused(() => bucket.putMany([['k', 1, { context: 'x' } as object]]), 'option-unknown')
})

test("a bucket's default expiry applies to puts, and survives a restart", async () => {
  const dir = temporary()
  const first = await Cluster.open({ ...small, conflicts, dir })
  const bucket = first.bucket<number>('sessions', { ttl: 60_000 })
  const expiryOf = async (key: string) =>
    Math.round(((await bucket.get(key)).expiresAt - Date.now()) / 60_000)
  await bucket.put('default', 1)
  await bucket.put('own', 1, { ttl: 120_000 })
  await bucket.putMany([['many', 1]])
  await bucket.put('stays', 1, { ttl: Number.POSITIVE_INFINITY })
  const plain = first.bucket('plain')
  await plain.put('stays', 1, { ttl: Number.POSITIVE_INFINITY })
  expect((await plain.get('stays')).expiresAt).toBe(0)
  expect([await expiryOf('default'), await expiryOf('own'), await expiryOf('many')]).toEqual([1, 2, 1])
  expect((await bucket.get('stays')).expiresAt).toBe(0)
  await bucket.put('default', 2, { keepExpiry: true })
  expect(await expiryOf('default')).toBe(1)
  await first.close()

  const second = await Cluster.open({ ...small, dir })
  const again = second.bucket('sessions')
  expect(again.properties.ttl).toBe(60_000)
  await again.put('later', 1)
  expect((await again.get('later')).expiresAt).toBeGreaterThan(Date.now())
  await expectRefused(() => second.setBucket('sessions', { ttl: -1 }), 'option-invalid')
  await second.close()
})

test('putMany takes a Map, and a generator that reuses its key and value', async () => {
  const bucket = cluster.bucket<{ at: number }>('iterables')
  expect(await bucket.putMany(new Map([['a', { at: -1 }]]))).toHaveLength(1)
  expect((await bucket.get('a')).value).toEqual({ at: -1 })
  const keys = Array.from({ length: 1_100 }, (_, at) => String(at).padStart(4, '0'))
  function* reusing() {
    const entry = [Buffer.alloc(4), { at: 0 }] as [Buffer, { at: number }]
    for (const [at, key] of keys.entries()) {
      entry[0].write(key)
      entry[1].at = at
      yield entry
    }
  }
  await bucket.putMany(reusing(), { timeout: 60_000 })
  expect((await bucket.getMany(keys)).map(({ value }) => value?.at)).toEqual(keys.map(Number))
})

test('putMany writes nothing from an iterable that throws or never ends', async () => {
  const bucket = cluster.bucket('bad-iterables')
  function* failing() {
    yield ['k', 1] as const
    throw new Error('the cursor was closed')
  }
  function* endless() {
    for (;;) yield ['k', 1] as const
  }
  await expect(bucket.putMany(failing())).rejects.toThrow('the cursor was closed')
  await expectRefused(() => bucket.putMany(endless()), 'batch-too-large')
  expect(await bucket.has('k')).toBe(false)
})
