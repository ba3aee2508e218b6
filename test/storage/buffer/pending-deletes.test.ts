// An object is removed from memory before its row is deleted. If the node dies in between, its next
// incarnation finds the row, so the adopted memory must not claim to hold every row of the store.

import { describe, expect, it } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'

function bufferWithOne(): { memory: SharedArrayBuffer; buffer: ObjectBuffer } {
  const memory = createObjectBuffer(256 * 1024)
  const buffer = new ObjectBuffer(memory)
  buffer.hasAllRows = true
  buffer.put('b\0k' as Key, 7, Buffer.from('value'), 'flushed')
  return { memory, buffer }
}

describe('a deleted object', () => {
  it('may come back from the store if the node dies before its row is deleted', () => {
    const { memory, buffer } = bufferWithOne()
    buffer.hasUncommittedDeletes = true
    buffer.remove('b\0k' as Key, 7)
    const successor = new ObjectBuffer(memory)
    successor.adopt(() => true)
    expect(successor.hasAllRows).toBe(false)
    expect(successor.hasUncommittedDeletes).toBe(false)
  })

  it('is gone once its row is deleted', () => {
    const { memory, buffer } = bufferWithOne()
    buffer.hasUncommittedDeletes = true
    buffer.remove('b\0k' as Key, 7)
    buffer.hasUncommittedDeletes = false
    const successor = new ObjectBuffer(memory)
    successor.adopt(() => true)
    expect(successor.hasAllRows).toBe(true)
  })
})
