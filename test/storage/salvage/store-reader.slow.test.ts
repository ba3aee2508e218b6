// The tolerant reader against files that the real engines wrote. A model knows every row. After any fault,
// the reader must agree with the model outside its gaps, and must find the objects that are still intact.

import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { Writer } from '../../../dist/base/bytes.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import { createRing, hashOf } from '../../../dist/core/ring/ring.js'
import { encodeFresh } from '../../../dist/core/versions/object-codec.js'
import { encodeMeta, metaRow } from '../../../dist/storage/meta.js'
import { redoRow, seal, writeObject } from '../../../dist/storage/redo-log/redo-record.js'
import { rocksDB } from '../../../dist/storage/rocksdb/binding.js'
import { partitionBounds } from '../../../dist/storage/row-keys.js'
import { allRows, isInGap } from '../../../dist/storage/salvage/gaps.js'
import { rowOfKey } from '../../../dist/storage/salvage/remnants.js'
import { newerOf, SortedChanges } from '../../../dist/storage/salvage/sorted-changes.js'
import { openStoreReader } from '../../../dist/storage/salvage/store-reader.js'
import { openSqliteStore } from '../../../dist/storage/sqlite/sqlite-store.js'
import type { Store, StoreKind, Write } from '../../../dist/storage/store.js'
import { seeds } from '../../support/runs.js'
import { availableStores } from '../../support/stores.js'
import { close, commit, deleteRange, openRocks, temporaryPlace } from '../store-calls.js'

const ring = createRing({ epoch: 1, partitions: 8, copies: 1, hash: 'halfsip', seed: [1, 2], nodes: [1] })
const place = temporaryPlace()
afterAll(place.remove)

/** Writes random batches, and remembers the result. */
class Model {
  readonly rows = new Map<string, Buffer>()
  sequence = 0
  private stamp = 0
  private readonly random = seededRandom(1)

  private object() {
    const key = `b\0key-${randomBelow(this.random, 900)}` as Key
    const stamp = ++this.stamp
    const bytesMax = stamp % 400 === 0 ? 70_000 : stamp % 10 === 0 ? 3000 : 300
    const value = Buffer.alloc(randomBelow(this.random, bytesMax), `<${stamp}>`)
    const sibling = {
      dot: { actor: 1, counter: stamp },
      stamp,
      expires: 0,
      deleted: false,
      encoding: 0x80,
      value,
    }
    const written = { key, row: rowOfKey(ring, key), value: encodeFresh(sibling, 1, hashOf(ring, key)) }
    this.rows.set(written.row, Buffer.from(written.value))
    return written
  }

  private commit(store: Store, writes: Write[]) {
    const fields = {
      incarnation: 1,
      storedUntil: 0,
      stampFloor: 0,
      clean: false,
      lacksSince: undefined,
      peers: [],
    }
    const meta = encodeMeta({ ...fields, sequence: ++this.sequence })
    return commit(store, [...writes, { row: metaRow, value: meta }], 'disk')
  }

  async writeRows(store: Store, partitionToDelete: number) {
    for (let batch = 0; batch < 4; batch++) {
      const writes = Array.from({ length: 100 }, (_, at) => {
        const { row, value } = this.object()
        if (at % 10 === 3) this.rows.delete(row)
        return { row, value: at % 10 === 3 ? undefined : value }
      })
      await this.commit(store, writes)
      if (batch !== 1) continue
      const { after, before } = partitionBounds(partitionToDelete)
      await deleteRange(store, after, before)
      for (const row of this.rows.keys()) if (row > after && row < before) this.rows.delete(row)
    }
  }

  async writeRecords(store: Store) {
    for (let batch = 0; batch < 6; batch++) {
      const writer = new Writer(1024)
      for (const { key, value } of Array.from({ length: 20 }, () => this.object()))
        writeObject(writer, key, hashOf(ring, key), value)
      // A batch with any other row takes its record into the engine.
      const other = batch === 2 ? [{ row: 'm:other', value: undefined }] : []
      await this.commit(store, [{ row: redoRow(this.sequence + 1), value: seal(writer) }, ...other])
    }
  }
}

const copy = (from: string, to: string) => cpSync(from, to, { recursive: true })

