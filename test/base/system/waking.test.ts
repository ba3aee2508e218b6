// Allocating shared memory, and waiting on one of its words.

import { expect, test } from 'vitest'
import { createSharedMemory } from '../../../dist/base/system/shared-memory.js'
import { blockUntilWoken, wakeWaiters, whenWoken } from '../../../dist/base/system/waking.js'

const word = () => new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)

test('a thread that waits for a word is woken through it', async () => {
  const words = word()
  await new Promise<void>((resolve) => {
    expect(whenWoken(words, 0, 0, resolve)).toBe(true)
    Atomics.store(words, 0, 1)
    wakeWaiters(words, 0)
  })
})

test('a thread does not wait when the word has changed since its last read', () => {
  const words = word()
  Atomics.store(words, 0, 1)
  expect(whenWoken(words, 0, 0, () => expect.unreachable())).toBe(false)
  blockUntilWoken(words, 0, 0)
})

test('a thread that blocks continues after its timeout', () => {
  const words = word()
  const startedAt = performance.now()
  blockUntilWoken(words, 0, 0, 50)
  // The margin allows for coarse system timers. A busy machine only makes the wait longer.
  expect(performance.now() - startedAt).toBeGreaterThan(30)
})

test('the error names the memory that the system cannot allocate', () => {
  expect(() => createSharedMemory('object buffer', 2 ** 52)).toThrow(
    'cannot allocate 4503599627370496 bytes of shared memory for the object buffer',
  )
})
