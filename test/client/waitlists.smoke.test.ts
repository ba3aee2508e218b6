// Another thread is first in the waitlist of a key, as it is while its function runs. Calls that write
// nothing pass it, and calls that write wait for it.

import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { conflicts } from '../support/conflict-modes.js'
import { openShared } from './helpers.js'

const cluster = await openShared({ conflicts, timeout: 120_000 })
const rows = cluster.bucket<number>('rows', { exact: true })
const increment = (value = 0) => value + 1

/** Makes every key contended, and holds the first call that queues until `release`. */
function contend() {
  const { leases } = cluster.core.current.caches
  const take = leases.take.bind(leases)
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const contested = vi.spyOn(leases, 'hasWaitlist').mockReturnValue(true)
  const taken = vi.spyOn(leases, 'take').mockImplementationOnce((...key) => released.then(() => take(...key)))
  onTestFinished(() => {
    contested.mockRestore()
    taken.mockRestore()
  })
  return { taken, release, untilQueued: () => vi.waitFor(() => expect(taken).toHaveBeenCalled(), 30_000) }
}

const update = (key: string, change, options = {}) => rows.update(key, change, options)
const transact = (key: string, change) => cluster.update([[rows, key]], ([value]) => [change(value)])

describe.each([
  ['an update', update, transact],
  ['a transaction', transact, update],
])('%s of a contended key', (name, write, writeElsewhere) => {
  test('does not queue if it writes nothing', async () => {
    const { taken, release } = contend()
    release()
    expect(await write(`read by ${name}`, () => undefined)).toMatchObject({ written: false, tries: 1 })
    expect(taken).not.toHaveBeenCalled()
  })

  test('waits only briefly if it writes nothing just after a write has had to wait', async () => {
    const key = `hot for ${name}`
    const { caches } = cluster.core.current
    const { taken, release } = contend()
    release()
    caches.contested.set(String(cluster.core.current.hash(`rows\0${key}`)), Number.POSITIVE_INFINITY)
    // The thread ahead never leaves.
    taken.mockReset().mockReturnValue({ ahead: {} })
    const spies = [
      vi.spyOn(caches.leases, 'wait').mockImplementation((_ahead, signal) => once(signal, 'abort')),
      vi.spyOn(caches.leases, 'release').mockReturnValue(),
    ]
    expect(await write(key, () => undefined)).toMatchObject({ written: false, tries: 1 })
    expect(taken).toHaveBeenCalled()
    await vi.waitFor(() => expect(spies[1]).toHaveBeenCalled())
    for (const spy of spies) spy.mockRestore()
  })

  test.each([
    ['once if the key stays unchanged', 0],
    ['again if an earlier writer changes the key', 1],
  ])('queues before it writes, and runs its function %s', async (_title, earlier) => {
    const key = `${name} after ${earlier}`
    const { release, untilQueued } = contend()
    const written = write(key, increment)
    await untilQueued()
    if (earlier > 0) await writeElsewhere(key, (value) => increment(value))
    release()
    expect(await written).toMatchObject({ written: true, tries: earlier + 1 })
    expect((await rows.get(key)).value).toBe(earlier + 1)
  })
})

test('an update queues before its last try, so an earlier writer cannot fail it', async () => {
  const { release, untilQueued } = contend()
  const written = update('last', increment, { tries: 1 })
  await untilQueued()
  await transact('last', increment)
  release()
  expect(await written).toMatchObject({ value: 2, tries: 1 })
})

test('an update in the default bucket queues only if it writes', async () => {
  const plain = cluster.bucket<number>('plain')
  const { taken, release, untilQueued } = contend()
  await plain.update('k', () => undefined)
  expect(taken).not.toHaveBeenCalled()
  const written = plain.update('k', increment)
  await untilQueued()
  release()
  expect(await written).toMatchObject({ value: 1, tries: 1 })
})

test('an update that is aborted in the waitlist writes nothing, and the next one runs', async () => {
  const { release, untilQueued } = contend()
  const controller = new AbortController()
  const aborted = update('aborted', () => 100, { signal: controller.signal }).catch(({ code }) => code)
  await untilQueued()
  const next = update('aborted', increment)
  controller.abort()
  release()
  expect([await aborted, (await next).value]).toEqual(['aborted', 1])
})

const ttl = 3_600_000
test.each([
  ['an update', (key: string) => update(key, increment, { ttl })],
  [
    'a transaction',
    (key: string) => cluster.update([[rows, key]], (_, { expiring }) => [expiring(1, { ttl })]),
  ],
])('the ttl of %s starts after its wait in the waitlist', async (name, write) => {
  const key = `ttl of ${name}`
  const { release, untilQueued } = contend()
  const written = write(key)
  await untilQueued()
  await setTimeout(100)
  const releasedAt = Date.now()
  release()
  await written
  expect((await rows.get(key)).expiresAt).toBeGreaterThan(releasedAt + ttl - 50)
})

test.each([
  ['an update', update],
  ['a transaction', transact],
])('%s does not build on a value that has expired while it waited', async (name, write) => {
  const key = `expired for ${name}`
  await rows.put(key, 10, { ttl: 200 })
  const { release, untilQueued } = contend()
  const written = write(key, increment)
  await untilQueued()
  await vi.waitFor(async () => expect((await rows.get(key)).value).toBeUndefined(), 30_000)
  release()
  await written
  expect((await rows.get(key)).value).toBe(1)
})

test('a long batch of updates queues again, so that other threads get their turn', async () => {
  const { taken, release } = contend()
  release()
  const left = vi.spyOn(cluster.core.current.caches.leases, 'release')
  onTestFinished(() => left.mockRestore())
  const slow = (value = 0) => setTimeout(100, value + 1)
  await Promise.all(Array.from({ length: 8 }, () => update('long batch', slow)))
  expect(taken).toHaveBeenCalled()
  expect(left.mock.calls.length).toBeGreaterThan(1)
  expect((await rows.get('long batch')).value).toBe(8)
})

test("a slow read does not use up a batch's turn", async () => {
  contend().release()
  const { requests } = cluster.core.current
  const { sendFor } = requests.admitted
  const spies = [
    vi.spyOn(cluster.core.current.shared, 'read').mockReturnValue(undefined),
    vi
      .spyOn(requests.admitted, 'sendFor')
      .mockImplementation((...read) => setTimeout(300).then(() => sendFor(...read))),
    vi.spyOn(requests, 'sendWrite'),
    vi.spyOn(cluster.core.current.shared, 'readFinal').mockReturnValue(undefined),
  ]
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore()
  })
  await Promise.all(Array.from({ length: 20 }, () => update('slow read', increment)))
  expect(spies[1]).toHaveBeenCalled()
  expect(spies[2].mock.calls.length).toBeLessThan(10)
})

test('a batch starts no function that would still be running after its turn', async () => {
  contend().release()
  let running = 0
  const runningAtEnd = []
  const { leases } = cluster.core.current.caches
  const release = leases.release.bind(leases)
  const left = vi.spyOn(leases, 'release').mockImplementation((lease) => {
    runningAtEnd.push(running)
    release(lease)
  })
  onTestFinished(() => left.mockRestore())
  const slow = async (value = 0) => {
    running++
    await setTimeout(300)
    running--
    return value + 1
  }
  await Promise.all(Array.from({ length: 5 }, () => update('slow batch', slow)))
  expect(runningAtEnd.length).toBeGreaterThan(1)
  expect(Math.max(...runningAtEnd)).toBe(0)
})
