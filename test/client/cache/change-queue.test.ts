// Tests the order of one thread's changes of a key, and the deadline that the steps of a change share.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { ChangeQueue } from '../../../dist/client/cache/changes/change-queue.js'
import { waitFor } from '../../../dist/client/cache/changes/change-waits.js'
import { now } from '../../../dist/runtime/threads/clock.js'
import { elastic, fixed } from './deadlines.js'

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

test('changes that repeat each other are combined, and the rest are applied in call order', async () => {
  const { applied, call, next } = open()
  const names = ['set 1', 'set 2', 'delete 3', 'delete 4', 'set 5', 'set 6']
  const calls = names.map((name) => call(name))
  void call('set other', 'other key')
  expect(applied).toEqual(['set 1', 'set other'])
  for (let step = 0; step < 5; step++) (await next()).resolve(true)
  const results = await Promise.all(calls)
  expect(applied.slice(2)).toEqual(['set 2', 'delete 4', 'set 6'])
  expect([results[2], results[3]]).toEqual([true, false])
})

test.each([
  ['succeed', true],
  ['fail', false],
])('combining alters no result of any sequence of up to 9 changes whose sets %s', async (_name, isStored) => {
  const run = async (kinds: string[], isCombined: boolean) => {
    const queue = new ChangeQueue()
    let value: number | undefined = -1
    let writes = 0
    const results = []
    for (const [at, kind] of kinds.entries()) {
      const apply = async () => {
        writes++
        const existed = value !== undefined
        value = kind === 's' && isStored ? at : undefined
        if (kind === 's' && !isStored) throw new Error('down')
        return kind === 'd' ? existed : undefined
      }
      const result = queue.run('cache', 'key', { isDelete: kind === 'd', deadline: fixed(), apply })
      results.push(result.catch(() => 'failed'))
      if (!isCombined) await results.at(-1)
    }
    const all = await Promise.all(results)
    if (isCombined) expect(writes).toBeLessThanOrEqual(5)
    return [all, value]
  }
  for (let bits = 2; bits < 1_024; bits++) {
    const kinds = Array.from(bits.toString(2).slice(1), (bit) => (bit === '1' ? 's' : 'd'))
    expect(await run(kinds, true), kinds.join('')).toEqual(await run(kinds, false))
  }
})

test.each([
  ['succeeds', true],
  ['fails', false],
  ['ends without its node', false],
])('when a change %s, the deadline of the next one moves: %s', async (how, moves) => {
  // The previous test has blocked the event loop, and a deadline would excuse the rest of that pause.
  await sleep(1)
  const { call, next } = open()
  const [first, second] = [elastic(5_000), elastic(5_000)]
  const calls = Promise.allSettled([call('set 1', 'key', first), call('set 2', 'key', second)])
  if (how === 'ends without its node') first.end(false)
  ;(await next())[how === 'fails' ? 'reject' : 'resolve']()
  const running = await next()
  expect(second.forStep().endsAt(now()) > second.earliestEnd).toBe(moves)
  running.resolve()
  await calls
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

test('a call keeps its deadline behind a change that ends later, and is still applied in its turn', async () => {
  const { applied, call, next } = open()
  void call('set 1')
  await expect(call('delete 2', 'key', fixed(1))).rejects.toMatchObject({ code: 'deadline' })
  for (let step = 0; step < 2; step++) (await next()).resolve()
  expect(applied).toEqual(['set 1', 'delete 2'])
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

test('only the time in a tier is left out, for a change and for those behind it', async () => {
  const queue = new ChangeQueue()
  const deadlines = [fixed(), fixed()]
  const before = deadlines.map(({ earliestEnd }) => earliestEnd)
  let [tierMs, otherMs] = [0, 0]
  const apply = async (turn) => {
    const calledAt = now()
    await sleep(30)
    otherMs = now() - calledAt
    await turn.inTier(sleep(30))
    tierMs = now() - calledAt - otherMs
  }
  await Promise.all([
    queue.run('cache', 'key', { isDelete: false, deadline: deadlines[0], apply }),
    queue.run('cache', 'key', { isDelete: true, deadline: deadlines[1], apply: async () => true }),
  ])
  for (const [at, { earliestEnd }] of deadlines.entries()) {
    expect(earliestEnd - before[at]).toBeGreaterThan(25)
    expect(earliestEnd - before[at]).toBeLessThanOrEqual(tierMs)
  }
})

test('a pause of the thread is excused, and with the default timeout so is a queue that moves', async () => {
  const paused = [fixed(1_100), elastic(1_100)].map((deadline) =>
    waitFor(
      deadline,
      sleep(0).then(() => sleep(220, 'done')),
      'the store',
    ),
  )
  block(1_400)
  expect(await Promise.all(paused)).toEqual(['done', 'done'])

  let steps = 0
  const progress = () => ++steps <= 8
  await expect(waitFor(fixed(1), never, 'the holder', { progress })).rejects.toThrow('the holder did not')
  expect(steps).toBeLessThan(8)
  await expect(waitFor(elastic(5), never, 'the holder', { progress })).rejects.toThrow('the holder did not')
  expect(steps).toBeGreaterThan(8)
})

test("a holder that responds keeps a change waiting, but does not move the change's own deadline", async () => {
  const deadline = elastic(5)
  let replies = 0
  const waited = waitFor(deadline, never, 'the holder', { replies: () => Math.min(8, ++replies) })
  await expect(waited).rejects.toMatchObject({ code: 'deadline' })
  expect(replies).toBeGreaterThan(8)
  expect(deadline.endsAt(deadline.begunAt)).toBeLessThan(now())
})
