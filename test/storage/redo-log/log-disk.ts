// An in-memory disk for the files of a redo log, and a row store that crashes along with it. Writes go to a
// page cache. A power failure keeps an arbitrary subset of the unsynced sectors: later writes may survive
// without earlier ones, and in one file but not in another. `schedule` runs the callbacks.

import type { Random } from '../../../dist/base/random.js'
import type { MemoryStore } from '../../../dist/storage/memory-store.js'
import type { LogFile, LogFiles } from '../../../dist/storage/redo-log/log-files.js'
import type { Range, Rows } from '../../../dist/storage/redo-log/logged-store.js'
import type { Done, Write } from '../../../dist/storage/store.js'
import { close, commit, remove, walk } from '../store-calls.js'

const sectorBytes = 512

type Schedule = (task: () => void) => void

/** A `process` crash keeps all written bytes. `kept` is the probability that an unsynced sector survives. */
export interface Crash {
  readonly kind: 'process' | 'power'
  readonly kept: number
}

interface Landed {
  readonly at: number
  readonly bytes: Buffer
  isOnDisk: boolean
}

interface UnderWay {
  readonly file: StoredFile
  readonly at: number
  readonly bytes: Uint8Array
}

/** One file: its content as a process reads it, and the part that is surely on disk. */
class StoredFile {
  cache: Buffer = Buffer.alloc(0)
  /** The writes that have not been merged into the disk image yet, oldest first. */
  landed: Landed[] = []
  isNamed = false
  handle: Handle | undefined
  private disk: Buffer = Buffer.alloc(0)

  land(source: Uint8Array, at: number, isOnDisk: boolean): void {
    const bytes = Buffer.from(source)
    this.cache = over(this.cache, bytes, at)
    this.landed.push({ at, bytes, isOnDisk })
    this.settle()
  }

  sync(landed: readonly Landed[]): void {
    for (const write of landed) write.isOnDisk = true
    this.settle()
  }

  private settle(): void {
    for (let first = this.landed[0]; first?.isOnDisk === true; first = this.landed[0]) {
      this.disk = over(this.disk, first.bytes, first.at)
      this.landed.shift()
    }
  }

  cutPower(isKept: () => boolean): void {
    for (const { at, bytes, isOnDisk } of this.landed) {
      for (const [start, end] of sectorsOf(at, bytes.length)) {
        if (isOnDisk || isKept()) this.disk = over(this.disk, bytes.subarray(start, end), at + start)
      }
    }
    this.landed = []
    this.cache = this.disk
  }
}

/** Returns a copy of the file with `bytes` written at `at`. Others may still hold a view of the original. */
function over(file: Buffer, bytes: Uint8Array, at: number): Buffer {
  const changed = Buffer.alloc(Math.max(file.length, at + bytes.length))
  changed.set(file)
  changed.set(bytes, at)
  return changed
}

/** Splits a write at sector boundaries. The returned bounds are relative to the write. */
function sectorsOf(at: number, length: number): [number, number][] {
  const parts: [number, number][] = []
  for (let start = 0; start < length;) {
    const end = Math.min(length, start + sectorBytes - ((at + start) % sectorBytes))
    parts.push([start, end])
    start = end
  }
  return parts
}

export class LogDisk {
  /** The disk is full until the next crash. */
  isFull = false
  readonly schedule: Schedule
  readonly underWay = new Set<UnderWay>()
  /** Calls that a real file system would refuse, or apply to a wrong file. */
  readonly misuses: string[] = []
  readonly random: Random
  private readonly names = new Map<number, StoredFile>()
  /** A crash may leave any of the files whose removal is in flight. */
  private readonly removing = new Set<number>()

  constructor(schedule: Schedule, random: Random) {
    this.schedule = schedule
    this.random = random
  }

  get files(): LogFiles {
    return {
      numbers: () => [...this.names.keys()].filter((number) => !this.removing.has(number)),
      length: (number) => (this.names.get(number) as StoredFile).cache.length,
      read: (number, at, into) => (this.names.get(number) as StoredFile).cache.copy(into, 0, at),
      open: (number) => this.open(number),
      prepare: (number, length, _entryBytes, done) => this.prepare(number, length, done),
      remove: (numbers, done) => this.remove(numbers, done),
    }
  }

  get count(): number {
    return this.names.size
  }

  get bytes(): number {
    let bytes = 0
    for (const { cache } of this.names.values()) bytes += cache.length
    return bytes
  }

  get openFiles(): number {
    return [...this.names.values()].filter(({ handle }) => handle?.isOpen).length
  }

  private open(number: number): LogFile {
    const file = this.names.get(number) ?? this.create(number)
    file.isNamed = true
    return new Handle(this, file, number)
  }

  private create(number: number): StoredFile {
    if (this.isFull) throw noSpace()
    const file = new StoredFile()
    this.names.set(number, file)
    return file
  }

  private prepare(number: number, length: number, done: (file: LogFile | undefined) => void): void {
    if (this.names.has(number)) this.misuses.push(`file ${number} was there before it was prepared`)
    const file = new StoredFile()
    this.names.set(number, file)
    const handle = new Handle(this, file, number)
    handle.write(Buffer.alloc(length), 0, true, (error) => {
      handle.close()
      if (error === undefined) {
        file.isNamed = true
        return done(handle)
      }
      this.names.delete(number)
      done(undefined)
    })
  }

