// Tests that are specific to the RocksDB store: persistence, locks, corruption, and the order of its system
// calls.

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { metaRow } from '../../../dist/storage/meta.js'
import { redoRow } from '../../../dist/storage/redo-log/redo-record.js'
import { openRocksStoreToRead } from '../../../dist/storage/rocksdb/rocksdb-store.js'
import type { CommitLevel } from '../../../dist/storage/store.js'
import { Child, hasStrace, script } from '../children.js'
import {
  close,
  commit,
  openRocks,
  type Place,
  put,
  readTexts,
  rowsOf,
  temporaryPlace,
  walkTexts,
} from '../store-calls.js'
import { type Call, parseStrace, syncedWrites } from '../strace-log.js'

let place: Place
let dir: string
beforeEach(() => {
  place = temporaryPlace()
  dir = join(place.path, 'node-1', 'objects')
})
afterEach(() => place.remove())

interface ChildPlan {
  readonly count?: number
  readonly writes: number
  readonly bytes: number
  readonly level: CommitLevel
  readonly every?: number
  readonly options?: object
  readonly redo?: boolean
  readonly staysOpen?: boolean
}

function childArguments(plan: ChildPlan): string[] {
  const module = new URL('../../../dist/storage/rocksdb/rocksdb-store.js', import.meta.url).href
  return [script('commit-child.mjs'), module, JSON.stringify({ dir, ...plan })]
}

/** The log file with the latest writes. */
function newestLog(): string {
  const logs = readdirSync(dir).filter((name) => /^\d+\.log$/.test(name))
  return join(dir, logs.sort().at(-1) as string)
}

describe('a directory', () => {
  it('is created along with missing parent directories, and keeps its rows', async () => {
    const first = await openRocks(dir)
    await commit(first.store, [put('a', '1')], 'disk')
    await commit(first.store, [put('b', '2')], 'os')
    await close(first.store)
    const second = await openRocks(dir)
    expect(second.corruption).toBeUndefined()
    expect(await readTexts(second.store, 'a', 'b')).toEqual(['1', '2'])
    await close(second.store)
  })

  it('keeps only the most recent info logs, however often it is opened', async () => {
    await close((await openRocks(dir)).store)
    for (let time = 100; time < 110; time++) writeFileSync(join(dir, `LOG.old.${time}`), 'early')
    await close((await openRocks(dir)).store)
    const old = readdirSync(dir).filter((name) => name.startsWith('LOG.old.'))
    expect(old.sort()).toEqual(['LOG.old.108', 'LOG.old.109', expect.stringMatching(/^LOG\.old\.\d{12,}$/)])
  })

  it('on a full disk opens read-only: it serves all rows and records, refuses writes, and is not modified', async () => {
    const { store } = await openRocks(dir)
    await commit(store, [put('a', '1')])
    await commit(store, [put(redoRow(1), 'record'), put(metaRow, 'meta')])
    await close(store)
    const files = () =>
      (readdirSync(dir, { recursive: true }) as string[]).sort().map((name) => {
        const { size, mtimeMs } = statSync(join(dir, name))
        return `${name} ${size} ${mtimeMs}`
      })
    const before = files()
    const full = new Error('ENOSPC: no space left on device')
    const readable = await openRocksStoreToRead(dir, {}, full)
    expect(await readTexts(readable, 'a', 'b', metaRow)).toEqual(['1', undefined, 'meta'])
    expect(await walkTexts(readable, redoRow(0), redoRow(2), 10)).toEqual([[redoRow(1), 'record']])
    await expect(commit(readable, [put('b', '2')])).rejects.toMatchObject({
      code: 'storage-failed',
      message: expect.stringContaining('ENOSPC'),
    })
    await close(readable)
    expect(files()).toEqual(before)
    const again = await openRocks(dir)
    expect(await readTexts(again.store, 'a', 'b', metaRow)).toEqual(['1', undefined, 'meta'])
    await close(again.store)
  })

  it('that is already open is refused, in this and in another process, until it is closed', async () => {
    const { store } = await openRocks(dir)
    await expect(openRocks(dir)).rejects.toMatchObject({ code: 'data-dir-locked' })
    await close(store)
    const child = new Child(process.execPath, childArguments({ writes: 1, bytes: 10, level: 'os' }))
    await child.line('DONE')
    await expect(openRocks(dir)).rejects.toMatchObject({ code: 'data-dir-locked' })
    await child.kill()
    await close((await openRocks(dir)).store)
  })

  it('that is a file, or has a corrupt CURRENT file, is refused as unavailable', async () => {
    const file = join(place.path, 'file')
    writeFileSync(file, '')
    await expect(openRocks(file)).rejects.toMatchObject({ code: 'storage-unavailable' })
    await close((await openRocks(dir)).store)
    writeFileSync(join(dir, 'CURRENT'), 'nonsense\n')
    await expect(openRocks(dir)).rejects.toMatchObject({ code: 'storage-unavailable' })
  })

  it('with "lock" in its name does not count as locked', async () => {
    const odd = join(place.path, 'a lock file')
    writeFileSync(odd, '')
    await expect(openRocks(odd)).rejects.toMatchObject({ code: 'storage-unavailable' })
  })
})

