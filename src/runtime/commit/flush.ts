// Plans flushes: which unflushed objects get their rows, when and how fast, and which part of the redo log may go afterwards
// (Dynamo 6.1, the writer thread of the object buffer). The journal writes the batches.
//
//     log:   ... | batches since the last flush began | batches since this flush began
//                ^ objects last written before this get their rows, then the log up to here is deleted
//
// An object that is written again and again needs no row, since the log has its latest record. A flush is spread over seconds,
// and speeds up when log or memory fill. When a caller waits for rows, or memory is nearly full, it is thorough: it writes all
// unflushed objects, without pauses.
//
// Invariant: a flush visits every object that was unflushed when it began, and the log is deleted only after it has ended.

import type { Millis } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'

/** From one flush to the next. A longer interval keeps more of the log, and saves more rows. */
const flushEveryMs = 10_000
/** From the beginning of a life to the flush of what the last life has left. Until then the requests that have waited go first. */
const firstFlushMs = 1_000
/** Unflushed bytes that start a flush early, at most a quarter of memory. An orderly end must write them all. */
const flushBytesMax = 128 * 1024 * 1024
/**
 * Logged bytes that start a flush early: a quarter of memory, within these limits. A new life reads up to twice as much at its
 * start, at about 200 MB a second.
 */
const redoBytesMin = 64 * 1024 * 1024
const redoBytesMax = 128 * 1024 * 1024
/** The shortest duration of a flush that nothing hurries. */
const spreadMs = 5_000
/** Its duration when a background task waits for it. The task gives up after ten seconds, and another flush may have to end first. */
const waitedForMs = 2_000
/** The shortest duration for each object: at most 10,000 objects a second, beside one for each object that is written. */
const objectMs = 0.1
/** Objects that one batch takes at most: more would hold up the next turns. */
const batchObjects = 512
/** A smaller portion gets no batch of its own, unless it is the last. */
const portionMin = 128

interface Barrier {
  readonly begunAt: Millis
  readonly done: () => void
  readonly isUrgent: boolean
}

/** A point in time: the last batch, and the last put into memory. */
interface Mark {
  readonly sequence: number
  readonly puts: number
}

export class Flush {
  /** All objects received before this time have their rows, so a listing of rows is complete up to here. */
  flushedTo: Millis
  private readonly memory: ObjectBuffer
  /** As many unflushed bytes start a flush early. `limits.dirtyBytesMax`, beyond which puts are refused, is higher. */
  private readonly unflushedBytesDue: number
  /** As many logged bytes start a flush early. */
  private readonly loggedBytesDue: number
  private isRunning = false
  private begunAt: Millis = 0
  /** The present flush writes all objects that were unflushed when it began. */
  private isThorough = true
  /** Otherwise it skips objects that were put after this. */
  private skippedAfter = 0
  /** Unflushed objects when the present flush began. */
  private total = 0
  private due: Millis
  private isFullSpeed = false
  private readonly barriers: Barrier[] = []
  /** Bytes logged since the last flush began. */
  private loggedBytes = 0
  /** When the last flush began. */
  private lastBegin: Mark
  /** The last batch whose log is superfluous after the present flush. */
  private logCoveredTo = -1
  /** Earlier batches have no log any more. 0 includes the log of earlier lives. */
  private loggedFrom = 0

  constructor(memory: ObjectBuffer, now: Millis) {
    this.memory = memory
    const quarter = memory.capacityBytes / 4
    this.unflushedBytesDue = Math.min(flushBytesMax, quarter)
    this.loggedBytesDue = Math.max(redoBytesMin, Math.min(redoBytesMax, quarter))
    const isEmpty = memory.unflushedObjects === 0
    // Objects from the last life are flushed soon. Otherwise their log would grow with each life that ends early.
    this.due = now + (isEmpty ? flushEveryMs : firstFlushMs)
    this.flushedTo = isEmpty ? now : 0
    this.lastBegin = { sequence: -1, puts: memory.puts }
  }

  /** Objects that the present flush still has to visit. */
  get left(): number {
    return this.isRunning ? this.memory.flushLeft : 0
  }

  /** Calls back when all objects received before `begunAt` have their rows. An urgent barrier speeds up the flush. */
  barrier(begunAt: Millis, done: () => void, isUrgent: boolean): void {
    if (this.flushedTo >= begunAt) return done()
    this.barriers.push({ begunAt, done, isUrgent })
    this.due = 0
  }

