// Values that are read often come from masters. Callers cannot tell, and the memory stays bounded.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { openSmall } from '../helpers.js'
import { describeExactly, spoil } from './helpers.js'

const documentOf = (version: number, rows = 100) => ({
  rows: Array.from({ length: rows }, (_, id) => ({ id, tags: ['a tag of some length'] })),
  at: new Date(5),
  bytes: Buffer.from('bytes'),
  version,
})

test.each(['client', 'server'] as const)(
  'with routing %s, every read returns a current value of its own',
  async (routing) => {
    const cluster = await openSmall({ routing })
    const cache = cluster.cache('documents')
    const buckets = [
      cluster.bucket('latest', { conflicts: 'last-write-wins' }),
      cluster.bucket('expiring', { conflicts: 'last-write-wins', ttl: 600_000 }),
      cluster.bucket('siblings', { conflicts: 'siblings' }),
      cluster.bucket('exact', { exact: true }),
    ]
    const reads = [
      () => cache.get('k'),
      () => cache.get(Buffer.from('k')),
      () => cache.getOrSet('k', () => 'loaded'),
      async () => (await cache.getOrSetMany(['k'], () => ['loaded']))[0],
      ...buckets.map((bucket) => async () => (await bucket.get('k')).value),
      ...buckets.map((bucket) => async () => (await bucket.getMany(['k']))[0]?.value),
    ]
    for (const value of [
      documentOf(1),
      documentOf(2),
      documentOf(3, 20),
      '€'.repeat(2_000),
      documentOf(4, 1),
    ]) {
      await cache.set('k', value)
      for (const bucket of buckets) await bucket.update('k', () => value)
      for (const read of reads) {
        for (let i = 0; i < 4; i++) {
          const own = await read()
          expect(describeExactly(own)).toBe(describeExactly(value))
          spoil(own)
        }
      }
    }
  },
)

test('one cache serves frozen objects and modifiable copies side by side', async () => {
  const cluster = await openSmall()
  const own = cluster.cache<object>('users')
  const shared = cluster.cache<object>('users', { values: 'shared' })
  await own.set('ann', { roles: ['admin'] })
  await expect.poll(() => own.peek('ann') && own.stats().decodedBytes).toBeGreaterThan(0)
  for (let i = 0; i < 4; i++)
    expect([await own.get('ann'), await shared.get('ann')].map(Object.isFrozen)).toEqual([false, true])
})

test('the context and the bytes of a large value stay valid after later reads', async () => {
  const cluster = await openSmall()
  const bucket = cluster.bucket('siblings', { conflicts: 'siblings' })
  const values = { a: documentOf(1), b: Buffer.alloc(3_000, 1), c: Buffer.alloc(3_000, 2) }
  await bucket.putMany(Object.entries(values), { w: 3 })
  await expect.poll(() => bucket.getSync('a')).toBeDefined()
  const results = await bucket.getMany(Object.keys(values))
  expect(results.map(({ value }) => value)).toEqual(Object.values(values))
  await bucket.put('a', 'next', { context: results[0]?.context })
  expect((await bucket.get('a')).values).toEqual(['next'])
})

test('concurrent sets store their values as they were at the call', async () => {
  const cache = (await openSmall()).cache('documents')
  const create = () => [documentOf(1), documentOf(2), Buffer.alloc(3_000, 1)]
  const values = create()
  const sets = values.map((value, at) => cache.set(`${at}`, value))
  spoil(values)
  await Promise.all(sets)
  expect(await Promise.all(['0', '1', '2'].map((key) => cache.get(key)))).toEqual(create())
})

test.each([
  ['with', []],
  ['without', ['--disallow-code-generation-from-strings']],
])('%s generated code, the heap is bounded and a string does not retain its document', async (_, flags) => {
  const bytesMax = 3 * 1024 * 1024
  const child = fileURLToPath(new URL('heap-child.mjs', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--expose-gc',
    ...flags,
    child,
    `${bytesMax}`,
    '8000',
  ])
  const { growth, bytesPerString } = JSON.parse(stdout)
  for (const [workload, bytes] of Object.entries(growth)) expect(bytes, workload).toBeLessThan(2 * bytesMax)
  // Each document has 30 KB.
  expect(bytesPerString).toBeLessThan(2_000)
})