/** Leaves a crashed store in `dir/crashed`, and an older copy of it in `dir/older`. */
async function writeStore(kind: StoreKind, dir: string): Promise<Model> {
  const model = new Model()
  const live = join(dir, 'live')
  for (let incarnation = 0; incarnation < 7; incarnation++) {
    const { store } = await (kind === 'sqlite' ? openSqliteStore(live, {}) : openRocks(live))
    await model.writeRows(store, incarnation)
    if (incarnation === 6) await model.writeRecords(store)
    // SQLite would checkpoint when it closes, and RocksDB may compact until it closes.
    if (incarnation === 6 && kind === 'sqlite') copy(live, join(dir, 'crashed'))
    await close(store)
    if (incarnation === 2) copy(live, join(dir, 'older'))
  }
  if (kind === 'rocksdb') copy(live, join(dir, 'crashed'))
  return model
}

function flip(path: string, at: number, bit = 0): void {
  const bytes = readFileSync(path)
  bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at)
  writeFileSync(path, bytes)
}

describe.each(availableStores)('the tolerant reader of a %s store', (kind) => {
  const root = join(place.path, kind)
  const dir = join(root, 'work')
  const files = (pattern = /\.sst$|\.log$|MANIFEST|CURRENT|redo-|sqlite/) =>
    (readdirSync(dir, { recursive: true }) as string[])
      .filter((name) => pattern.test(name))
      .map((name) => join(dir, name))
      .sort()
  const reset = () => {
    rmSync(dir, { recursive: true, force: true })
    copy(join(root, 'crashed'), dir)
  }
  let model: Model
  beforeAll(async () => {
    model = await writeStore(kind, root)
  }, 60_000)
  beforeEach(reset)

  /** Checks what must hold after any fault, and counts the objects whose latest version was not found. */
  async function readAll(fault = '') {
    const contents = () => Buffer.concat(files().map((path) => readFileSync(path)))
    const before = contents()
    const reader = await openStoreReader(dir, { ring })
    // The files alone cannot reveal that they are an older copy, or that a log has lost its end.
    const last = reader.meta?.sequence ?? 0
    if (last < model.sequence)
      reader.reject(`the store ends at batch ${last}, but batch ${model.sequence} was acknowledged`)
    const rows = [...reader.rows()].filter(({ row }) => row !== metaRow)
    const { after, before: end } = partitionBounds(3)
    const names = rows.map(({ row }) => row)
    const partition = [...reader.rows(partitionBounds(3))].map(({ row }) => row)
    reader.close()
    expect(partition, fault).toEqual(names.filter((row) => row > after && row < end))
    expect(names, fault).toEqual([...new Set(names)].sort())
    const current = new Set(rows.flatMap(({ row, value }) => (model.rows.get(row)?.equals(value) ? row : [])))
    const lost = [...model.rows.keys()].filter((row) => !current.has(row))
    const wrong = rows.flatMap(({ row, isSuspect }) => (isSuspect || current.has(row) ? [] : row))
    expect([...wrong, ...lost.filter((row) => !isInGap(reader.gaps, row))], fault).toEqual([])
    expect(contents().equals(before), fault).toBe(true)
    const suspect = rows.filter(({ isSuspect }) => isSuspect).length
    return { lost: lost.length, suspect, gaps: reader.gaps, faults: reader.faults }
  }

  it('reads an intact store exactly, with both logs applied', async () => {
    expect(await readAll()).toEqual({ lost: 0, suspect: 0, gaps: [], faults: [] })
  })

  it('loses at most the objects that share a flipped bit, wherever it is', { timeout: 600_000 }, async () => {
    for (const seed of seeds(1, 200)) {
      const random = seededRandom(seed)
      const path = files()[seed % files().length] as string
      const { size } = statSync(path)
      const anywhere = randomBelow(random, size)
      // The headers of pages and blocks, and the ends of tables, are small but matter most.
      const places = [anywhere, anywhere - (anywhere % 4096) + (anywhere % 16), size - 1 - (anywhere % 300)]
      const at = Math.min(size - 1, places[randomBelow(random, 3)] as number)
      const bit = randomBelow(random, 8)
      flip(path, at, bit)
      const fault = `seed ${seed}: bit ${bit} of byte ${at} in ${path}`
      // Up to 16 keys share a prefix in a table, and SQLite verifies a record's 20 objects together.
      const lostMax = path.endsWith('.sst') ? 16 : /sqlite(-wal)?$/.test(path) ? 20 : 1
      expect((await readAll(fault)).lost, fault).toBeLessThanOrEqual(lostMax)
      flip(path, at, bit)
    }
  })

  it('states every loss after files are removed, truncated or overwritten', {
    timeout: 600_000,
  }, async () => {
    for (const seed of seeds(1, 120)) {
      reset()
      const random = seededRandom(seed)
      for (let faults = 0; faults <= seed % 2; faults++) {
        const path = files()[randomBelow(random, files().length)] as string
        const bytes = readFileSync(path)
        const at = randomBelow(random, bytes.length)
        if (seed % 3 === 0) rmSync(path)
        else if (seed % 3 === 1) truncateSync(path, at)
        else writeFileSync(path, bytes.fill(seed % 5, at, Math.min(bytes.length, at + 9000)))
      }
      await readAll(`seed ${seed}`)
    }
  })

  it('confines the gap of a corrupt value to its neighbors, and still finds those', async () => {
    const path = files(/\.sst$|sqlite-wal$/).at(-1) as string
    if (kind === 'sqlite') await close((await openSqliteStore(dir, {})).store)
    const target = path.replace(/-wal$/, '')
    const bytes = readFileSync(target)
    const isOnce = (value: Buffer) =>
      bytes.includes(value) && bytes.indexOf(value) === bytes.lastIndexOf(value)
    const [, victim] = [...model.rows].find(([row, value]) => row[2] === '\x03' && isOnce(value)) ?? []
    flip(target, bytes.indexOf(victim as Buffer) + 10)
    const { lost, suspect, gaps } = await readAll()
    expect([lost, gaps.length]).toEqual([1, 1])
    expect(suspect).toBeLessThan(100)
  })

  it.each([
    ['write-ahead log', /\.log$|-wal$/, kind === 'sqlite' ? 35 : 4],
    ['redo log', /redo-/, 2],
  ])('reads the remainder of a %s whose first record is corrupt', async (_, pattern, at) => {
    flip(files(pattern).at(-1) as string, at)
    expect(await readAll()).toMatchObject({ lost: 0, gaps: [allRows] })
  })

  it('vouches for nothing in an older copy, or in a missing folder', async () => {
    rmSync(dir, { recursive: true })
    expect((await openStoreReader(dir, { ring })).gaps).toEqual([allRows])
    copy(join(root, 'older'), dir)
    expect((await readAll()).gaps).toEqual([allRows])
  })

  if (kind === 'sqlite') {
    it('finds the leaves of trees whose roots are corrupt', async () => {
      await close((await openSqliteStore(dir, {})).store)
      for (const page of [1, 3, 4]) flip(join(dir, 'rows.sqlite'), (page - 1) * 4096)
      expect(await readAll()).toMatchObject({ lost: 0, gaps: [allRows] })
    })
    return
  }

  it('finds every object without a manifest and without the footers of the tables', async () => {
    for (const path of files(/MANIFEST/)) rmSync(path)
    for (const path of files(/\.sst$/)) truncateSync(path, statSync(path).size - 60)
    expect(await readAll()).toMatchObject({ lost: 0, gaps: [allRows] })
  })

  it('follows the newer manifest after an older folder was copied over the store', async () => {
    copy(join(root, 'older'), dir)
    expect(await readAll()).toMatchObject({ lost: 0, gaps: [], faults: [{ file: 'CURRENT' }] })
  })
})

