// The SQLite store: the store contract, large values, locks, crashes, corrupt files and the order of its
// system calls.

import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeEach, describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { metaRow } from '../../../dist/storage/meta.js'
import { redoRow } from '../../../dist/storage/redo-log/redo-record.js'
import { sqlite } from '../../../dist/storage/sqlite/binding.js'
import {
  openSqliteStore,
  openSqliteStoreToRead,
  type SqliteOptions,
} from '../../../dist/storage/sqlite/sqlite-store.js'
import { isCorruption, isDiskFull, type Store } from '../../../dist/storage/store.js'
import { seeds } from '../../support/runs.js'
import { Child, hasStrace, script } from '../children.js'
import {
  close,
  commit,
  deleteRange,
  put,
  read,
  readTexts,
  remove,
  rowsOf,
  temporaryPlace,
  text,
  walkTexts,
} from '../store-calls.js'
import { storeContract } from '../store-contract.js'
import { parseStrace } from '../strace-log.js'

const place = temporaryPlace()
let count = 0
const newDirectory = () => join(place.path, `${++count}`, 'objects')
let dir: string
beforeEach(() => {
  dir = newDirectory()
})
afterAll(place.remove)

const open = async (options: SqliteOptions = {}, at = dir) => (await openSqliteStore(at, options)).store
const database = () => join(dir, 'rows.sqlite')
const keyOf = (number: number) => `k${String(number).padStart(6, '0')}`
const numbers = (length: number) => Array.from({ length }, (_, number) => number)

async function openWith(rows: readonly string[]): Promise<Store> {
  const store = await open({ checkpointBytes: 300_000 })
  await commit(
    store,
    rows.map((row) => put(row, 'v'.repeat(100))),
  )
  return store
}

function childArguments(plan: object): string[] {
  const module = new URL('../../../dist/storage/sqlite/sqlite-store.js', import.meta.url).href
  return [script('commit-child.mjs'), module, JSON.stringify({ dir, writes: 3, bytes: 400, ...plan })]
}

describe('the contract', () => {
  storeContract('the SQLite store', () => open({}, newDirectory()))
  storeContract('the SQLite store with a checkpoint after every commit', () =>
    open({ checkpointBytes: 1 }, newDirectory()),
  )
})

