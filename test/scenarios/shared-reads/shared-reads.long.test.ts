// Shared-memory reads on real threads (docs/internals/shared-reads.md). They see acknowledged writes
// immediately, including through `getSync`, while writers race, buffers evict and nodes die. They do not
// block the event loop.

import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { RingspunError } from '../../../dist/index.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { some } from '../../support/runs.js'

test('getSync returns a key that is in memory, and an empty result for a deleted or expired key', async () => {
  const cluster = await openCluster()
  const bucket = cluster.bucket<string>('default')
  await bucket.put('k', 'one', { w: 3 })
  await until(
    'the vnodes can be read',
    () => bucket.getSync('k') !== undefined || void bucket.get('k') === null,
  )
  const found = bucket.getSync('k')
  expect([found?.value, found?.values, found?.expiresAt]).toEqual(['one', ['one'], 0])
  // The context from `getSync` is valid for a put.
  await bucket.put('k', 'two', { context: found?.context as string, w: 3 })
  expect(bucket.getSync('k')?.value).toBe('two')
  expect(bucket.getSync('k', { r: 1 })?.value).toBe('two')
  await bucket.delete('k', { w: 3 })
  expect(bucket.getSync('k')).toMatchObject({ values: [] })
  await bucket.put('soon', 'gone', { ttl: 1, w: 3 })
  await until('it has expired', () => bucket.getSync('soon')?.values.length === 0)
  expect(() => bucket.getSync('')).toThrow(RingspunError)
  await cluster.close()
  expect(() => bucket.getSync('k')).toThrow('closed')
})

test('soon after startup, shared-memory reads know whether a key is stored', async () => {
  const dir = temporary()
  const open = async () => {
    const cluster = await openCluster({ dir, dw: 0 })
    return { cluster, bucket: cluster.bucket<string>('b', { conflicts: 'last-write-wins' }) }
  }
  const first = await open()
  await until('a new one holds nothing', () => first.bucket.getSync('here')?.values.length === 0)
  const timeout = 60_000
  await first.bucket.put('here', 'one', { timeout })
  await first.bucket.put('deleted', 'one', { timeout })
  await first.bucket.delete('deleted', { timeout })
  await first.bucket.put('expired', 'one', { timeout, ttl: 1 })
  await first.cluster.close()
  const { bucket } = await open()
  for (const [key, values] of [
    ['never', []],
    ['here', ['one']],
    ['deleted', []],
    ['expired', []],
  ] as const) {
    // No request brings the key into memory.
    await until(`${key} is known`, () => bucket.getSync(key) !== undefined)
    expect(bucket.getSync(key)?.values).toEqual(values)
  }
})

test('with n = 1, getSync finds all keys again after a node has restarted', async () => {
  const cluster = await openCluster({ n: 1, r: 1, w: 1, dw: 0, durability: 'memory' })
  const bucket = cluster.bucket<number>('one', { conflicts: 'last-write-wins' })
  const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)
  await bucket.putMany(keys.map((key, at) => [key, at]))
  const found = () => keys.map((key) => bucket.getSync(key)?.value)
  const wanted = keys.map((_, at) => at)
  await until('all are read', () => !found().includes(undefined))
  cluster.faults.kill(2)
  expect(found()).toContain(undefined)
  await until('all are read again', () => !found().includes(undefined))
  expect(found()).toEqual(wanted)
})

test('every kind of value is returned unchanged, in a private copy', async () => {
  const cluster = await openCluster()
  const bucket = cluster.bucket<unknown>('default')
  const list = ['text', 'ä€', Buffer.from([0, 1, 255]), { a: [1, { b: 'c' }] }, Buffer.alloc(70_000, 7), '']
  for (const [at, value] of list.entries()) await bucket.put(`k${at}`, value, { w: 3 })
  await bucket.getMany(list.map((_, at) => `k${at}`))
  const read = () => list.map((_, at) => bucket.getSync(`k${at}`)?.value)
  await until('all are in memory', () => read().every((value) => value !== undefined))
  expect(read()).toEqual(list)
  const mine = bucket.getSync('k2')?.value as Uint8Array
  mine.fill(9)
  expect(read()).toEqual(list)
})

