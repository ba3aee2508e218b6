// Threads that want to update the same key are served in FIFO order.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { createLeases, type Lease, Leases } from '../../../dist/runtime/threads/leases.js'

const line = { low: 0xffff_fffd, high: 0x7fff_ffff, isLine: true }

/** Queues the threads one after another, in an order that differs from the order of their numbers. */
async function join(count: number, msMax = 60_000) {
  const memory = createLeases()
  const dead = new Set<number>()
  const threads = []
  for (let at = 0; at < count; at++) {
    const number = 1 + ((at * 37) % 101)
    const leases = new Leases(memory, number, 1, (thread) => !dead.has(thread))
    const take = () => leases.take(line, msMax) as Lease
    threads.push({ number, leases, take, place: take() })
    await sleep(1)
  }
  return { threads, dead }
}

test('forty threads are served in order, and a returning thread goes to the end of the queue', async () => {
  const { threads } = await join(40)
  for (let turn = 0; turn < 80; turn++) {
    const served = threads.filter(({ take }) => take().ahead === undefined)
    expect(served).toEqual([threads[turn % 40]])
    for (const { leases, take } of served) {
      leases.release(take())
      take()
    }
    await sleep(1)
  }
})

test('the queue keeps its order when a thread gives up or dies', async () => {
  const { threads, dead } = await join(4)
  const [first, second, third, last] = threads
  third?.leases.release(third.place)
  expect(last?.take().ahead?.at).toBe(second?.place.at)
  dead.add(second?.number as number)
  expect(last?.take().ahead?.at).toBe(first?.place.at)
  first?.leases.release(first.place)
  expect(last?.take().ahead).toBeUndefined()
  last?.leases.release(last.place)
  expect(last?.leases.hasWaitlist(line)).toBe(false)
})

test('a thread that does not renew its place loses it', async () => {
  const [, second] = (await join(2, 20)).threads
  await sleep(30)
  expect(second?.take().ahead).toBeUndefined()
})