describe('kill -9', () => {
  it.each(['os', 'disk'] as const)('keeps every commit that was acknowledged at level %s', async (level) => {
    const child = new Child(process.execPath, childArguments({ writes: 3, bytes: 200, level }))
    await child.line('DONE 60')
    await child.kill()
    const answered = Number(child.lines.at(-1)?.split(' ')[1])
    const { store, corruption } = await openRocks(dir)
    expect(corruption).toBeUndefined()
    const rows = await rowsOf(store)
    const [last] = await readTexts(store, 'last')
    expect(Number(last)).toBeGreaterThanOrEqual(answered)
    // Commits are atomic and have no gaps: three rows for each commit, plus the row that holds the last
    // number.
    expect(rows).toHaveLength(Number(last) * 3 + 1)
    await close(store)
  })
})

describe('a log', () => {
  async function hundredCommits(): Promise<string> {
    const plan = { count: 100, staysOpen: true, writes: 1, bytes: 300, level: 'os' } as const
    const child = new Child(process.execPath, childArguments(plan))
    await child.line('DONE 100')
    await child.kill()
    return newestLog()
  }

  it('with a torn tail opens without an error, because the torn commit was never acknowledged', async () => {
    const log = await hundredCommits()
    truncateSync(log, readFileSync(log).length - 20)
    const { store, corruption } = await openRocks(dir)
    expect(corruption).toBeUndefined()
    expect((await rowsOf(store)).length).toBeGreaterThan(90)
    await close(store)
  })

  it('with one flipped bit opens with all earlier commits, and reports that once', async () => {
    const log = await hundredCommits()
    const bytes = readFileSync(log)
    const middle = bytes.length >>> 1
    bytes[middle] = (bytes[middle] as number) ^ 1
    writeFileSync(log, bytes)
    const first = await openRocks(dir)
    expect(first.corruption?.message).toMatch(/checksum|middle of record/)
    const left = await rowsOf(first.store)
    expect(left.length).toBeGreaterThan(5)
    // RocksDB groups concurrent batches in its log, so the corruption may affect any of their rows.
    expect(left.length).toBeLessThan(100)
    await commit(first.store, [put('new', '1')], 'disk')
    await close(first.store)
    const second = await openRocks(dir)
    expect(second.corruption).toBeUndefined()
    expect(await rowsOf(second.store)).toEqual([...left, 'new'].sort())
    await close(second.store)
  })
})

