// Tests recovery when the store has lost rows that are still in the previous incarnation's memory. Every
// object that counts as flushed must have a row again.

import { expect, test } from 'vitest'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { rewriteRows } from '../../../dist/runtime/restart/recover.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { createMemoryStore } from '../../../dist/storage/memory-store.js'
import { redoRow } from '../../../dist/storage/redo-log/redo-record.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import { key } from '../hand-driven.js'

const objects = 3_000
const keyOf = (i: number) => key(`k${i}`)
const hashOf = (i: number) => Math.imul(i + 1, 0x9e37_79b1) >>> 0
const isVolatile = (i: number) => i % 10 === 0
const isUnflushed = (i: number) => i % 10 === 1

/** Returns a buffer with flushed, unflushed and volatile objects. */
function filled(): ObjectBuffer {
  const memory = new ObjectBuffer(createObjectBuffer(4 * 1024 * 1024))
  for (let i = 0; i < objects; i++) {
    const dot = { actor: 1, counter: i + 1 }
    const encoding = withMode(1, 'last-write-wins', isVolatile(i), 3)
    const sibling = { dot, stamp: i + 1, expires: 0, deleted: false, encoding, value: Buffer.alloc(50, i) }
    const object = encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hashOf(i))
    memory.put(
      keyOf(i),
      hashOf(i),
      object,
      isVolatile(i) ? 'volatile' : isUnflushed(i) ? 'unflushed' : 'flushed',
    )
  }
  return memory
}

const numbers = Array.from({ length: objects }, (_, i) => i)

test('rewrites the rows of all non-volatile objects, and deletes the older log that could replace them', () => {
  const tasks: (() => void)[] = []
  const store = createMemoryStore((task) => void tasks.push(task))
  store.commit([{ row: redoRow(7), value: Buffer.from('older') }], 'os', () => {})
  const memory = filled()
  let ended = 0
  rewriteRows({ store, memory, partitionOf: () => 0 }, (error) => {
    expect(error).toBeUndefined()
    ended++
  })
  for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task()
  expect(ended).toBe(1)
  expect(store.peek(redoRow(7))).toBeUndefined()
  for (const i of numbers) {
    const row = store.peek(objectRow(0, keyOf(i)))
    if (isVolatile(i)) expect(row).toBeUndefined()
    else
      expect(Buffer.from(row as Uint8Array)).toEqual(
        Buffer.from(memory.peek(keyOf(i), hashOf(i)) as Uint8Array),
      )
  }
})

test('drops only the flushed objects if memory is too large to rewrite', () => {
  const store = createMemoryStore(() => {})
  const memory = filled()
  memory.hasAllRows = true
  const large = Object.create(memory, { liveBytes: { value: 2 ** 31 } }) as ObjectBuffer
  rewriteRows({ store, memory: large, partitionOf: () => 0 }, () => {})
  const left = numbers.filter((i) => memory.has(keyOf(i), hashOf(i)))
  expect(left).toEqual(numbers.filter((i) => isVolatile(i) || isUnflushed(i)))
  expect(memory.hasAllRows).toBe(false)
  expect(memory.unflushedObjects).toBe(left.length / 2)
})
