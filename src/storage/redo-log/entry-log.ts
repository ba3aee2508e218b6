// A log of numbered entries in files that are reused. logged-store.ts decides what goes into it; entry-format.ts writes the bodies.
//
//     entry:  length with this head (4), crc32 of all that follows (4), generation (4), number (8), synced (8), body
//
// A file gets a new generation whenever it is filled anew; entries of an older one may follow its last entry. `synced` is the last entry
// that was on disk when this one was written. A gap up to there means that the log was damaged. A gap beyond it is taken for the torn
// end of a crash, and the log ends there. So damage to the very last entry on disk does not show here: only the high-water file and the
// other nodes can know of it (storage/recovery.ts).
//
// Invariants: a file is filled anew only after `release`. A life never appends to files of an earlier life. It only erases
// what they hold beyond the end of the log, so no number and no generation occurs twice.

import { crc32 } from 'node:zlib'
import { viewOf, Writer } from '../../base/bytes.js'
import type { Done } from '../store.js'
import type { LogFile, LogFiles } from './log-files.js'

/** Size of a file. A larger entry has a file of its own. */
const fileBytesDefault = 8 * 1024 * 1024
const headBytes = 28
/** A writer that has grown beyond this is shrunk after its entry. */
const bytesKept = 4 * 1024 * 1024
/** Free files that are kept for reuse, at least. More while more files are in use. */
const freeMin = 2
/**
 * An fsync of a file that grows is slow, because it must write the file's size too. The log therefore moves
 * on to a prepared file after one fsync for this many bytes of a file's size: 1,024 fsyncs by default.
 */
const preparedBytesPerSync = 8 * 1024
const growingSyncsMin = 4

interface Head {
  readonly generation: number
  readonly number: number
  readonly synced: number
}

export interface Entry<Note = unknown> extends Head {
  /** What `readBody` returned for its body. */
  readonly note: Note
  /** Number of the file, and the entry's end in it. */
  readonly file: number
  readonly end: number
}

/** What RocksDB knows of the log, see `Marks`. */
export interface Expected {
  /** The first entry that is needed. */
  readonly neededFrom: number
  /** The last entry that is known to be on disk. */
  readonly syncedTo: number
  /** The loss of entries up to this one has been reported. */
  readonly reportedTo: number
}

export interface FoundLog<Note = unknown> {
  /** The log from `neededFrom` on, in order. */
  readonly entries: readonly Entry<Note>[]
  /** All entries in the files, including those beyond a torn one. */
  readonly found: readonly Entry<Note>[]
  /** The last entry that is known to be on disk, by marks and entries. */
  readonly syncedTo: number
  /** Entries are missing that were on disk, and this has not been reported. */
  readonly isCorrupt: boolean
}

/**
 * Reads the log and changes nothing. `readBody` returns what is to be kept of an entry: its body is a view
 * that the next file overwrites.
 */
export function findLog<Note>(
  files: LogFiles,
  expected: Expected,
  readBody: (body: Buffer) => Note,
): FoundLog<Note> {
  const found: Entry<Note>[] = []
  let room = Buffer.alloc(0)
  for (const number of files.numbers()) {
    const length = files.length(number)
    if (room.length < length) room = Buffer.allocUnsafeSlow(length)
    for (const entry of readEntries(number, viewOf(room, 0, readAll(files, number, room)), readBody))
      found.push(entry)
  }
  return { found, ...selectEntries(found, expected) }
}

function readAll(files: LogFiles, number: number, into: Buffer): number {
  try {
    return files.read(number, 0, into)
  } catch (error) {
    // An unreadable file counts as missing entries, which `selectEntries` reports if they are needed.
    if ((error as NodeJS.ErrnoException).code === 'EIO') return 0
    throw error
  }
}

/** Opens the log for writing. Erases all that the files hold beyond its end. */
export async function openLog(
  files: LogFiles,
  { found, entries }: FoundLog,
  since: number,
  fileBytes = fileBytesDefault,
): Promise<EntryLog> {
  const ends = new Map<number, number>()
  for (const { file, end } of entries) ends.set(file, end)
  const useless = files.numbers().filter((number) => !ends.has(number))
  if (useless.length > 0) files.remove(useless)
  const log = new EntryLog(files, fileBytes, since - 1, found, entries)
  const torn = new Set(found.filter(({ file, end }) => end > (ends.get(file) ?? end)).map(({ file }) => file))
  for (const file of torn) await log.eraseTail(file)
  return log
}