describe.skipIf(!hasStrace)('under strace, a commit to disk', () => {
  const traced = 'trace=write,pwrite64,writev,pwritev,pwritev2,fdatasync,fsync,openat,unlink,unlinkat'

  function trace(plan: ChildPlan, ...more: string[]): { readonly calls: Call[]; readonly output: string } {
    const file = join(place.path, 'strace.txt')
    const args = ['-f', '-y', '-qq', '-s', '32', '-o', file, '-e', traced, ...more]
    const output = execFileSync('strace', [...args, process.execPath, ...childArguments(plan)], {
      encoding: 'utf8',
    })
    return { calls: parseStrace(readFileSync(file, 'utf8')), output }
  }

  const isLog = (call: Call) => call.path.startsWith(dir) && /\/(\d+\.log|redo-\d+)$/.test(call.path)
  /** Ignores the zeros that preallocate the next log file in the background. */
  const isWrite = (call: Call) => call.name.includes('write') && !call.text.includes('"\\0\\0\\0\\0')
  const isSync = (call: Call) => call.name === 'fsync' || call.name === 'fdatasync'

  /** Returns whether a successful sync of `path` started after `after` and finished before `before`. */
  function syncedBetween(calls: readonly Call[], path: string, after: Call, before: Call): boolean {
    return calls.some(
      (call) =>
        isSync(call) &&
        call.path === path &&
        call.succeeded &&
        call.begun > after.ended &&
        call.ended < before.begun,
    )
  }

  /**
   * Checks that before each DONE, every log file is synced after its last write, as is the directory entry of
   * a new one.
   */
  function expectDurable(calls: readonly Call[]): { readonly marks: number; readonly logs: Set<string> } {
    const marks = calls.filter((call) => isWrite(call) && call.text.includes('"DONE '))
    const logs = new Set<string>()
    const through = syncedWrites(calls)
    for (const mark of marks) {
      const before = calls.filter((call) => call.begun < mark.begun && isLog(call))
      const removed = new Set(before.filter(({ name }) => name.startsWith('unlink')).map(({ path }) => path))
      const lastWrites = new Map(before.filter(isWrite).map((call) => [call.path, call]))
      for (const [path, write] of lastWrites) {
        logs.add(path)
        if (removed.has(path)) continue
        const isSynced = through.has(write) || syncedBetween(calls, path, write, mark)
        expect(isSynced, `${path} synced before ${mark.text}`).toBe(true)
      }
      for (const made of before.filter(({ text }) => text.includes('O_CREAT'))) {
        if (!lastWrites.has(made.path)) continue
        const named = removed.has(made.path) || syncedBetween(calls, dirname(made.path), made, mark)
        expect(named, `name of ${made.path} synced before ${mark.text}`).toBe(true)
      }
    }
    return { marks: marks.length, logs }
  }

  it('is written to the log, then synced, then acknowledged', () => {
    const { calls } = trace({ count: 12, writes: 8, bytes: 100, level: 'disk' })
    const { marks, logs } = expectDurable(calls)
    expect(marks).toBe(12)
    expect(logs.size).toBe(1)
  })

  it('is durable even if the log rotates within a commit or several times between two commits', () => {
    const options = { writeBufferBytes: 65_536 }
    const { calls } = trace({ count: 60, writes: 16, bytes: 2_000, level: 'disk', every: 6, options })
    const { marks, logs } = expectDurable(calls)
    expect(marks).toBe(10)
    expect(logs.size).toBeGreaterThan(8)
  })

  it.each([
    ['alone', 1],
    ['after some at level os', 3],
  ])('of only redo records is durable, %s, even when the log files rotate', (_, every) => {
    const options = { logFileBytes: 20_000 }
    const { calls } = trace({ count: 60, writes: 1, bytes: 2_000, level: 'disk', every, options, redo: true })
    const { marks, logs } = expectDurable(calls)
    expect(marks).toBe(60 / every)
    expect([...logs].filter((path) => path.includes('redo-')).length).toBeGreaterThan(5)
  })

  it('fails if its fsync fails, and the store refuses further commits', () => {
    const inject = ['-P', join(dir, '000004.log'), '-e', 'inject=fdatasync:error=EIO:when=2+']
    const { output } = trace({ count: 50, writes: 1, bytes: 10, level: 'disk' }, ...inject)
    expect(output).toMatch(/^FAILED storage-failed .*EIO/m)
    expect(output).toMatch(/^THEN storage-failed the store failed before/m)
    expect(output).toMatch(/CLOSED\n$/)
  })
})
