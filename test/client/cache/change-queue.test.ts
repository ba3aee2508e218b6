// Tests the order of one thread's changes of a key, and the deadline that the steps of a change share.

import { expect, test } from 'vitest'
import { ChangeDeadline } from '../../../dist/client/cache/changes/change-deadline.js'
import { ChangeQueue } from '../../../dist/client/cache/changes/change-queue.js'
import { now } from '../../../dist/runtime/threads/clock.js'

const fixed = (timeoutMs = 60_000) => new ChangeDeadline({ timeoutMs, isTimeoutElastic: false })
const elastic = (timeoutMs: number) => new ChangeDeadline({ timeoutMs, isTimeoutElastic: true })
const never = new Promise<never>(() => {})
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/** Each change lasts until the test ends it. A name that starts with "delete" is a delete. */
function open() {
  const queue = new ChangeQueue()
  const applied: string[] = []
  const running: { resolve(existed?: boolean): void; reject(error: Error): void }[] = []
  const call = (name: string, key = 'key', deadline = fixed()) =>
    queue.run('cache', key, {
      isDelete: name.startsWith('delete'),
      deadline,
      apply() {
        applied.push(name)
        return new Promise((resolve, reject) => running.push({ resolve, reject }))
      },
    })
  const next = async () => {
    await expect.poll(() => running.length, { interval: 1 }).toBeGreaterThan(0)
    return running.shift()
  }
  return { queue, applied, call, next }
}

test('of the changes that wait, only the last delete and the last set are applied, in call order', async () => {
  const { applied, call, next } = open()
  const names = ['set 1', 'set 2', 'delete 3', 'delete 4', 'set 5', 'set 6']
  const calls = names.map((name) => call(name))
  void call('set other', 'other key')
  expect(applied).toEqual(['set 1', 'set other'])
  for (let step = 0; step < 4; step++) (await next()).resolve(true)
  const results = await Promise.all(calls)
  expect(applied.slice(2)).toEqual(['delete 4', 'set 6'])
  expect([results[2], results[3]]).toEqual([true, false])
})

test('a delete supersedes no set, which a tier without delete must still receive', async () => {
  const { applied, call, next } = open()
  const calls = ['set 1', 'delete 2', 'set 3', 'delete 4'].map((name) => call(name))
  for (let step = 0; step < 3; step++) (await next()).resolve(false)
  const results = await Promise.all(calls)
  expect([applied, results[1], results[3]]).toEqual([['set 1', 'set 3', 'delete 4'], true, true])
})

test.each([
  { previous: 'has failed late', isMoving: false, waitedMs: 4_000, isElastic: false },
  { previous: 'has failed at once', isMoving: false, waitedMs: 0, isElastic: true },
  { previous: 'has succeeded late', isMoving: true, waitedMs: 4_000, isElastic: true },
])('after a change that $previous, the holder may move the deadline: $isElastic', async (row) => {
  const deadline = new ChangeDeadline({ timeoutMs: 5_000, isTimeoutElastic: true }, now() - row.waitedMs)
  deadline.follow(elastic(5_000), row.isMoving)
  await deadline.wait(Promise.resolve(), 'the holder process', { progress: () => 0 })
  expect(deadline.isElastic).toBe(row.isElastic)
})

test('a change that has waited behind a long but successful one gets its whole timeout', async () => {
  const { call, next } = open()
  const [first, second] = [elastic(50), elastic(50)]
  const calls = [call('set 1', 'key', first), call('set 2', 'key', second)]
  await first.request(async () => block(400))
  ;(await next()).resolve()
  const running = await next()
  expect(await second.request(async (timeout) => timeout)).toBeUndefined()
  running.resolve()
  await Promise.all(calls)
})

