// The first steps of a new user who has not read the manual. The store does what the user expects, or
// explains why it cannot.

import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const lastWins = { conflicts: 'last-write-wins' } as const

describe('a delete in a bucket that keeps siblings', () => {
  test('without a context deletes all existing versions, and no later ones', async () => {
    const bucket = (await openCluster()).bucket<string>('carts')
    await Promise.all([bucket.put('ann', 'tea'), bucket.put('ann', 'jam')])
    expect((await bucket.delete('ann')).existed).toBe(true)
    expect((await bucket.get('ann')).values).toEqual([])
    await bucket.put('ann', 'milk')
    expect((await bucket.get('ann')).value).toBe('milk')
  })

  test('with a context keeps the versions that were written since', async () => {
    const bucket = (await openCluster()).bucket<string>('carts')
    const { context } = await bucket.put('ann', 'tea')
    await bucket.put('ann', 'jam')
    await bucket.delete('ann', { context })
    expect((await bucket.get('ann')).values).toEqual(['jam'])
  })
})

describe('binary values', () => {
  test('are stored as they were when put was called', async () => {
    const bucket = (await openCluster()).bucket<Uint8Array>('bytes', lastWins)
    const bytes = Buffer.alloc(100)
    const puts = Array.from({ length: 10 }, (_, i) => bucket.put(`k${i}`, bytes.fill(i)))
    await Promise.all(puts)
    for (let i = 0; i < 10; i++) expect((await bucket.get(`k${i}`)).value).toEqual(Buffer.alloc(100, i))
  })

  test('returned by a read can be modified, and written back with its context', async () => {
    const bucket = (await openCluster()).bucket<Uint8Array>('bytes', lastWins)
    await bucket.put('n', Buffer.from([1]))
    const found = await bucket.get('n')
    const value = found.value as Uint8Array
    value[0] = 2
    await bucket.put('n', value, { context: found.context })
    expect((await bucket.get('n')).value).toEqual(Buffer.from([2]))
  })

  test('that are large and written concurrently are queued instead of refused', async () => {
    const bucket = (await openCluster({ memory: 128 * 1024 * 1024 })).bucket<Uint8Array>('files', lastWins)
    const file = Buffer.alloc(1024 * 1024, 'x')
    const patient = { timeout: 60_000 }
    await Promise.all(Array.from({ length: 40 }, (_, i) => bucket.put(`f${i}`, file, patient)))
    await bucket.putMany(
      Array.from({ length: 200 }, (_, i) => [`g${i}`, file.subarray(0, 100_000)]),
      patient,
    )
    expect(await bucket.count()).toBe(240)
  })
})

test('results are plain data that an application can print, compare and serialize', async () => {
  const bucket = (await openCluster()).bucket<unknown>('plain', lastWins)
  const written = await bucket.put('a', { x: 1 })
  const { w, level, context: ofWrite } = written
  expect(JSON.parse(JSON.stringify(written))).toMatchObject({ w, level, context: ofWrite })
  const found = await bucket.get('a')
  const { context } = found
  expect(JSON.parse(JSON.stringify(found))).toEqual({
    values: [{ x: 1 }],
    value: { x: 1 },
    expiresAt: 0,
    context,
  })
  expect(() => expect(found).toEqual({ values: [] })).toThrow('expected')
})

test('a merge function that would never be called is refused', async () => {
  const cluster = await openCluster()
  await cluster.bucket('default').put('k', 1)
  expect(() => cluster.bucket('default', { merge: (a) => a })).toThrow(/conflicts: 'siblings'/)
})

test('a write that is acknowledged while the thread is blocked does not time out', async () => {
  const bucket = (await openCluster()).bucket<number>('busy', lastWins)
  // The nodes must meet the deadline, and their first put is by far the slowest.
  await bucket.put('k', 0, { w: 3 })
  const put = bucket.put('k', 1, { timeout: 1_000 })
  await new Promise((resolve) => setImmediate(resolve))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_600)
  expect((await put).w).toBeGreaterThan(1)
})

test('fake timers, as used in application tests, do not stall a cluster', async () => {
  const bucket = (await openCluster()).bucket<number>('timed', lastWins)
  vi.useFakeTimers()
  onTestFinished(() => {
    vi.useRealTimers()
  })
  await bucket.put('k', 1)
  vi.useRealTimers()
  await bucket.put('k', 2)
  expect((await bucket.get('k')).value).toBe(2)
})

test('a node that has just died does not prevent a graceful shutdown, and its unreplicated writes are not lost', async () => {
  const dir = temporary()
  const alone = { ...lastWins, n: 1, r: 1, w: 1, dw: 0 }
  const cluster = await openCluster({ dir })
  const bucket = cluster.bucket<number>('alone', alone)
  await Promise.all(Array.from({ length: 100 }, (_, i) => bucket.put(`k${i}`, i)))
  for (const node of [1, 2, 3]) cluster.faults.kill(node)
  await cluster.close()
  expect(await (await openCluster({ dir })).bucket('alone').count()).toBe(100)
})

test('as many requests as the limit allows can be in flight at once', async () => {
  const bucket = (await openCluster()).bucket<number>('burst', lastWins)
  const puts = Array.from({ length: 50_000 }, (_, i) => bucket.put(`k${i}`, i, { timeout: 60_000 }))
  await Promise.all(puts)
  expect(await bucket.count()).toBe(50_000)
})

test('a closed cluster can be garbage-collected', () => {
  const program = `
    import { Cluster } from ${JSON.stringify(new URL('../../../dist/ringspun.js', import.meta.url).href)}
    const once = async () => {
      const cluster = await Cluster.open({ memory: 8 << 20 })
      await cluster.bucket('a').put('k', 1)
      await cluster.close()
      return new WeakRef(cluster)
    }
    const closed = await once()
    for (let i = 0; i < 50 && closed.deref() !== undefined; i++) {
      await new Promise((resolve) => setTimeout(resolve, 20))
      gc()
    }
    console.log(closed.deref() === undefined)`
  const options = { cwd: fileURLToPath(new URL('../../..', import.meta.url)), encoding: 'utf8' } as const
  const said = execFileSync(process.execPath, ['--expose-gc', '--input-type=module', '-e', program], options)
  expect(said.trim()).toBe('true')
})
