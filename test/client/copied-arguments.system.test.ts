// Arguments are copied at the call: the caller may change arrays, bytes and options as soon as a method has
// returned. Results belong to the caller.

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Bucket, Cluster } from '../../dist/index.js'
import { conflicts, toAllReplicas } from '../support/conflict-modes.js'
import { errorOf, small } from './helpers.js'

let cluster: Cluster
let bucket: Bucket<unknown>

/** More keys than are processed at once, so that most are used after the call has returned. */
const count = 2500
const names = Array.from({ length: count }, (_, i) => `key ${i}`)
const waits = { timeout: 60_000 }

beforeAll(async () => {
  cluster = await Cluster.open({ ...small, conflicts, memory: 128 * 1024 * 1024 })
  bucket = cluster.bucket('taken', { conflicts })
  await bucket.putMany(
    names.map((name, i) => [name, i] as const),
    waits,
  )
})
afterAll(() => cluster.close())

describe('arguments are copied at the call', () => {
  test('the keys of getMany, as strings and as bytes', async () => {
    const texts = [...names]
    const bytes = names.map((name) => Buffer.from(name))
    const asked = [bucket.getMany(texts, waits), bucket.getMany(bytes, waits)]
    texts.length = 0
    for (const each of bytes) each.fill(0)
    for (const results of await Promise.all(asked)) {
      expect(results.map(({ value }) => value)).toEqual(names.map((_, i) => i))
    }
  })

  test('the entries, keys and values of putMany', async () => {
    const own = cluster.bucket<Uint8Array>('taken.bytes', { conflicts })
    const entries = names.map((name) => [Buffer.from(name), Buffer.from(name)] as [Buffer, Buffer])
    const asked = own.putMany(entries, waits)
    for (const [key, value] of entries.splice(0)) {
      key.fill(0)
      value.fill(0)
    }
    await asked
    const results = await own.getMany(names, waits)
    expect(results.map(({ value }) => String(value))).toEqual(names)
  })

  test('the key and options of a delete that reads first', async () => {
    const carts = cluster.bucket('taken.siblings', { conflicts: 'siblings' })
    await carts.putMany([
      ['ann', 1],
      ['bob', 2],
    ])
    const key = Buffer.from('ann')
    const options = { ...toAllReplicas, timeout: 60_000 }
    const asked = carts.delete(key, options)
    key.write('bob')
    options.w = 99
    expect((await asked).w).toBeGreaterThanOrEqual(toAllReplicas.w ?? 2)
    expect((await carts.getMany(['ann', 'bob'])).map(({ values }) => values)).toEqual([[], [2]])
  })

  test.each(['scan', 'entries', 'keys', 'count'] as const)('the options of %s', async (method) => {
    const options = { ...waits, ...(method !== 'count' && { limit: 512 }) }
    const began = bucket[method](options)
    Object.assign(options, { timeout: -1, limit: -1, signal: AbortSignal.abort() })
    if (method === 'entries' || method === 'keys') {
      let seen = 0
      for await (const _ of began as AsyncIterable<unknown>) seen++
      expect(seen).toBe(count)
    } else await began
  })
})

test('a listing with invalid options throws when its first entry is requested', async () => {
  for (const listing of [
    bucket.entries({ limit: 0 }),
    bucket.keys(5 as never),
    bucket.entries(null as never),
  ]) {
    const error = await errorOf(() => listing[Symbol.asyncIterator]().next())
    expect(error).toMatchObject({ code: 'option-invalid', outcome: 'refused' })
  }
})

test('a batch with a missing entry is refused', async () => {
  const entries = [['a', 1]] as [string, number][]
  entries[2] = ['c', 3]
  const error = await errorOf(() => bucket.putMany(entries))
  expect(error).toMatchObject({ code: 'option-invalid', outcome: 'refused' })
  expect((await bucket.get('a')).values).toEqual([])
})

test('modifying a report or the properties does not affect the cluster', async () => {
  const { preferences } = cluster.admin.ring()
  for (const list of preferences) (list as number[]).length = 0
  expect(cluster.admin.ring().preferences[0]).toHaveLength(3)
  expect(() => Object.assign(bucket.properties, { w: 99 })).toThrow(TypeError)
  await bucket.put('still', 1)
})
