// Tests the queue of events awaiting a consumer. It is ordered and bounded, and ends only once.

import { expect, test, vi } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { EventQueue } from '../../../dist/client/watch/event-queue.js'

test('events are delivered in order, whether they arrive before or after they are requested', async () => {
  const queue = new EventQueue<number>(() => {})
  queue.push(1)
  queue.push(2)
  expect([await queue.next(), await queue.next()].map(({ value }) => value)).toEqual([1, 2])
  const open = [queue.next(), queue.next()]
  queue.push(3)
  queue.push(4)
  expect((await Promise.all(open)).map(({ value }) => value)).toEqual([3, 4])
})

test('a full queue can replace its contents with an overflow marker', async () => {
  const queue = new EventQueue<number>((full) => {
    full.empty()
    full.push(-1)
  })
  for (let i = 0; i <= limits.eventsWaitingMax; i++) queue.push(i)
  queue.push(7)
  expect([await queue.next(), await queue.next()].map(({ value }) => value)).toEqual([-1, 7])
})

test('ending a queue releases its resources once, and throws its error once', async () => {
  const queue = new EventQueue<number>(() => {})
  const release = vi.fn()
  queue.endWith(release)
  queue.push(1)
  queue.end(new Error('too slow'))
  queue.end()
  await expect(queue.next()).rejects.toThrow('too slow')
  expect(await queue.next()).toEqual({ done: true, value: undefined })
  expect(release).toHaveBeenCalledOnce()
})

test('a consumer that always lags by a few events does not retain the consumed ones', async () => {
  const queue = new EventQueue<number>(() => {})
  for (let i = 0; i < 3; i++) queue.push(i)
  for (let i = 0; i < 1_000; i++) {
    queue.push(i + 3)
    expect((await queue.next()).value).toBe(i)
  }
  expect(queue['events'].length).toBeLessThan(10)
})
