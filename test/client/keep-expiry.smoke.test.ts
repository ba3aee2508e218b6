// An update keeps the expiry of the value that its function received: with `keepExpiry`, or by default.

import { afterAll, expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'

const cluster = await Cluster.open({ nodes: 3, threads: 0, partitions: 8, timeout: 30_000 })
afterAll(() => cluster.close())

const keep = { keepExpiry: true }

test('a value that expires during an update does not become permanent', async () => {
  const bucket = cluster.bucket<string>('plain')
  const run = (change: (value: string | undefined) => Promise<string>) => bucket.update('k', change, keep)
  let received: string | undefined
  // On a busy machine, the value may expire before the function starts.
  for (let ttl = 100; received === undefined; ttl *= 2) {
    const expiresAt = Date.now() + ttl
    await bucket.update('k', () => 'old', { expiresAt })
    await run(async (value) => {
      received = value
      await expect.poll(() => Date.now()).toBeGreaterThan(expiresAt + 5)
      return 'changed'
    })
  }
  expect(await bucket.has('k')).toBe(false)
  await run(async () => 'new')
  expect(await bucket.get('k')).toMatchObject({ value: 'new', expiresAt: 0 })
})

test('an update keeps the earliest expiry of merged siblings', async () => {
  const bucket = cluster.bucket<number>('merged', { merge: Math.max })
  const expiresAt = Date.now() + 3_600_000
  await bucket.put('k', 1)
  await bucket.put('k', 2, { expiresAt })
  await Promise.all([1, 2].map(() => bucket.update('k', (value = 0) => value + 1, keep)))
  expect(await bucket.get('k')).toMatchObject({ value: 4, expiresAt })
})

test('a transaction keeps the expiry of a live value, but not of an expired one', async () => {
  const bucket = cluster.bucket<string>('exact', { exact: true })
  const expiresAt = Date.now() + 3_600_000
  await bucket.put('live', 'old', { expiresAt })
  await bucket.put('expired', 'old', { expiresAt: Date.now() - 1_000 })
  await cluster.update(
    [
      [bucket, 'live'],
      [bucket, 'expired'],
    ],
    (_values, { expiring }) => [expiring('new', keep), expiring('new', keep)],
  )
  expect(await bucket.get('live')).toMatchObject({ value: 'new', expiresAt })
  expect(await bucket.get('expired')).toMatchObject({ value: 'new', expiresAt: 0 })
})

const modes = {
  siblings: { conflicts: 'siblings' },
  latest: { conflicts: 'last-write-wins' },
  exact: { exact: true },
} as const

test.each(Object.entries(modes))(
  'without a bucket ttl, an update keeps the expiry (%s)',
  async (name, mode) => {
    const bucket = cluster.bucket<number>(`default-${name}`, mode)
    const expiresAt = Date.now() + 3_600_000
    const increment = (value = 0) => value + 1
    await bucket.put('k', 0, { expiresAt })
    await Promise.all([bucket.update('k', increment), bucket.update('k', increment, { tries: 50 })])
    expect(await bucket.get('k')).toMatchObject({ value: 2, expiresAt })
    for (const options of [{ ttl: Number.POSITIVE_INFINITY }, { keepExpiry: false }]) {
      await Promise.all([
        bucket.update('k', increment, { expiresAt: expiresAt + 1 }),
        bucket.update('k', increment),
      ])
      expect((await bucket.get('k')).expiresAt).toBe(expiresAt + 1)
      await bucket.update('k', increment, options)
      expect((await bucket.get('k')).expiresAt).toBe(0)
    }
  },
)

test("a transaction keeps a key's expiry, unless the bucket has a ttl or the write names an expiry", async () => {
  const plain = cluster.bucket<number>('no-ttl', { exact: true })
  const sliding = cluster.bucket<number>('sliding', { exact: true, ttl: 7_200_000 })
  const expiresAt = Date.now() + 3_600_000
  const keys = [
    [plain, 'kept'],
    [plain, 'permanent'],
    [sliding, 'restarted'],
  ] as const
  for (const [bucket, key] of [...keys, [sliding, 'updated'] as const])
    await bucket.put(key, 0, { expiresAt })
  await cluster.update(keys, (_values, { expiring }) => [
    1,
    expiring(1, { ttl: Number.POSITIVE_INFINITY }),
    1,
  ])
  await sliding.update('updated', () => 1)
  expect(await plain.get('kept')).toMatchObject({ value: 1, expiresAt })
  expect(await plain.get('permanent')).toMatchObject({ value: 1, expiresAt: 0 })
  for (const key of ['restarted', 'updated'])
    expect((await sliding.get(key)).expiresAt).toBeGreaterThan(expiresAt)
})
