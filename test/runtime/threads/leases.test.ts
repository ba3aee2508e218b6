// Tests the leases of loads beside a thread that has stopped.

import { expect, onTestFinished, test } from 'vitest'
import { now } from '../../../dist/runtime/threads/clock.js'
import { createLeases, type Lease, Leases } from '../../../dist/runtime/threads/leases.js'

const key = { low: 7, high: 9 }

function openThreads() {
  const memory = createLeases()
  const [stopped, running] = [1, 2].map((thread) => new Leases(memory, thread, 1, () => true))
  onTestFinished(() => running.close())
  return { memory, stopped, running }
}

test('a write to a tier joins its waitlist behind all others, whatever their arrival times', () => {
  const { stopped: first, running } = openThreads()
  const waitlist = { ...key, isLine: true, scope: 1 }
  const place = first.take({ ...waitlist, arrivedAt: now() + 60_000 }, 600_000) as Lease
  expect(running.take(waitlist, 600_000)).toMatchObject({ ahead: { at: place.at }, position: 1 })
  expect(first.take(waitlist, 600_000)?.ahead).toBeUndefined()
})

test('an overdue lease is taken over while it loads, but not while it stores', async () => {
  const { stopped, running } = openThreads()
  const loading = stopped.take(key, -1) as Lease
  running.release(running.take(key, 1_000) as Lease)
  expect(stopped.beginStoring(loading, 1_000)).toBe(false)

  const storing = stopped.take(key, 1_000) as Lease
  stopped.beginStoring(storing, -1)
  expect(running.take(key, 1_000)?.isOwn).toBe(false)
  expect(running.take({ ...key, high: 10 }, 1_000)?.at).not.toBe(storing.at)
  expect(await running.forbidStoring(key)).toEqual({ ...storing, isOwn: false })
})

test('a change waits for a write whose thread is running, and a load for a loader', async () => {
  const { stopped: other, running } = openThreads()
  const storing = other.take(key, 600_000) as Lease
  other.beginStoring(storing, 600_000)
  const stored = running.forbidStoring(key)
  other.release(storing)
  await expect(stored).resolves.toBeUndefined()

  const loading = other.take(key, 600_000) as Lease
  const loaded = running.wait(running.take(key, 600_000) as Lease)
  other.release(loading)
  await expect(loaded).resolves.toBeUndefined()
})

test('a thread does without a lease while a stopped thread holds the lock of its set', () => {
  const { memory, running } = openThreads()
  const locks = new Int32Array(memory, 0, key.low + 1)
  locks[key.low] = 2
  expect(running.take(key, 1_000)).toBeUndefined()
  locks[key.low] = 0
  expect(running.take(key, 1_000)?.isOwn).toBe(true)
})
