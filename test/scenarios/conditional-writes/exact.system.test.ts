// Exact buckets as an application uses them: compare-and-set, concurrent updates, and incompatible options.

import { expect, it } from 'vitest'
import { expectRefused, openSmall } from '../../client/helpers.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { raceForLocks } from './exact-threads.js'

it('a put or delete with the condition "unchanged" is refused after another write', async () => {
  const cluster = await openCluster({ dir: temporary() })
  for (const options of [
    { exact: true },
    { conflicts: 'siblings' },
    { conflicts: 'last-write-wins' },
  ] as const) {
    const bucket = cluster.bucket<number>(Object.values(options).join(), options)
    const unchanged = { condition: 'unchanged' } as const
    const { context } = await bucket.put('k', 1, unchanged)
    await expectRefused(() => bucket.put('k', 2, unchanged), 'condition-failed')
    const seen = await bucket.get('k')
    const second = await bucket.put('k', 2, { ...unchanged, context: seen.context })
    const refused = await expectRefused(
      () => bucket.put('k', 3, { ...unchanged, context }),
      'condition-failed',
    )
    expect(refused.message).toContain('changed since')
    await expectRefused(() => bucket.delete('k', { ...unchanged, context }), 'condition-failed')
    expect((await bucket.get('k')).value).toBe(2)
    await bucket.delete('k', { ...unchanged, context: second.context })
    expect((await bucket.get('k')).values).toEqual([])
    const again = await bucket.put('k', 4)
    await bucket.clear()
    await expectRefused(
      () => bucket.put('k', 5, { ...unchanged, context: again.context }),
      'condition-failed',
    )
  }
})

it('an exact bucket refuses every write whose context has not seen the stored version', async () => {
  const cluster = await openCluster({ dir: temporary() })
  const bucket = cluster.bucket<number>('carts', { exact: true })
  const { context: old } = await bucket.put('k', 1)
  const { context: current } = await bucket.put('k', 2, { context: old })
  for (const write of [
    () => bucket.put('k', 3, { context: old }),
    () => bucket.put('k', 3, { context: old, condition: 'present' }),
    () => bucket.put('k', 3, { context: old, keepExpiry: true, returnPrevious: true }),
    () => bucket.delete('k', { context: old }),
  ])
    expect((await expectRefused(write, 'condition-failed')).message).toContain('changed since')
  expect((await bucket.get('k')).value).toBe(2)
  await bucket.delete('k', { context: current })
  await bucket.put('k', 4, { context: old, condition: 'absent' })
  await bucket.put('k', 5)
  expect((await bucket.get('k')).value).toBe(5)
})

it('concurrent updates of one key all take effect', async () => {
  const cluster = await openCluster({ dir: temporary() })
  for (const kind of [{ exact: true }, { conflicts: 'siblings' }] as const) {
    const options = { ...kind, durability: 'os' } as const
    const bucket = cluster.bucket<number>(Object.values(options).join('-'), options)
    const add = () => bucket.update('sum', (sum = 0) => sum + 1, { timeout: 60_000 })
    const results = await Promise.all(Array.from({ length: 50 }, add))
    expect(results.map(({ value }) => value).sort((a = 0, b = 0) => a - b)).toEqual(
      Array.from({ length: 50 }, (_, at) => at + 1),
    )
    // Updates that have conflicted take turns. Otherwise the last one would need dozens of tries.
    expect(Math.max(...results.map(({ tries }) => tries))).toBeLessThanOrEqual(5)
    expect(await bucket.update('sum', () => undefined)).toMatchObject({ written: false, value: 50, tries: 1 })
    const wrong = new Error('no')
    await expect(bucket.update('sum', () => Promise.reject(wrong))).rejects.toBe(wrong)
    const hangs = () => bucket.update('sum', () => new Promise<number>(() => {}), { timeout: 30 })
    await expectRefused(hangs, 'expired')
    const aborts = new AbortController()
    const waits = bucket.update('sum', () => new Promise<number>(() => {}), { signal: aborts.signal })
    aborts.abort()
    await expectRefused(() => waits, 'aborted')
    expect((await bucket.get('sum')).value).toBe(50)
  }
})