describe('a SQLite store', () => {
  it.each(seeds(1, 5))(
    'agrees with a map for values of all sizes, across openings (seed %i)',
    async (seed) => {
      const random = seededRandom(seed)
      const below = (limit: number) => Math.floor(random() * limit)
      const model = new Map<string, string>()
      for (let opening = 0; opening < 3; opening++) {
        const store = await open({ checkpointBytes: 200_000 })
        for (let step = 0; step < 30; step++) {
          const writes = numbers(below(40)).map(() => {
            const size = [0, below(100), 940 + below(30), below(20_000)][below(4)] as number
            const value = String.fromCharCode(below(256)).repeat(size)
            return below(5) === 0 ? remove(keyOf(below(200))) : put(keyOf(below(200)), value)
          })
          await commit(store, writes)
          for (const { row, value } of writes) {
            if (value === undefined) model.delete(row)
            else model.set(row, text(value) as string)
          }
          const [from, to] = [keyOf(below(200)), keyOf(below(20))]
          await deleteRange(store, from, to)
          for (const row of model.keys()) if (row >= from && row < to) model.delete(row)
        }
        expect(await walkTexts(store, 'k', 'l', 1_000)).toEqual(
          [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
        )
        await close(store)
      }
    },
  )

  it('frees the space of values that were overwritten or deleted, and bounds its log', async () => {
    const store = await open({ checkpointBytes: 1_000_000 })
    for (const value of ['a', 'b', 'c'])
      await commit(
        store,
        numbers(600).map((at) => put(keyOf(at), value.repeat(10_000))),
      )
    expect(statSync(database()).size).toBeGreaterThan(6e6)
    expect(statSync(database()).size).toBeLessThan(8e6)
    expect(statSync(`${database()}-wal`).size).toBeLessThan(1e6)
    await commit(store, [...numbers(20).map((at) => put(keyOf(at), 'small')), remove(keyOf(20))])
    await deleteRange(store, keyOf(21), 'l')
    for (const at of numbers(10)) await commit(store, [put(keyOf(at), 'later')])
    await close(store)
    expect(statSync(database()).size).toBeLessThan(50_000)
  })

  it('lets the event loop run during a large commit, and hides the commit until it is complete', async () => {
    const store = await open()
    const rows = numbers(20_000).map(keyOf)
    const ends = [rows[0], rows.at(-1)] as string[]
    let isDone = false
    const writes = rows.map((row) => put(row, 'v'))
    const committing = commit(store, writes).then(() => (isDone = true))
    const reads = []
    while (!isDone) {
      reads.push(readTexts(store, ...ends))
      await new Promise(setImmediate)
    }
    await committing
    expect(reads.length).toBeGreaterThan(30)
    for (const [first, last] of await Promise.all(reads)) expect(first).toBe(last)
    await close(store)
  })

  it.each([
    'ANALYZE',
    'VACUUM',
    'REINDEX',
    'PRAGMA optimize',
    'PRAGMA journal_mode = DELETE',
    'CREATE VIEW keys AS SELECT key FROM entries',
  ])('keeps its rows after another program has run %s', async (sql) => {
    await close(await openWith(numbers(100).map(keyOf)))
    const connection = new (sqlite().DatabaseSync)(database(), { readOnly: false })
    connection.exec(sql)
    connection.close()
    const store = await open()
    await commit(store, [put('new', 'v')], 'disk')
    expect(await rowsOf(store)).toHaveLength(101)
    await close(store)
  })

  it('is locked against this and other processes', async () => {
    const store = await open()
    await expect(open()).rejects.toMatchObject({ code: 'data-dir-locked' })
    const other = () =>
      execFileSync(process.execPath, childArguments({ count: 1, level: 'os' }), { stdio: 'pipe' })
    expect(other).toThrow('data-dir-locked')
    await close(store)
    expect(String(other())).toBe('DONE 1\nCLOSED\n')
  })

  it('serves its rows and log records on a full disk, and refuses writes', async () => {
    const store = await open()
    await commit(store, [put('a', '1')])
    await commit(store, [put(redoRow(1), 'record'), put(metaRow, 'meta')])
    await close(store)
    const before = readFileSync(database())
    const readable = await openSqliteStoreToRead(dir, {}, new Error('ENOSPC: no space left on device'))
    expect(await readTexts(readable, 'a', 'b', metaRow)).toEqual(['1', undefined, 'meta'])
    expect(await walkTexts(readable, redoRow(0), redoRow(2), 10)).toEqual([[redoRow(1), 'record']])
    expect(await commit(readable, [put('b', '2')]).catch(isDiskFull)).toBe(true)
    await close(readable)
    expect(readFileSync(database()).equals(before)).toBe(true)
  })

  it.each(['os', 'disk'])(
    'keeps every commit that was acknowledged at level %s through kill -9',
    async (level) => {
      const child = new Child(
        process.execPath,
        childArguments({ level, options: { checkpointBytes: 100_000 } }),
      )
      await child.line('DONE 60')
      await child.kill()
      const { store, corruption } = await openSqliteStore(dir, {})
      expect(corruption).toBeUndefined()
      const last = Number(await readTexts(store, 'last'))
      expect(last).toBeGreaterThanOrEqual(Number(child.lines.at(-1)?.split(' ')[1]))
      expect(await rowsOf(store)).toHaveLength(last * 3 + 1)
      await close(store)
    },
  )
})

describe('the deletion of a large range in a SQLite store', () => {
  const rows = numbers(20_000).map(keyOf)

  it('lets other commits pass, and bounds the write-ahead log', async () => {
    const store = await openWith(rows)
    let isDone = false
    const deleting = deleteRange(store, 'k', 'l').then(() => (isDone = true))
    let commits = 0
    for (; !isDone; commits++) {
      await commit(store, [put('other', 'v')], 'disk')
      expect(await readTexts(store, keyOf(0))).toEqual([undefined])
      expect(statSync(`${database()}-wal`).size).toBeLessThan(700_000)
    }
    await deleting
    expect(commits).toBeGreaterThan(5)
    expect(await rowsOf(store)).toEqual(['other'])
    await close(store)
  })

  it('keeps a later write within the range, even if the store is closing', async () => {
    const store = await openWith(rows)
    await Promise.all([
      deleteRange(store, 'k', 'l'),
      commit(store, [put(keyOf(19_999), 'later')]),
      close(store),
    ])
    const reopened = await open()
    expect(await walkTexts(reopened, 'k', 'l', 10)).toEqual([[keyOf(19_999), 'later']])
    await close(reopened)
  })

  it('does not delay closing, and leaves the end of the range', async () => {
    const store = await openWith(rows)
    const [error] = await Promise.all([deleteRange(store, 'k', 'l').catch((thrown) => thrown), close(store)])
    expect(error).toMatchObject({ code: 'closed' })
    const reopened = await open()
    const left = (await walkTexts(reopened, 'k', 'l', rows.length)).map(([row]) => row)
    expect(left).toEqual(rows.slice(1_024))
    await close(reopened)
  })

  it('is never overtaken if it deletes records of the redo log', async () => {
    const store = await openWith(numbers(5_000).map((at) => redoRow(at + 1)))
    void deleteRange(store, redoRow(1), redoRow(4_000))
    await deleteRange(store, redoRow(4_000), redoRow(5_001))
    expect(await rowsOf(store)).toEqual([])
    await close(store)
  })
})

describe('a corrupt SQLite store', () => {
  const rows = numbers(600).map(
    (at) => [keyOf(at), `${at}`.padEnd(at % 100 === 0 ? 5_000 : 20, '.')] as const,
  )

  async function fill(): Promise<void> {
    const store = await open()
    await commit(
      store,
      rows.map(([row, value]) => put(row, value)),
      'disk',
    )
    await close(store)
  }

  /**
   * Returns the number of reads and walks that reported corruption. All others must have the right result.
   */
  async function countReports(store: Store, where: string): Promise<number> {
    const found = await read(
      store,
      rows.map(([row]) => row),
    )
    const errors = found.filter((value) => value instanceof Error)
    const wrong = rows.filter(([, value], at) => !(found[at] instanceof Error) && text(found[at]) !== value)
    expect(
      wrong.map(([row]) => row),
      where,
    ).toEqual([])
    for (let first = 0; first < rows.length; first += 100) {
      const walked = await walkTexts(
        store,
        first === 0 ? 'k' : keyOf(first - 1),
        keyOf(first + 100),
        512,
      ).catch((error: Error) => error)
      if (walked instanceof Error) errors.push(walked)
      else expect(walked, where).toEqual(rows.slice(first, first + 100))
    }
    expect(
      errors.filter((error) => !isCorruption(error)),
      where,
    ).toEqual([])
    return errors.length
  }

  it('reports a flipped bit instead of returning a wrong value or omitting a row', async () => {
    await fill()
    const intact = readFileSync(database())
    const offsets = seeds(1, 200).map((seed) => Math.floor(seededRandom(seed)() * intact.length * 8))
    let reports = 0
    for (const offset of offsets) {
      const bytes = Buffer.from(intact)
      bytes[offset >>> 3] = (bytes[offset >>> 3] as number) ^ (1 << (offset & 7))
      writeFileSync(database(), bytes)
      const store = await open().catch((error: Error) => error)
      if (store instanceof Error) expect(isCorruption(store), store.message).toBe(true)
      else {
        reports += Math.sign(await countReports(store, `bit ${offset}`))
        await close(store)
      }
    }
    expect(reports).toBeGreaterThan(offsets.length / 4)
  })

  it.each([
    ['deleted', () => rmSync(database())],
    ['empty', () => truncateSync(database(), 0)],
    ['cut in half', () => truncateSync(database(), statSync(database()).size / 2)],
    ['overwritten', () => writeFileSync(database(), Buffer.alloc(8_192, 'text'))],
  ])('is refused as corrupt if its file is %s', async (_, spoil) => {
    await fill()
    spoil()
    const error = await open().catch((thrown) => thrown)
    expect(error).toMatchObject({ code: 'storage-unavailable' })
    expect(isCorruption(error), error.message).toBe(true)
  })

  it('is refused as corrupt if its header forbids writing', async () => {
    await fill()
    const writeVersionAt = 18
    writeFileSync(database(), readFileSync(database()).fill(3, writeVersionAt, writeVersionAt + 1))
    expect(await open().catch(isCorruption)).toBe(true)
  })

  it('reports the commits that a corrupt write-ahead log has lost', async () => {
    await fill()
    const store = await open()
    for (const at of numbers(20)) await commit(store, [put(keyOf(at), 'new')])
    await commit(store, [put(redoRow(1), 'record'), put(metaRow, 'meta')], 'disk')
    const copy = newDirectory()
    cpSync(dir, copy, { recursive: true })
    await close(store)
    const wal = readFileSync(join(copy, 'rows.sqlite-wal'))
    writeFileSync(join(copy, 'rows.sqlite-wal'), wal.fill(0x55, wal.length >>> 1, (wal.length >>> 1) + 8))
    const opened = await openSqliteStore(copy, {})
    expect(opened.corruption?.message).toMatch(/the rows end at batch \d+, but had reached batch 21/)
    await close(opened.store)
  })
})

describe.runIf(hasStrace)('the system calls of a SQLite store', () => {
  function trace(plan: object, ...more: string[]) {
    const file = join(place.path, 'strace.txt')
    const args = [
      '-f',
      '-y',
      '-qq',
      '-o',
      file,
      '-e',
      'trace=write,pwrite64,fdatasync,fsync,ftruncate',
      ...more,
    ]
    const output = String(execFileSync('strace', [...args, process.execPath, ...childArguments(plan)]))
    return { calls: parseStrace(readFileSync(file, 'utf8')), output }
  }

  it('fsync the log before a durable commit is acknowledged, and the database before the log is reset', () => {
    const { calls } = trace({ count: 60, level: 'disk', every: 3, options: { checkpointBytes: 100_000 } })
    const unsynced = new Set<string>()
    const seen = { acknowledgements: 0, resets: 0 }
    for (const { name, path, text: line } of calls) {
      if (line.includes('"DONE ')) {
        seen.acknowledgements++
        expect([...unsynced], line).toEqual([])
      } else if (!path.startsWith(database())) continue
      else if (name.endsWith('sync')) unsynced.delete(path)
      else if (name === 'pwrite64') unsynced.add(path)
      else if (name === 'ftruncate' && path.endsWith('-wal')) {
        seen.resets++
        expect([...unsynced], line).toEqual([])
      }
    }
    expect(seen.acknowledgements).toBe(20)
    expect(seen.resets).toBeGreaterThan(3)
  })

  it.each([
    ['-wal', 'fdatasync:error=EIO:when=4+', 'EIO'],
    ['-wal', 'pwrite64:error=ENOSPC:when=100+', 'no space left on device'],
    ['', 'pwrite64:error=ENOSPC:when=12+', 'no space left on device'],
  ])('fail the commit and all later ones if rows.sqlite%s meets %s', (suffix, fault, reason) => {
    const plan = { count: 80, level: 'disk', options: { checkpointBytes: 100_000 } }
    const { output } = trace(plan, '-P', database() + suffix, '-e', `inject=${fault}`)
    expect(output).toMatch(new RegExp(`^FAILED storage-failed .*${reason}`, 'm'))
    expect(output).toMatch(/^THEN storage-failed the store failed before/m)
    expect(output).toMatch(/CLOSED\n$/)
  })
})
