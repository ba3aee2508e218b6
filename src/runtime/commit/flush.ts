// Plans flushes: which unflushed objects are written to their rows, when and how fast, and which part of the
// redo log can be deleted afterwards (Dynamo 6.1, the object buffer's writer thread). The journal writes the
// batches.
//
//     log:   ... | batches since the last flush began | batches since this flush began
//                ^ objects last written before this get their rows, then the log up to here is deleted
//
// An object that is rewritten continually needs no row, because the log has its latest record. A flush is
// spread over several seconds, and speeds up as the log or memory fills. If a caller is waiting for rows, or
// memory is nearly full, the flush is thorough: it writes all unflushed objects without pausing.
//
// Invariant: a flush visits every object that was unflushed when it started, and the log is deleted only
// after the flush has finished.

import { assert } from '../../base/assert.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { staggered } from '../stagger.js'

/** The interval between flushes. A longer interval retains more of the log, but saves more row writes. */
const flushEveryMs = 10_000
/**
 * The delay from startup until the objects left by the previous incarnation are flushed. Requests that have
 * been waiting go first.
 */
const firstFlushMs = 1_000
/**
 * The unflushed bytes that trigger an early flush, capped at a quarter of memory. A graceful shutdown must
 * write all of them.
 */
const flushBytesMax = 128 * 1024 * 1024
/**
 * The logged bytes that trigger an early flush: a quarter of memory, clamped to these limits. A new
 * incarnation reads up to twice as much at startup, at about 200 MB per second.
 */
const redoBytesMin = 64 * 1024 * 1024
const redoBytesMax = 128 * 1024 * 1024
/** The minimum duration of a flush that is not urgent. */
const spreadMs = 5_000
/**
 * The duration of a flush that a background task is waiting for. The task gives up after ten seconds, and
 * another flush may have to finish first.
 */
const waitedForMs = 2_000
/** The minimum time per object. A flush writes at most 10,000 per second, plus one per incoming write. */
const objectMs = 0.1
/** The most objects that one batch takes. More would delay the following turns. */
const batchObjects = 512
/** A smaller portion does not get its own batch, unless it is the last. */
const portionMin = 128
/** A flush can be paused until this much has been logged since the last one started. */
const pausedLogBytesMax = 8 * 1024 * 1024

interface Barrier {
  readonly begunAt: Millis
  readonly done: () => void
  readonly isUrgent: boolean
}

/** A point in time, given by the last batch and the last put into memory. */
interface Mark {
  readonly sequence: number
  readonly puts: number
}

export class Flush {
  /** All objects received before this time have their rows, so a listing of rows is complete up to then. */
  flushedTo: Millis
  /**
   * This many unflushed bytes trigger an early flush. It is lower than `limits.dirtyBytesMax`, beyond which
   * puts are refused.
   */
  private readonly unflushedBytesDue: number
  /** This many logged bytes trigger an early flush. */
  private readonly loggedBytesDue: number
  private readonly everyMs: Millis
  private pausedAt: Millis | undefined
  /** The total of the current flush's pauses. They shift its schedule, so that no burst follows them. */
  private pausedMs: Millis = 0
  private isRunning = false
  private begunAt: Millis = 0
  /** True if the current flush writes all objects that were unflushed when it started. */
  private isThorough = true
  /** A flush that is not thorough skips the objects that were put after this point. */
  private skippedAfter = 0
  /** The number of unflushed objects when the current flush started. */
  private total = 0
  private due: Millis
  private isFullSpeed = false
  private readonly barriers: Barrier[] = []
  /** The bytes logged since the last flush started. */
  private loggedBytes = 0
  /** When the last flush started. */
  private lastBegin: Mark
  /** The last batch whose log record the current flush makes obsolete. */
  private logCoveredTo = -1
  /** The first batch that is still in the log. 0 includes the log of earlier incarnations. */
  private loggedFrom = 0

  constructor(
    private readonly memory: ObjectBuffer,
    now: Millis,
    node: NodeId = 1,
  ) {
    this.everyMs = staggered(flushEveryMs, node)
    const quarter = memory.capacityBytes / 4
    this.unflushedBytesDue = Math.min(flushBytesMax, quarter)
    this.loggedBytesDue = Math.max(redoBytesMin, Math.min(redoBytesMax, quarter))
    const isEmpty = memory.unflushedObjects === 0
    // Flush the previous incarnation's objects soon. Otherwise, their log would grow with each short-lived
    // incarnation.
    this.due = now + (isEmpty ? this.everyMs : firstFlushMs)
    this.flushedTo = isEmpty ? now : 0
    this.lastBegin = { sequence: -1, puts: memory.puts }
  }

  /** The number of objects that the current flush has yet to visit. */
  get left(): number {
    return this.isRunning ? this.memory.flushLeft : 0
  }

  /** Calls back when all objects received before `begunAt` have rows. Urgent barriers speed up the flush. */
  barrier(begunAt: Millis, done: () => void, isUrgent: boolean): void {
    if (this.flushedTo >= begunAt) return done()
    this.barriers.push({ begunAt, done, isUrgent })
    this.due = 0
  }

  /** Runs flushes back to back from now on, as fast as possible. */
  runAtFullSpeed(): void {
    this.isFullSpeed = true
    this.due = 0
  }