  private remove(numbers: readonly number[], done: Done): void {
    for (const number of numbers) {
      const file = this.names.get(number)
      if (file === undefined) throw new Error(`ENOENT: no file ${number}`)
      const isInUse = file.handle?.isOpen === true && !file.handle.isClosing
      if (isInUse) this.misuses.push(`file ${number} was removed before it was closed`)
      this.removing.add(number)
    }
    this.schedule(() => {
      for (const number of numbers) if (this.removing.delete(number)) this.names.delete(number)
      done(undefined)
    })
  }

  crash({ kind, kept }: Crash): void {
    const isKept = () => this.random() < kept
    for (const { file, at, bytes } of this.underWay) {
      const sectors = sectorsOf(at, bytes.length)
      // A process that is killed during a write has written a prefix of it.
      const torn = kind === 'process' ? sectors.findIndex(() => !isKept()) : -1
      file.land(torn < 0 ? bytes : bytes.subarray(0, sectors[torn]?.[0]), at, false)
    }
    this.underWay.clear()
    for (const number of this.removing) if (isKept()) this.names.delete(number)
    this.removing.clear()
    this.isFull = false
    if (kind === 'power') this.cutPower(isKept)
    for (const file of this.names.values()) file.handle = undefined
  }

  private cutPower(isKept: () => boolean): void {
    for (const [number, file] of this.names) if (!file.isNamed && !isKept()) this.names.delete(number)
    for (const file of this.names.values()) file.cutPower(isKept)
  }

  has(file: StoredFile): boolean {
    return [...this.names.values()].includes(file)
  }

  hasText(text: string): boolean {
    return [...this.names.values()].some(({ cache }) => cache.includes(text, 0, 'latin1'))
  }

  /** Corrupts the file that contains this text: deletes it, empties it, or flips one bit of the text. */
  corrupt(text: string, how: 'removed' | 'emptied' | 'flipped'): void {
    for (const [number, file] of this.names) {
      const at = file.cache.indexOf(text, 0, 'latin1')
      if (at < 0) continue
      const hurt = new StoredFile()
      hurt.isNamed = true
      if (how === 'flipped') {
        hurt.land(file.cache, 0, true)
        hurt.land(Buffer.of((file.cache[at] as number) ^ 4), at, true)
      }
      if (how === 'removed') this.names.delete(number)
      else this.names.set(number, hurt)
      return
    }
    throw new Error(`no file has ${text}`)
  }
}

class Handle implements LogFile {
  readonly number: number
  /** True from the first use of the handle until it is closed. */
  isOpen = false
  isClosing = false
  private readonly disk: LogDisk
  private readonly file: StoredFile
  private underWay = 0

  constructor(disk: LogDisk, file: StoredFile, number: number) {
    if (file.handle !== undefined) disk.misuses.push(`file ${number} was opened twice`)
    this.disk = disk
    this.file = file
    this.number = number
    file.handle = this
  }

  /** Schedules the call. A closed file is first looked up by name, and must still exist. */
  private use(task: () => void): void {
    if (!this.isOpen && !this.disk.has(this.file)) throw new Error(`ENOENT: no file ${this.number}`)
    this.isOpen = true
    this.underWay++
    this.disk.schedule(() => {
      this.underWay--
      if (this.isClosing) this.close()
      task()
    })
  }

  write(bytes: Uint8Array, at: number, through: boolean, done: Done): void {
    const { disk, file } = this
    const write = { file, at, bytes }
    this.use(() => {
      disk.underWay.delete(write)
      if (disk.isFull) file.land(bytes.subarray(0, disk.random() * (bytes.length + 1)), at, false)
      else file.land(bytes, at, through)
      done(disk.isFull ? noSpace() : undefined)
    })
    disk.underWay.add(write)
  }

  sync(done: Done): void {
    const landed = [...this.file.landed]
    this.use(() => {
      this.file.sync(landed)
      done(undefined)
    })
  }

  close(): void {
    this.isClosing = this.underWay > 0
    if (!this.isClosing) this.isOpen = false
  }
}

function noSpace(): Error {
  return new Error('ENOSPC: no space left on device')
}

/**
 * Adapts a memory store to `Rows`. Each call starts after a delay and completes after another, so `schedule`
 * may run other tasks first. A commit at level disk is a write followed by a sync.
 */
export function memoryRows(store: MemoryStore, schedule: Schedule): Rows {
  let isBusy = false
  const rows: Rows = {
    sync: () => rows.write([], undefined, 'disk'),
    async write(writes, range, level) {
      if (isBusy) throw new Error('two writes ran at the same time')
      isBusy = true
      await new Promise<void>((resolve) => schedule(resolve))
      const deleted = range === undefined ? [] : await deletionsOf(store, range)
      if (deleted.length + writes.length > 0) await commit(store, [...deleted, ...writes], 'os')
      if (level === 'disk') await commit(store, [], 'disk')
      isBusy = false
    },
    read: (rows, done) =>
      schedule(() => store.read(rows, (error, values) => schedule(() => done(error, values)))),
    walk(after, before, limit, done, backwards) {
      const heard: typeof done = (error, found) => schedule(() => done(error, found))
      schedule(() => store.walk(after, before, limit, heard, backwards))
    },
    close: () => close(store),
  }
  return rows
}

async function deletionsOf(store: MemoryStore, { from, to }: Range): Promise<Write[]> {
  if (from >= to) return []
  const rows = await walk(store, from, to, Number.POSITIVE_INFINITY)
  return [remove(from), ...rows.map(({ row }) => remove(row))]
}
