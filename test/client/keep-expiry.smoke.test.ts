// `keepExpiry` keeps the expiry of the value that an update's function received.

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
