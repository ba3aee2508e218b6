// A restarted node restores the newest version of each key from the log: into memory, or into its row if
// memory has no room. Hints are restored like objects, and objects already in memory are skipped. Unreadable
// parts of the log are reported.

import { describe, expect, it } from 'vitest'
import { crc32 } from '../../../dist/base/crc.js'
import { hintKey } from '../../../dist/core/protocol/hint.js'
import { RecordEncoder } from '../../../dist/runtime/commit/record-encoder.js'
import { restoreRedo } from '../../../dist/runtime/restart/replay-log.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { createMemoryStore, type MemoryStore } from '../../../dist/storage/memory-store.js'
import { redoRow } from '../../../dist/storage/redo-log/redo-record.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import { unsoundRow } from '../../../dist/storage/tree-rows.js'
import { key } from '../hand-driven.js'

const tasks: (() => void)[] = []
const partitionOf = (hash: number) => hash % 16

function answer(): void {
  for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task()
}

function storeWith(...batches: ((log: RecordEncoder) => void)[]): MemoryStore {
  const store = createMemoryStore((task) => void tasks.push(task))
  const log = new RecordEncoder()
  batches.forEach((fill, index) => {
    fill(log)
    store.commit([{ row: redoRow(index + 1), value: log.take() }], 'disk', () => {})
  })
  answer()
  return store
}

function restore(store: MemoryStore, memory: ObjectBuffer): Error | undefined {
  let found: { readonly error: Error | undefined; readonly corruption: Error | undefined } | undefined
  restoreRedo({ store, memory, partitionOf }, (error, corruption) => {
    found = { error, corruption }
  })
  answer()
  expect(found?.error).toBeUndefined()
  expect(memory.isLogRestored).toBe(true)
  return found?.corruption
}

function fresh(bytes = 256 * 1024): ObjectBuffer {
  return new ObjectBuffer(createObjectBuffer(bytes))
}

/** Returns the text with a trailing checksum, like a stored object. */
function whole(text: string, hash: number): Buffer {
  const bytes = Buffer.alloc(Math.max(3, text.length) + 4, ' ')
  bytes.write(text)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4), hash), bytes.length - 4)
  return bytes
}

const text = (bytes: Uint8Array | undefined) =>
  bytes && Buffer.from(bytes.subarray(0, -4)).toString().trimEnd()

describe('a restarted node', () => {
  it('restores the newest version of each key as unflushed, unless it was deleted or has a row', () => {
    const store = storeWith(
      (log) => {
        for (const name of ['a', 'b', 'c', 'd']) log.object(key(name), 1, whole(`${name}1`, 1))
      },
      (log) => {
        log.object(key('a'), 1, whole('a2', 1))
        log.deleted(key('b'))
        log.rowWritten(key('c'))
        log.deleted(key('d'))
        log.object(key('d'), 1, whole('d2', 1))
      },
    )
    const memory = fresh()
    expect(restore(store, memory)).toBeUndefined()
    const found = ['a', 'b', 'c', 'd'].map((name) => text(memory.peek(key(name), 1)))
    expect(found).toEqual(['a2', undefined, undefined, 'd2'])
    expect(memory.unflushedObjects).toBe(2)
  })

  it('reads all pages of a long log', () => {
    const store = storeWith(
      ...Array.from({ length: 100 }, (_, at) => (log: RecordEncoder) => {
        log.object(key(`${at % 40}`), at % 40, whole(`${at}`, at % 40))
      }),
    )
    const memory = fresh()
    restore(store, memory)
    expect(memory.objects).toBe(40)
    for (let at = 60; at < 100; at++) expect(text(memory.peek(key(`${at % 40}`), at % 40))).toBe(`${at}`)
  })

  it('restores hints under their own keys', () => {
    const hint = hintKey(3, key('a'))
    const memory = fresh()
    restore(
      storeWith((log) => void log.object(hint, 5, whole('kept', 5))),
      memory,
    )
    expect(text(memory.peek(hint, 5))).toBe('kept')
    expect(memory.has(key('a'), 5)).toBe(false)
  })

  it('leaves adopted objects alone, because they are at least as new as the log', () => {
    const memory = fresh()
    memory.put(key('a'), 1, whole('newer', 1), 'unflushed')
    restore(
      storeWith((log) => void log.object(key('a'), 1, whole('older', 1))),
      memory,
    )
    expect(text(memory.peek(key('a'), 1))).toBe('newer')
  })

  it('does not read the log again once all of it is in memory', () => {
    const store = storeWith((log) => void log.object(key('a'), 1, whole('logged', 1)))
    const memory = fresh()
    restore(store, memory)
    memory.remove(key('a'), 1)
    restore(store, memory)
    expect(memory.has(key('a'), 1)).toBe(false)
  })
})

