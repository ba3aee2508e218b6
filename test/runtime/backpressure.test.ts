// Writes wait for a flush that is behind, and for a disk that hangs until their deadline.

import { expect, test, vi } from 'vitest'
import { Backpressure } from '../../dist/runtime/backpressure.js'

const write = (key: string, bytes = 1) => ({
  deadline: 60_000,
  message: { type: 'replicate', key, object: { length: bytes } },
})

function behind() {
  const turn = {
    unflushedBytesLeft: -1,
    now: 0,
    get isFlushBehind() {
      return this.unflushedBytesLeft < 0
    },
  }
  const reportHang = vi.fn()
  const backpressure = new Backpressure(turn, turn, { isEnding: false, busySince: 0 }, reportHang)
  const release = () => {
    const keys = []
    backpressure.release((envelope) => backpressure.holds(envelope) || keys.push(envelope.message.key))
    return keys
  }
  return { turn, backpressure, release, reportHang }
}

test('reads pass the waiting writes, but later writes do not', () => {
  const { turn, backpressure, release } = behind()
  expect(backpressure.holds(write('a'))).toBe(true)
  expect(backpressure.holds({ message: { type: 'fetch' } })).toBe(false)
  expect(release()).toEqual([])
  turn.unflushedBytesLeft = 1_000
  expect(backpressure.holds(write('b'))).toBe(true)
  expect(release()).toEqual(['a', 'b'])
  expect(backpressure.holds(write('c'))).toBe(false)
})

test('a batch of three seconds is reported, and each write waits until its own deadline', () => {
  const { turn, backpressure, release, reportHang } = behind()
  backpressure.holds(write('copy'))
  backpressure.holds({ deadline: 5_000, message: { type: 'put', key: 'put', value: { length: 1 } } })
  expect(backpressure.nextDue()).toBe(3_000)
  turn.now = 3_000
  expect(release()).toEqual([])
  expect(reportHang).toHaveBeenCalledOnce()
  turn.now = 4_800
  expect(release()).toEqual(['put'])
  turn.now = 60_001
  expect(release()).toEqual(['copy'])
  turn.unflushedBytesLeft = 1_000
  expect(backpressure.nextDue()).toBeUndefined()
})

test('less than 32 MiB of writes wait', () => {
  const { backpressure } = behind()
  for (let at = 0; at < 100; at++) backpressure.holds(write('a', 1024 * 1024))
  expect(backpressure.messages).toBe(31)
})

test('each waiting write reads its row once, and keeps its place', () => {
  const { turn, backpressure } = behind()
  const keys = Array.from({ length: 400 }, (_, at) => `k${at}`)
  for (const key of keys) backpressure.holds(write(key, 1_000))
  const read = []
  while (backpressure.messages > 0) {
    turn.unflushedBytesLeft = 10_000
    const reading = []
    backpressure.release((envelope) => {
      backpressure.reserve(envelope)
      reading.push(envelope)
    })
    for (const envelope of reading) {
      read.push(envelope.message.key)
      if (!backpressure.holdsAfterRead(envelope)) turn.unflushedBytesLeft -= 1_000
    }
  }
  expect(read).toEqual(keys)
})

test('a write whose space was taken during its read waits again', () => {
  const { backpressure } = behind()
  backpressure.reserve(write('a'))
  expect(backpressure.holdsAfterRead(write('a'))).toBe(true)
})
