// Tests overload on real threads: a burst ends in stored or refused writes, and the status shows it.

import { expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { openSmall, small } from './helpers.js'

const outcomeOf = (write) =>
  write.then(
    () => 'stored',
    ({ code }) => code,
  )

test('a burst waits in the client, and every key ends with its last write', async () => {
  const cluster = await openSmall({ timeout: 120_000 })
  const users = cluster.bucket('users', { conflicts: 'last-write-wins' })
  const [carts, pages] = [cluster.bucket('carts'), cluster.cache('pages')]
  const writes = Array.from({ length: 3_000 }, (_, at) => [
    users.put(`user-${at % 1_000}`, at),
    users.counter(`visits-${at % 500}`).add(),
    users.update(`sum-${at % 500}`, (sum = 0) => sum + 1),
    carts.put(`cart-${at}`, at),
    pages.set(`page-${at % 1_000}`, at),
  ])
  expect(cluster.status().requestsWaiting).toBeGreaterThan(1_000)
  await Promise.all(writes.flat())
  for (let at = 0; at < 500; at++) {
    expect((await users.get(`user-${at}`)).value).toBe(2_000 + at)
    expect(await users.counter(`visits-${at}`).get()).toBe(6)
    expect((await users.get(`sum-${at}`)).value).toBe(6)
    expect(await pages.get(`page-${at}`)).toBe(2_000 + at)
  }
  expect(cluster.status()).toMatchObject({ requestsWaiting: 0, requestsShed: 0 })
})

test('writes that need a paused node are shed without effect, while other writes succeed', async () => {
  const cluster = await Cluster.open({ ...small, threads: 3, conflicts: 'last-write-wins' })
  try {
    const bucket = cluster.bucket('items')
    const paused = cluster.faults.stall(2, 4_000)
    const keys = Array.from({ length: 2_000 }, (_, at) => `item-${at}`)
    const blocked = Promise.all(keys.map((key) => outcomeOf(bucket.put(key, 1, { w: 3, timeout: 1_500 }))))
    await bucket.putMany(
      keys.map((key) => [`other-${key}`, 1]),
      { timeout: 30_000 },
    )
    const outcomes = await blocked
    await paused
    const shed = keys.filter((_, at) => outcomes[at] === 'overloaded')
    expect(shed.length).toBeGreaterThan(0)
    expect(cluster.status()).toMatchObject({ requestsWaiting: 0, requestsShed: shed.length })
    expect((await bucket.getMany(shed, { r: 3 })).filter(({ exists }) => exists)).toEqual([])
  } finally {
    await cluster.close()
  }
})
