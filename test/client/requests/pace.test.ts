// Tests the time budget through which calls without I/O let the event loop turn.

import { expect, test } from 'vitest'
import { Pace, stepsPerReading } from '../../../dist/client/requests/pace.js'

function spentPace(): Pace {
  const pace = new Pace()
  void pace.nextTurn()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3)
  expect(pace.isSpent(stepsPerReading + 1)).toBe(true)
  return pace
}

test('a spent budget stays spent through any number of microtasks, until the event loop has turned', async () => {
  const pace = spentPace()
  for (let step = 0; step < 3 * stepsPerReading; step++) {
    await Promise.resolve()
    expect(pace.isSpent()).toBe(true)
  }
  await pace.nextTurn()
  expect(pace.isSpent()).toBe(false)
})

test('results that wait for the next turn settle in call order', async () => {
  const pace = spentPace()
  const order: number[] = []
  const calls = Array.from({ length: 3 * stepsPerReading }, (_, at) => at)
  const results = calls.map((at) => pace.resolve(at).then((value) => order.push(value)))
  for (const _ of calls) await Promise.resolve()
  expect(order).toEqual([])
  await Promise.all(results)
  expect(order).toEqual(calls)
})