  /** From now on runs one flush after another, as fast as possible. */
  runAtFullSpeed(): void {
    this.isFullSpeed = true
    this.due = 0
  }

  /** Objects that were put after this need no row; undefined: all do. */
  get since(): number | undefined {
    return this.isThorough || this.isFull ? undefined : this.skippedAfter
  }

  private get isFull(): boolean {
    return this.memory.unflushedBytes >= this.unflushedBytesDue
  }

  /** When the next flush, or the next portion of the present one, is due. */
  nextDue(): Millis {
    // A flush with nothing left ends with the batch that is under way or requested.
    if (this.left === 0)
      return this.memory.unflushedObjects > 0 && !this.isRunning ? this.due : Number.POSITIVE_INFINITY
    if (this.mustHurry()) return 0
    const next = this.total - this.left + Math.min(this.left, portionMin)
    return this.begunAt + Math.ceil((this.durationMs * next) / this.total)
  }

  /** The planned duration of the present flush. */
  private get durationMs(): Millis {
    if (this.barriers.length > 0) return waitedForMs
    return Math.max(spreadMs, objectMs * this.total)
  }

  /** How many objects the next batch should visit. */
  portion(now: Millis): number {
    const { total, left } = this
    if (total <= batchObjects || this.mustHurry()) return Math.min(left, batchObjects)
    // A flush keeps pace with the writes. If it were faster it would take processor time from requests; if it were slower,
    // memory would fill.
    const written = this.loggedBytes / Math.min(this.loggedBytesDue / 2, this.unflushedBytesDue)
    const progress = Math.max((now - this.begunAt) / this.durationMs, written)
    // The addend compensates for rounding, so that a portion is complete at the moment when it is due.
    const due = Math.floor(total * progress + 0.001)
    return Math.max(0, Math.min(left, batchObjects, due - (total - left)))
  }

  /** True when the due portion is worth a batch of its own. */
  wantsBatch(now: Millis): boolean {
    return this.left > 0 && this.portion(now) >= Math.min(this.left, portionMin)
  }

  /**
   * True when a caller waits urgently, when memory fills faster than it is flushed, so that puts would soon be refused, or when
   * objects of the last life are still unflushed.
   */
  private mustHurry(): boolean {
    const isFilling = this.memory.unflushedBytes >= 1.25 * this.unflushedBytesDue
    return (
      this.isFullSpeed || isFilling || this.flushedTo === 0 || this.barriers.some(({ isUrgent }) => isUrgent)
    )
  }

  noteLogged(bytes: number): void {
    this.loggedBytes += bytes
  }

  /** Begins a flush if one is due. `sequence` is the last batch so far. True: there was nothing to flush, so it has ended too. */
  begin(now: Millis, sequence: number): boolean {
    const { memory, lastBegin: last, isFull } = this
    if (this.isRunning) return false
    if (now < this.due && !isFull && this.loggedBytes < this.loggedBytesDue) return false
    this.isRunning = true
    this.begunAt = now
    this.isThorough = isFull || this.barriers.length > 0 || this.mustHurry()
    this.skippedAfter = last.puts
    this.logCoveredTo = this.isThorough ? sequence : last.sequence
    this.lastBegin = { sequence, puts: memory.puts }
    this.loggedBytes = 0
    this.total = memory.beginFlush()
    return this.total === 0
  }

  /** True when the next batch ends the flush. */
  get isLastBatch(): boolean {
    return this.isRunning && this.left === 0
  }

  end(now: Millis): void {
    this.isRunning = false
    if (this.isThorough) this.flushedTo = this.begunAt
    this.due = this.isFullSpeed ? 0 : now + flushEveryMs
    for (let i = this.barriers.length - 1; i >= 0; i--) {
      const waiting = this.barriers[i]
      if (waiting === undefined || waiting.begunAt > this.flushedTo) continue
      this.barriers.splice(i, 1)
      waiting.done()
    }
    if (this.barriers.length > 0) this.due = 0
  }

  /**
   * The range of batches whose log has become superfluous since the last call; undefined for none. `all`: the last batch, when
   * nothing is unflushed.
   */
  superfluous(all: number | undefined): { readonly from: number; readonly to: number } | undefined {
    const from = this.loggedFrom
    const to = all ?? this.logCoveredTo
    if (to < from) return undefined
    this.loggedFrom = to + 1
    return { from, to }
  }
}