/** The log as it is, for a store that is only read. */
export function viewLog(files: LogFiles, { found, entries }: FoundLog, since: number): EntryLog {
  return new EntryLog(files, fileBytesDefault, since - 1, found, entries)
}

/** Entries of one file. One with a wrong checksum is skipped if the next one begins where its length says. */
function readEntries<Note>(file: number, bytes: Buffer, readBody: (body: Buffer) => Note): Entry<Note>[] {
  const entries: Entry<Note>[] = []
  for (let at = 0, end = 0; at + headBytes <= bytes.length; at = end) {
    end = at + bytes.readUInt32LE(at)
    if (end < at + headBytes || end > bytes.length) break
    if (bytes.readUInt32LE(at + 4) !== crc32(viewOf(bytes, at + 8, end))) continue
    const generation = bytes.readUInt32LE(at + 8)
    const number = bytes.readDoubleLE(at + 12)
    const before = entries.at(-1)
    if (before !== undefined && (generation !== before.generation || number <= before.number)) break
    const synced = bytes.readDoubleLE(at + 20)
    const note = readBody(viewOf(bytes, at + headBytes, end))
    entries.push({ generation, number, synced, note, file, end })
  }
  return entries
}

/**
 * The log from `neededFrom` on. It ends at the first gap, unless the missing entries were on disk: then it
 * goes on behind the gap.
 */
function selectEntries<Note>(found: readonly Entry<Note>[], { neededFrom, syncedTo, reportedTo }: Expected) {
  let lastSynced = syncedTo
  for (const { synced } of found) lastSynced = Math.max(lastSynced, synced)
  const entries: Entry<Note>[] = []
  let end = neededFrom - 1
  let isCorrupt = false
  for (const entry of [...found].sort((a, b) => a.number - b.number)) {
    const { number } = entry
    if (number <= end) continue
    if (number > end + 1) {
      if (number > lastSynced + 1) break
      if (number > reportedTo) isCorrupt = true
    }
    entries.push(entry)
    end = number
  }
  return { entries, syncedTo: lastSynced, isCorrupt: isCorrupt || end < lastSynced }
}

interface Segment {
  readonly file: LogFile
  readonly generation: number
  /** Number of the file's last entry. */
  last: number
  end: number
}

export class EntryLog {
  /** Number of the last entry. */
  last: number
  /** Number of the last entry that is known to be on disk. */
  private syncedTo: number
  private readonly files: LogFiles
  private readonly fileBytes: number
  /** Oldest first. */
  private segments: Segment[] = []
  /** The file that entries are appended to; undefined until this life writes one. */
  private current: Segment | undefined
  private free: LogFile[] = []
  /** The segment during which the next file was last prepared. */
  private preparedFor: Segment | undefined
  private isPreparing = false
  /** The number of fsyncs of the current file, or undefined if that file has its full size already. */
  private growingSyncs: number | undefined
  private closing: (() => void) | undefined
  private generation = 0
  /** The last generation of earlier lives. */
  private readonly inheritedGeneration: number
  private nextFile = 1
  private readonly unsynced = new Set<LogFile>()
  private readonly writer = new Writer(64 * 1024)

  constructor(
    files: LogFiles,
    fileBytes: number,
    last: number,
    found: readonly Entry[],
    entries: readonly Entry[],
  ) {
    this.files = files
    this.fileBytes = fileBytes
    this.last = last
    this.syncedTo = last
    for (const { generation } of found) this.generation = Math.max(this.generation, generation)
    this.inheritedGeneration = this.generation
    for (const entry of entries) this.inherit(entry)
  }

  /**
   * Adds an entry of an earlier life. It counts as not synced: that life may have ended with the entry in the
   * page cache.
   */
  private inherit({ file: number, generation, number: last, end }: Entry): void {
    this.last = last
    this.nextFile = Math.max(this.nextFile, number + 1)
    const segment = this.segments.at(-1)
    if (segment?.file.number === number) {
      segment.last = last
      segment.end = end
      return
    }
    const file = this.files.open(number)
    this.segments.push({ file, generation, last, end })
    this.unsynced.add(file)
  }

  /** Overwrites the head behind the file's last entry, so that no older entry is taken for the next one. */
  eraseTail(file: number): Promise<void> {
    const segment = this.segments.find((each) => each.file.number === file) as Segment
    return new Promise((resolve, reject) => {
      segment.file.write(Buffer.alloc(headBytes), segment.end, true, (error) =>
        error === undefined ? resolve() : reject(error),
      )
    })
  }