it('an exact bucket refuses options that it cannot honor, and keeps its quorums', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir, dw: 1 })
  const stock = cluster.bucket('stock', { exact: true })
  expect(stock.properties).toMatchObject({ exact: true, n: 3, w: 2, dw: 2, conflicts: 'last-write-wins' })
  await cluster.bucket('plain', { conflicts: 'siblings' }).put('k', 1)
  const cases = [
    () => cluster.bucket('plain', { exact: true }),
    () => cluster.bucket('a', { exact: true, conflicts: 'siblings' }),
    () => cluster.bucket('b', { exact: true, durability: 'memory' }),
    () => cluster.bucket('c', { exact: true, dw: 1 }),
    () => cluster.bucket('d', { exact: true, r: 1 }),
  ]
  for (const wrong of cases) await expectRefused(wrong, 'option-invalid')
  await expectRefused(() => stock.put('k', 1, { w: 3 }), 'quorum-invalid')
  await stock.put('k', 1)
  await cluster.close()
  const later = await openCluster({ dir, r: 1, w: 1 })
  const known = later.bucket('stock')
  expect(known.properties).toMatchObject({ exact: true, n: 3, w: 2, dw: 2 })
  await expectRefused(() => known.put('k', 2, { condition: 'absent' }), 'condition-failed')
  expect((await known.get('k')).value).toBe(1)
})

it('a lock has one winner while nodes die and stall', { timeout: 120_000 }, async () => {
  const seen = await raceForLocks(3, 150, 3)
  expect(seen.won).toBeGreaterThan(0)
})

it('a directory that was once opened with last-write-wins as the default accepts exact buckets', async () => {
  const dir = temporary()
  const before = await openCluster({ dir, conflicts: 'last-write-wins' })
  await before.bucket('any').put('k', 1)
  await before.close()
  const cluster = await openCluster({ dir })
  const locks = cluster.bucket('locks', { exact: true, indexes: { byOwner: ['owner'] } })
  expect(locks.properties).toMatchObject({ exact: true, conflicts: 'last-write-wins' })
  await locks.put('k', 2)
  await cluster.close()
})

it('an exact bucket without a directory evicts nothing, and survives the restart of each node', async () => {
  const cluster = await openSmall({ memory: 4 * 2 ** 20 })
  expect(() => cluster.bucket('durable', { exact: true, durability: 'disk' })).toThrow('set the option dir')
  const bucket = cluster.bucket<string>('stock', { exact: true })
  const patient = { timeout: 30_000 }
  const keys = Array.from({ length: 250 }, (_, at) => `key ${at}`)
  const padded = (key: string) => key.padEnd(10_000, '.')
  const forEachKey = async (act: (key: string) => Promise<unknown>) => {
    for (let at = 0; at < keys.length; at += 20) await Promise.all(keys.slice(at, at + 20).map(act))
  }
  await forEachKey((key) => bucket.put(key, padded(key), patient))
  // A brief budget moves most keys out of the object buffers.
  await cluster.admin.flush()
  await cluster.setBucket('stock', { memory: 2 ** 20 })
  await expect
    .poll(() => keys.some((key) => bucket.getSync(key) === undefined), { timeout: 30_000 })
    .toBe(true)
  await cluster.setBucket('stock', { memory: 0 })
  for (const node of [1, 2, 3]) {
    cluster.faults.kill(node)
    const restarted = { generation: 2, state: 'up', complete: true }
    await expect.poll(() => cluster.status().nodes[node - 1]).toMatchObject(restarted)
  }
  await forEachKey(async (key) => expect((await bucket.get(key, patient)).value, key).toBe(padded(key)))
  expect(await bucket.count()).toBe(keys.length)
}, 180_000)
