// Writes wait for a flush that is behind, but not for a disk that hangs.

import { expect, test } from 'vitest'
import { Backpressure } from '../../src/runtime/backpressure.js'

const write = (key: string, bytes = 1) => ({ message: { type: 'replicate', key, object: { length: bytes } } })

function behind() {
  const turn = { isFlushBehind: true, now: 0 }
  const backpressure = new Backpressure(turn, { isEnding: false, busySince: 0 })
  const release = () => {
    const keys = []
    backpressure.release((envelope) => backpressure.holds(envelope) || keys.push(envelope.message.key))
    return keys
  }
  return { turn, backpressure, release }
}

test('reads pass the waiting writes, but later writes do not', () => {
  const { turn, backpressure, release } = behind()
  expect(backpressure.holds(write('a'))).toBe(true)
  expect(backpressure.holds({ message: { type: 'fetch' } })).toBe(false)
  expect(release()).toEqual([])
  turn.isFlushBehind = false
  expect(backpressure.holds(write('b'))).toBe(true)
  expect(release()).toEqual(['a', 'b'])
  expect(backpressure.holds(write('c'))).toBe(false)
})

test('the wait ends when one batch has taken three seconds', () => {
  const { turn, backpressure, release } = behind()
  backpressure.holds(write('a'))
  expect(backpressure.nextDue()).toBe(3_000)
  turn.now = 3_000
  expect(release()).toEqual(['a'])
  expect(backpressure.nextDue()).toBeUndefined()
})

test('less than 32 MiB of writes wait', () => {
  const { backpressure } = behind()
  for (let at = 0; at < 100; at++) backpressure.holds(write('a', 1024 * 1024))
  expect(backpressure.messages).toBe(31)
})