  get isSynced(): boolean {
    return this.unsynced.size === 0
  }

  /** Returns the writer for the body of the next entry. Then call `append`. */
  beginEntry(): Writer {
    this.writer.shrink(bytesKept)
    this.writer.reserve(headBytes)
    this.writer.length = headBytes
    return this.writer
  }

  /** Writes the entry of `beginEntry`, one at a time. `syncsAll`: fsyncs it and all before it. */
  append(syncsAll: boolean, done: Done): void {
    const { bytes, length } = this.writer
    let segment: Segment
    try {
      segment = this.segmentFor(length)
    } catch (error) {
      queueMicrotask(() => done(error as Error))
      return
    }
    const { file, end: at } = segment
    const number = this.last + 1
    bytes.writeUInt32LE(length, 0)
    bytes.writeUInt32LE(segment.generation, 8)
    bytes.writeDoubleLE(number, 12)
    bytes.writeDoubleLE(this.syncedTo, 20)
    bytes.writeUInt32LE(crc32(viewOf(bytes, 8, length)), 4)
    segment.end += length
    segment.last = number
    this.last = number
    if (syncsAll && this.growingSyncs !== undefined) this.growingSyncs++
    const isAlone = syncsAll && this.isSynced
    if (!isAlone) this.unsynced.add(file)
    file.write(viewOf(bytes, 0, length), at, isAlone, (error) => {
      if (isAlone && error === undefined) this.syncedTo = number
      if (error !== undefined || isAlone || !syncsAll) done(error)
      else this.sync(done)
    })
  }

  private segmentFor(length: number): Segment {
    const { current, fileBytes } = this
    const wantsPrepared =
      (this.growingSyncs ?? 0) >= Math.max(growingSyncsMin, fileBytes / preparedBytesPerSync)
    const movesEarly = wantsPrepared && this.free.length > 0
    if (current !== undefined && current.end + length <= fileBytes && !movesEarly) {
      if (current.end > fileBytes / 2 || wantsPrepared) this.prepare(current)
      return current
    }
    this.growingSyncs = this.free.length > 0 ? undefined : 0
    const file = this.free.pop() ?? this.files.open(this.nextFile++)
    if (current !== undefined && !this.unsynced.has(current.file)) current.file.close()
    this.generation++
    this.current = { file, generation: this.generation, last: this.last, end: 0 }
    this.segments.push(this.current)
    return this.current
  }

  /** Makes the next file while this one fills up. */
  private prepare(current: Segment): void {
    if (this.isPreparing || this.free.length > 0 || this.preparedFor === current) return
    this.preparedFor = current
    this.isPreparing = true
    this.files.prepare(this.nextFile++, this.fileBytes, (file) => {
      this.isPreparing = false
      if (file !== undefined) this.free.push(file)
      if (this.closing !== undefined) this.close(this.closing)
    })
  }

  /** Fsyncs all entries. */
  sync(done: Done): void {
    const { last } = this
    let left = this.unsynced.size
    let failure: Error | undefined
    if (left === 0) queueMicrotask(() => done(undefined))
    for (const file of this.unsynced) {
      file.sync((error) => {
        failure ??= error
        if (--left > 0) return
        if (failure !== undefined) return done(failure)
        for (const synced of this.unsynced) if (synced !== this.current?.file) synced.close()
        this.unsynced.clear()
        this.syncedTo = last
        done(undefined)
      })
    }
  }

  /** Frees the files whose entries all have numbers below `since`. */
  release(since: number): void {
    const rest: Segment[] = []
    const useless: LogFile[] = []
    for (const segment of this.segments) {
      if (segment.last >= since || segment === this.current) {
        rest.push(segment)
        continue
      }
      this.unsynced.delete(segment.file)
      segment.file.close()
      // A file of an earlier life may hold entries beyond the end of its log, so it is not reused.
      const isGood = segment.generation > this.inheritedGeneration && segment.end <= this.fileBytes
      if (isGood) this.free.push(segment.file)
      else useless.push(segment.file)
    }
    this.segments = rest
    useless.push(...this.free.splice(Math.max(freeMin, rest.length)))
    if (useless.length === 0) return
    try {
      this.files.remove(useless.map(({ number }) => number))
    } catch {
      // Windows refuses while another process reads the file. The next opening removes it.
    }
  }

  /** Call it when no write is under way. */
  close(done: () => void): void {
    this.closing = done
    if (this.isPreparing) return
    for (const { file } of this.segments) file.close()
    done()
  }
}