describe('an object that was corrupted before it was logged', () => {
  it('is restored to its row and not to memory, where its checksum would not be verified again', () => {
    const damaged = whole('damaged', 1)
    damaged[0] = 0
    const store = storeWith((log) => void log.object(key('a'), 1, damaged))
    const memory = fresh()
    restore(store, memory)
    expect(memory.has(key('a'), 1)).toBe(false)
    expect(store.peek(objectRow(partitionOf(1), key('a')))).toEqual(new Uint8Array(damaged))
  })
})

describe('when the log does not fit into memory', () => {
  it('rows are written directly, their partitions are marked for a rescan, and a later replay still works', () => {
    const names = Array.from({ length: 60 }, (_, at) => `k${at}`)
    const store = storeWith((log) => {
      names.forEach((name, at) => void log.object(key(name), at, whole(name.padEnd(2_000, '.'), at)))
      log.object(hintKey(2, key('k1')), 1, whole('.'.repeat(2_000), 1))
    })
    const memory = fresh(96 * 1024)
    restore(store, memory)
    // Far below the limit at which new writes are refused.
    expect(memory.unflushedBytes).toBeLessThan(memory.capacityBytes / 3)
    let rows = 0
    names.forEach((name, at) => {
      const row = store.peek(objectRow(partitionOf(at), key(name)))
      expect(text(memory.peek(key(name), at) ?? row)?.startsWith(name)).toBe(true)
      if (row === undefined) return
      rows++
      expect(store.peek(unsoundRow(partitionOf(at)))).toBeDefined()
    })
    expect(rows).toBeGreaterThan(20)
    // In the following incarnation, one of the keys is overwritten and another is deleted.
    const log = new RecordEncoder()
    log.object(key('k59'), 59, whole('newer', 59))
    log.deleted(key('k58'))
    const deleted = { row: objectRow(partitionOf(58), key('k58')), value: undefined }
    store.commit([deleted, { row: redoRow(2), value: log.take() }], 'disk', () => {})
    answer()
    const larger = fresh(1024 * 1024)
    restore(store, larger)
    expect(text(larger.peek(key('k59'), 59))).toBe('newer')
    expect(larger.has(key('k58'), 58)).toBe(false)
    expect(store.peek(objectRow(partitionOf(58), key('k58')))).toBeUndefined()
  })
})

describe('an unreadable log', () => {
  it('is reported if a row is corrupt, and the records of other rows are restored', () => {
    const store = storeWith(
      (log) => void log.object(key('a'), 1, whole('a1', 1)),
      (log) => void log.object(key('b'), 1, whole('b1', 1)),
      (log) => void log.object(key('c'), 1, whole('c1', 1)),
    )
    const damaged = Uint8Array.from(store.peek(redoRow(2)) as Uint8Array)
    damaged[3] = (damaged[3] as number) ^ 1
    store.commit([{ row: redoRow(2), value: damaged }], 'disk', () => {})
    const memory = fresh()
    expect(restore(store, memory)?.message).toMatch(/invalid redo row/)
    expect(['a', 'b', 'c'].map((name) => memory.has(key(name), 1))).toEqual([true, false, true])
  })

  it('is an error if the store cannot be read, and is left for the next incarnation to replay', () => {
    const store = storeWith((log) => void log.object(key('a'), 1, whole('a1', 1)))
    store.close(() => {})
    const memory = fresh()
    let failure: Error | undefined
    restoreRedo({ store, memory, partitionOf }, (error) => {
      failure = error
    })
    answer()
    expect(failure).toBeDefined()
    expect(memory.isLogRestored).toBe(false)
  })
})