test('getSync returns all siblings, and a put with its context replaces them', async () => {
  const cluster = await openCluster()
  const bucket = cluster.bucket<string>('lists')
  await Promise.all([bucket.put('k', 'a', { w: 3 }), bucket.put('k', 'b', { w: 3 })])
  await bucket.get('k', { r: 3 })
  await until('they agree', () => (bucket.getSync('k')?.values.length ?? 0) === 2)
  expect([...(bucket.getSync('k')?.values ?? [])].sort()).toEqual(['a', 'b'])
  await bucket.put('k', 'c', { context: bucket.getSync('k')?.context as string, w: 3 })
  expect(bucket.getSync('k')?.values).toEqual(['c'])
})

test('awaiting one read after the other does not block the event loop', async () => {
  const cluster = await openCluster()
  const bucket = cluster.bucket<string>('default')
  await bucket.put('k', 'one', { w: 3 })
  await until('it can be read', () => bucket.getSync('k') !== undefined)
  let ticks = 0
  const timer = setInterval(() => ticks++, 1)
  while (ticks < 5) await bucket.get('k')
  clearInterval(timer)
  // A read that falls back to messages can last for several ticks.
  expect(ticks).toBeGreaterThanOrEqual(5)
})

test('an acknowledged write is never missed, while memory evicts and nodes die', {
  timeout: 180_000,
}, async () => {
  const cluster = await openCluster({ nodes: 4, dir: temporary(), dw: 0, memory: 4 * 1024 * 1024 })
  const bucket = cluster.bucket<string>('default')
  const keys = 300
  const last = new Array<number>(keys).fill(0)
  const filler = 'x'.repeat(2_000)
  let glances = 0
  let isOver = false
  const writer = async (from: number) => {
    for (let i = from; !isOver; i = (i + 4) % keys) {
      const number = (last[i] as number) + 1
      try {
        await bucket.put(`k${i}`, `${number} ${filler}`)
        last[i] = number
      } catch (error) {
        // The put may have taken effect. The next one has a later timestamp.
        expect(error).toBeInstanceOf(RingspunError)
        last[i] = number
        await bucket.put(`k${i}`, `${number} ${filler}`).catch(() => {
          last[i] = 0
        })
      }
      for (let at = 0; at < keys; at += 7) {
        const due = last[at] as number
        const found = bucket.getSync(`k${at}`)
        if (found === undefined || due === 0) continue
        glances++
        expect(Number.parseInt(found.value ?? '0', 10), `key ${at}`).toBeGreaterThanOrEqual(due)
      }
    }
  }
  const killer = async () => {
    // At a fixed rate, the kills would outpace the restarts on a busy machine, and no read would succeed.
    const awaitReads = async () => {
      await new Promise((resolve) => setTimeout(resolve, 700))
      const before = glances
      await until('250 more reads have succeeded', () => glances > before + 250)
    }
    for (const node of [1, 2, 3, 4]) {
      await awaitReads()
      cluster.faults.kill(node)
    }
    await awaitReads()
  }
  const killing = killer().finally(() => {
    isOver = true
  })
  await Promise.all([writer(0), writer(1), writer(2), writer(3), killing])
})

test.each(some([1, 2], 1))('reads find every key while the indexes of the nodes grow (r = %i)', async (r) => {
  const cluster = await openCluster()
  const bucket = cluster.bucket<number>('default')
  const random = seededRandom(r)
  const options = { r }
  let written = 0
  let read = 0
  for (let size = 200; written < 60_000;) {
    const next = Array.from({ length: size }, (_, at): [string, number] => [`k${written + at}`, written + at])
    let isWritten = false
    const writing = bucket.putMany(next, { w: 3 }).then(() => {
      isWritten = true
    })
    // Reads stored keys while others are written.
    while (!isWritten) {
      for (let some = 0; some < 50 && written > 0; some++) {
        const number = randomBelow(random, written)
        const found = bucket.getSync(`k${number}`, options)
        if (found === undefined) continue
        if (found.value !== number) expect.fail(`k${number} of ${written} is ${found.value}`)
        read++
      }
      await new Promise((resolve) => setImmediate(resolve))
    }
    await writing
    written += size
    size = Math.min(1000, size + 20)
  }
  expect(read).toBeGreaterThan(1000)
})