  /** Objects that were put after this point need no row. Undefined means that all objects need one. */
  get since(): number | undefined {
    return this.isThorough || this.isFull ? undefined : this.skippedAfter
  }

  private get isFull(): boolean {
    return this.memory.unflushedBytes >= this.unflushedBytesDue
  }

  /** Returns when the next flush, or the next portion of the current one, is due. */
  nextDue(): Millis {
    // A flush with nothing left finishes with the batch that is in flight or requested.
    if (this.left === 0)
      return this.memory.unflushedObjects > 0 && !this.isRunning ? this.due : Number.POSITIVE_INFINITY
    if (this.mustHurry()) return 0
    const next = this.total - this.left + Math.min(this.left, portionMin)
    return this.begunAt + this.pausedMs + Math.ceil((this.durationMs * next) / this.total)
  }

  /** The planned duration of the current flush. */
  private get durationMs(): Millis {
    if (this.barriers.length > 0) return waitedForMs
    return Math.max(spreadMs, objectMs * this.total)
  }

  /** How many objects the next batch should visit. */
  portion(now: Millis): number {
    if (this.isPaused) return 0
    const { total, left } = this
    if (total <= batchObjects || this.mustHurry()) return Math.min(left, batchObjects)
    // A flush keeps pace with the writes. A faster flush would take CPU time from requests, and a slower one
    // would let memory fill up.
    const written = this.loggedBytes / Math.min(this.loggedBytesDue / 2, this.unflushedBytesDue)
    const progress = Math.max((now - this.begunAt - this.pausedMs) / this.durationMs, written)
    // The small constant compensates for rounding, so that a portion is complete at the moment it is due.
    const due = Math.floor(total * progress + 0.001)
    return Math.max(0, Math.min(left, batchObjects, due - (total - left)))
  }

  /** True if the portion that is due is large enough for its own batch. */
  wantsBatch(now: Millis): boolean {
    return this.left > 0 && this.portion(now) >= Math.min(this.left, portionMin)
  }

  /**
   * True if an urgent caller is waiting, if memory is filling so fast that puts would soon be refused, or if
   * objects from the previous incarnation are still unflushed.
   */
  private mustHurry(): boolean {
    const isFilling = this.memory.unflushedBytes >= 1.25 * this.unflushedBytesDue
    return (
      this.isFullSpeed || isFilling || this.flushedTo === 0 || this.barriers.some(({ isUrgent }) => isUrgent)
    )
  }

  /** True if no caller waits for rows, and both memory and the log have plenty of room. */
  get canWait(): boolean {
    return (
      this.loggedBytes < pausedLogBytesMax && this.barriers.length === 0 && !this.isFull && !this.mustHurry()
    )
  }

  /** True if it is time to write rows or to delete log records. `sequence` is the latest batch. */
  needsStore(now: Millis, sequence: number): boolean {
    if (this.isRunning) return this.wantsBatch(now)
    return now >= this.due && (this.memory.unflushedObjects > 0 || this.loggedFrom <= sequence)
  }

  get isPaused(): boolean {
    return this.pausedAt !== undefined
  }

  /** Until `resume`, no flush starts and no portion is due. */
  pause(now: Millis): void {
    this.pausedAt ??= now
  }

  resume(now: Millis): void {
    this.pausedMs += now - (this.pausedAt ?? now)
    this.pausedAt = undefined
  }

  noteLogged(bytes: number): void {
    this.loggedBytes += bytes
  }

  /**
   * Starts a flush if one is due. `sequence` is the latest batch. Returns true if there was nothing to flush,
   * so the flush is already finished.
   */
  begin(now: Millis, sequence: number): boolean {
    const { memory, lastBegin: last, isFull } = this
    if (this.isRunning || this.isPaused) return false
    if (now < this.due && !isFull && this.loggedBytes < this.loggedBytesDue) return false
    this.isRunning = true
    this.begunAt = now
    this.pausedMs = 0
    this.isThorough = isFull || this.barriers.length > 0 || this.mustHurry()
    this.skippedAfter = last.puts
    this.logCoveredTo = this.isThorough ? sequence : last.sequence
    this.lastBegin = { sequence, puts: memory.puts }
    this.loggedBytes = 0
    this.total = memory.beginFlush()
    return this.total === 0
  }

  /** True if the next batch finishes the flush. */
  get isLastBatch(): boolean {
    return this.isRunning && this.left === 0
  }

  end(now: Millis): void {
    assert(this.isRunning, 'only a running flush ends')
    this.isRunning = false
    if (this.isThorough) this.flushedTo = this.begunAt
    this.due = this.isFullSpeed ? 0 : now + this.everyMs
    for (let i = this.barriers.length - 1; i >= 0; i--) {
      const waiting = this.barriers[i]
      if (waiting === undefined || waiting.begunAt > this.flushedTo) continue
      this.barriers.splice(i, 1)
      waiting.done()
    }
    if (this.barriers.length > 0) this.due = 0
  }

  /**
   * Returns the range of batches whose log records have become obsolete since the last call, or undefined if
   * there are none. If nothing is unflushed, pass the latest batch as `all`.
   */
  takeObsolete(all: number | undefined): { readonly from: number; readonly to: number } | undefined {
    const from = this.loggedFrom
    const to = all ?? this.logCoveredTo
    if (to < from) return undefined
    this.loggedFrom = to + 1
    return { from, to }
  }
}
