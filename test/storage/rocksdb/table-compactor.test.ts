// RocksDB is compacted only when that frees much space, takes a bounded time, and cannot harm the store.

import { tmpdir } from 'node:os'
import { expect, test } from 'vitest'
import { Compaction } from '../../../dist/storage/compaction.js'
import type { Database } from '../../../dist/storage/rocksdb/binding.js'
import { manualBytesMax, TableCompactor } from '../../../dist/storage/rocksdb/table-compactor.js'

const mib = 1024 * 1024

function storeAfterDeleting({
  deleted = 4 * mib,
  tables = 9 * mib,
  unflushed = 0,
  isHealthy = true,
  isLocked = false,
  fails = false,
  timeLeft = 750,
}) {
  const calls: string[] = []
  const synced: (Uint8Array | undefined)[] = []
  const sizes: Record<string, number> = {
    'rocksdb.live-sst-files-size': tables,
    'rocksdb.cur-size-all-mem-tables': unflushed,
  }
  const database = {
    getProperty: async (name: string) => String(sizes[name] ?? 0),
    flush: async () => void calls.push('flush'),
    async compactRange() {
      if (fails) throw new Error('block checksum mismatch')
      calls.push('compact')
    },
  }
  const compactor = new TableCompactor(database as Database, tmpdir(), () => {})
  const compaction = new Compaction(compactor, {
    commit([write], level, done) {
      if (level === 'disk') synced.push(write?.value)
      done(undefined)
    },
    trimLog() {},
  })
  const writes = [{ row: 'o\0\0key', value: undefined, replacedBytes: deleted }]
  const row = compactor.count(writes)
  compaction.noteWritten(writes)
  async function close(): Promise<string[]> {
    const unlock = () => void calls.push('unlock')
    compaction.start({ isHealthy: () => isHealthy, tryLock: () => !isLocked, unlock }, false)
    let checks = 0
    await compaction.finish(() => (checks++ < 5 ? timeLeft : 0))
    return calls
  }
  return { compactor, row, synced, close }
}

test.each([
  ['has much garbage', {}, ['flush', 'compact', 'unlock']],
  ['is mostly live', { tables: 13 * mib }, []],
  ['has under a megabyte of garbage', { deleted: mib / 2, tables: mib }, []],
  ['is large', { deleted: manualBytesMax, tables: 2 * manualBytesMax }, ['flush', 'unlock']],
  ['has too little time', { deleted: 200 * mib, tables: 400 * mib }, ['flush', 'unlock']],
  [
    'was given more time',
    { deleted: 200 * mib, tables: 400 * mib, timeLeft: 60_000 },
    ['flush', 'compact', 'unlock'],
  ],
  ['is corrupt', { isHealthy: false }, []],
  ['never gets the lock', { isLocked: true }, []],
  ['has too little free space', { unflushed: 2 ** 60 }, ['unlock']],
  ['fails to compact', { fails: true }, ['flush', 'unlock']],
])('closing a store that %s does only the work that is safe and useful', async (_, store, calls) => {
  expect(await storeAfterDeleting(store).close()).toEqual(calls)
})

test('an open store is not compacted if new objects have replaced the deleted ones, as in a queue', async () => {
  const { compactor } = storeAfterDeleting({})
  expect(await compactor.isDue(mib, false)).toBe(false)
  expect(await compactor.isDue(4 * mib, false)).toBe(true)
})

test('the estimate survives a restart, unless its row is unreadable, and a compaction resets it', async () => {
  const { compactor, close } = storeAfterDeleting({ deleted: 0 })
  for (const row of [new Error('corrupt'), Buffer.from('text'), undefined])
    await compactor.load({ read: (_rows, done) => done(undefined, [row]) })
  expect(compactor.garbageBytes()).toBe(0)
  await compactor.load({ read: (_rows, done) => done(undefined, [storeAfterDeleting({}).row]) })
  expect(compactor.garbageBytes()).toBe(4 * mib)
  await close()
  expect(compactor.garbageBytes()).toBe(0)
})

test('a compaction that always fails is retried after a restart, but not after every restart', async () => {
  let { row } = storeAfterDeleting({ deleted: 9 * mib })
  const attempts: boolean[] = []
  for (let restart = 0; restart < 4; restart++) {
    const { compactor, synced, close } = storeAfterDeleting({ deleted: 0, fails: true })
    await compactor.load({ read: (_rows, done) => done(undefined, [row]) })
    attempts.push((await close()).includes('flush'))
    row = synced.at(-1) ?? row
  }
  expect(attempts).toEqual([true, true, false, false])
})

test('steady writes and deletes make a compaction due after a short run, but not after a long one', async () => {
  const { compactor } = storeAfterDeleting({ deleted: 0 })
  const put = { row: 'o\0\0key', value: new Uint8Array(mib) }
  const remove = { row: put.row, value: undefined, replacedBytes: mib }
  for (let round = 0; round < 10; round++) compactor.count([put, remove])
  expect(compactor.garbageBytes()).toBe(10 * mib)
  for (let round = 0; round < 200; round++) compactor.count([put, remove])
  expect(await compactor.isDue(0, true)).toBe(false)
  expect(String(compactor.count([put]))).toBe('0')
  compactor.count([remove, remove, remove])
  expect(await compactor.isDue(0, true)).toBe(true)
})