test('a delete is applied although its thread keeps calling set and delete in turn', async () => {
  const { applied, call, next } = open()
  void call('set 0')
  for (let round = 1; round <= 2; round++) {
    for (const name of ['set', 'delete']) void call(`${name} ${round}`)
    ;(await next()).resolve()
    await expect.poll(() => applied.length, { interval: 1 }).toBe(round + 1)
  }
  expect(applied).toEqual(['set 0', 'set 1', 'delete 1'])
})

test('a change that fails does not fail the next one, but fails the calls that it has superseded', async () => {
  const { call, next } = open()
  const outcomes = Promise.allSettled(['set 1', 'delete 2', 'set 3', 'set 4'].map((name) => call(name)))
  ;(await next()).reject(new Error('first'))
  ;(await next()).resolve(false)
  ;(await next()).reject(new Error('last'))
  expect((await outcomes).map((each) => each.reason?.message ?? each.value)).toEqual([
    'first',
    false,
    'last',
    'last',
  ])
})

test('a superseded call keeps its own deadline', async () => {
  const { call, next } = open()
  void call('set 1')
  const superseded = call('set 2', 'key', fixed(1))
  void call('set 3')
  ;(await next()).resolve()
  await expect(superseded).rejects.toMatchObject({ code: 'deadline' })
})

test('a change that ends at once occupies nothing', () => {
  const queue = new ChangeQueue()
  const change = { isDelete: true, deadline: fixed(), apply: () => true }
  expect([queue.run('cache', 'key', change), queue.run('cache', 'key', change)]).toEqual([true, true])
})

test('a set learns only of the invalidations that its thread has called after it', () => {
  const { queue, call } = open()
  void call('set 1')
  queue.noteInvalidation([1])
  const since = queue.invalidations
  queue.noteInvalidation([2])
  expect([1, 2, 3].map((slot) => queue.hasInvalidated([slot], since))).toEqual([false, true, false])
})

test('an invalidation is remembered until the changes of all keys have ended', async () => {
  const { queue, call, next } = open()
  const calls = [call('set other', 'other key'), call('set 1'), call('set 2')]
  const since = queue.invalidations
  queue.noteInvalidation([1])
  const remembered: boolean[] = []
  for (const called of calls) {
    ;(await next()).resolve()
    await called
    await new Promise(setImmediate)
    remembered.push(queue.hasInvalidated([1], since))
  }
  expect(remembered).toEqual([true, true, false])
})

test('a request gets what the earlier steps have left of the timeout', async () => {
  const timeoutOf = (deadline: ChangeDeadline) => deadline.request(async (timeout) => timeout)
  const [lateFixed, lateElastic] = [fixed(60_000), elastic(60_000)]
  lateElastic.follow(fixed(), false)
  block(300)
  expect(await timeoutOf(lateFixed)).toBeLessThanOrEqual(59_700)
  expect(await timeoutOf(lateElastic)).toBeLessThanOrEqual(59_700)
  expect(await lateElastic.request(async (timeout) => timeout, true)).toBeLessThanOrEqual(59_700)
  lateElastic.noteProgress()
  expect(await timeoutOf(lateElastic)).toBeUndefined()
})

test('a pause of the thread is excused, and with the default timeout so is a queue that moves', async () => {
  const afterPause = (deadline: ChangeDeadline) => {
    const waited = deadline.wait(new Promise((resolve) => setTimeout(resolve, 1_401, 'done')), 'the store')
    return waited.catch(({ code }) => code)
  }
  const paused = [afterPause(fixed(1_100)), afterPause(elastic(1_100))]
  block(1_400)
  expect(await Promise.all(paused)).toEqual(['done', 'done'])

  let steps = 0
  const progress = () => Math.min(8, ++steps)
  await expect(fixed(1).wait(never, 'the holder', { progress })).rejects.toThrow('the holder did not respond')
  expect(steps).toBeLessThan(8)
  await expect(elastic(5).wait(never, 'the holder', { progress })).rejects.toMatchObject({ code: 'deadline' })
  expect(steps).toBeGreaterThan(8)
})
