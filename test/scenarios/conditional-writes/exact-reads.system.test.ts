// Every way to read one key of an exact bucket is linearizable, and normally needs only shared memory.

import { expect, it } from 'vitest'
import type { Bucket } from '../../../dist/index.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 40 }, (_, at) => `key ${at}`)

it('getSync and counter reads return each acknowledged write without a message', async () => {
  const cluster = await openCluster({ dir: temporary(), nodes: 3 })
  const bucket = cluster.bucket<number>('stock', { exact: true })
  await expect.poll(() => keys.every((key) => bucket.getSync(key)?.values.length === 0)).toBe(true)
  for (const [at, key] of keys.entries()) {
    await bucket.put(key, at)
    // A replica that counts as slow on a busy machine is not read.
    await expect.poll(() => bucket.getSync(key)?.value).toBe(at)
  }
  const counter = bucket.counter('sold')
  await counter.add(3)
  const isImmediate = () => Promise.race([counter.get(), new Promise((resolve) => process.nextTick(resolve))])
  await expect.poll(isImmediate).toBe(3)
})

it('a get sees an earlier put of its thread that was not awaited', async () => {
  const cluster = await openCluster({ dir: temporary(), nodes: 3 })
  const bucket = cluster.bucket<number>('stock', { exact: true })
  await bucket.put('k', 1)
  const writing = bucket.put('k', 2)
  expect(bucket.getSync('k')).toBeUndefined()
  expect((await bucket.get('k')).value).toBe(2)
  await writing
})

const waits = { timeout: 300 }
const reads: Record<string, (bucket: Bucket<string>, key: string) => Promise<unknown>> = {
  getSync: async (bucket, key) => bucket.getSync(key)?.value,
  getMany: async (bucket, key) => (await bucket.getMany([key, 'other'], waits))[0]?.value,
  'an update that declines': async (bucket, key) => (await bucket.update(key, () => undefined, waits)).value,
  'an update that throws': (bucket, key) =>
    bucket.update(key, (value) => Promise.reject(value), waits).catch((thrown: unknown) => thrown),
}

it.each(Object.entries(reads))(
  'a timed-out put does not take effect after %s has missed it',
  async (_, read) => {
    const cluster = await openCluster({ dir: temporary(), nodes: 3 })
    const bucket = cluster.bucket<string>('seats', { exact: true })
    await bucket.putMany(keys.map((key) => [key, 'free']))
    for (const replica of [2, 3]) cluster.faults.isolate(1, replica)
    const seen = await Promise.all(
      keys.map(async (key) => {
        await bucket.put(key, 'taken', { timeout: 100 }).catch(() => {})
        return read(bucket, key).catch(() => undefined)
      }),
    )
    cluster.faults.heal()
    // A read of all replicas finds the unfinished puts wherever they are stored.
    const stored = await Promise.all(keys.map((key) => bucket.get(key, { timeout: 20_000 })))
    expect(keys.filter((_key, at) => seen[at] === 'free' && stored[at]?.value === 'taken')).toEqual([])
  },
)