it("the tolerant reader accepts RocksDB's checksums for blocks of every length class", async () => {
  for (const lengths of [
    [-1, 0, 12],
    [13, 60, 108],
    [109, 219, 220],
    [1003, 1004, 2027],
  ]) {
    const dir = join(place.path, `lengths${lengths[0]}`)
    const database = new (rocksDB())(dir, {})
    for (const [at, length] of lengths.entries()) {
      const batch = database.write({ autoDestroy: true })
      if (length < 0) batch.tryDeleteRange(Buffer.from('a'), Buffer.from('b'))
      else batch.tryPut(Buffer.from(`${at}`), Buffer.alloc(length, 'value'))
      await batch.flush()
      await database.flush()
    }
    await database.close()
    const reader = await openStoreReader(dir, { ring })
    expect(reader.faults).toEqual([])
    expect([...reader.rows()].map(({ value }) => value.length)).toEqual(lengths.filter((each) => each >= 0))
    reader.close()
  }
}, 60_000)

it('a log that exceeds the sort window is scanned repeatedly, and yields the newest change of each row', () => {
  const random = seededRandom(1)
  const log = Array.from({ length: 2000 }, (_, sequence) => {
    return { row: `${randomBelow(random, 500)}`, sequence, value: undefined }
  })
  let scans = 0
  const sorted = new SortedChanges(
    (visit) => {
      scans++
      for (const change of log) visit(change)
    },
    newerOf,
    10_000,
  )
  const newest = [...new Map(log.map((change) => [change.row, change])).values()]
  expect([...sorted.within(allRows)]).toEqual(newest.sort((a, b) => (a.row < b.row ? -1 : 1)))
  expect(scans).toBeGreaterThan(9)
})
