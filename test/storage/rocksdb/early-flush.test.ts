// Only a small store under a light load flushes its memtable early.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Database } from '../../../dist/storage/rocksdb/binding.js'
import { EarlyFlush } from '../../../dist/storage/rocksdb/early-flush.js'

const mib = 1024 * 1024

/** Writes once to a store of the given size, and returns what the store was asked to do. */
async function callsAfter({ written = 3 * mib, tables = mib, elapsedMs = 20_000, fails = false }) {
  const calls: string[] = []
  const database = {
    getProperty: async (name: string) => String(name.includes('mem-table') ? written : tables),
    async flush() {
      await sleep(1)
      calls.push('flush')
      if (fails) throw new Error('no space left on device')
    },
  }
  let now = 0
  const early = new EarlyFlush(
    database as Database,
    () => calls.push('switch'),
    () => now,
  )
  now += elapsedMs
  early.noteWritten([{ row: 'row', value: new Uint8Array(written) }])
  await early.running
  expect(early.running).toBeUndefined()
  return calls
}

test.each([
  ['a small store', {}],
  ['a store whose clock has stepped back', { elapsedMs: -3_600_000 }],
  ['a store whose flush fails', { fails: true }],
])('%s announces the new WAL, and then flushes early', async (_, store) => {
  expect(await callsAfter(store)).toEqual(['switch', 'flush'])
})

test.each([
  ['few writes', { written: mib }],
  ['a bulk load', { written: 9 * mib }],
  ['a large store', { tables: 100 * mib }],
  ['a store that was just checked', { elapsedMs: 1_000 }],
])('there is no early flush for %s', async (_, store) => {
  expect(await callsAfter(store)).toEqual([])
})
