// Records the writes of one client, so that the verification after the run can detect a missing acknowledged
// write. Memory is bounded: when there are too many keys, the ledger drops a pseudorandom half of them, which
// is the same half in every client.

import { crc32 } from '../../../base/crc.js'
import type { Millis } from '../../../base/units.js'
import type { Operation } from '../workload.js'

const keysMax = 100_000
const keptWritesMax = 50_000

/** An acknowledged write of a workload that merges its values. */
export interface KeptWrite {
  readonly key: string
  readonly operation: Operation
  readonly began: Millis
}

/** The ledger of one client, or the merged ledger of all clients. It can be sent between threads. */
export interface LedgerReport {
  /** The number of acknowledged writes. */
  readonly writes: number
  /** Only keys whose hash has none of these bits set were kept. */
  readonly mask: number
  readonly keys: Map<string, KeyRecord>
  /** For each key, the time at which its last delete completed. */
  readonly deletes: Map<string, Millis>
}

function hashOf(key: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  // Mix the bits, because the low bits after the last step depend only on the last characters.
  hash ^= hash >>> 15
  return Math.imul(hash, 0x2c1b3c6d) >>> 8
}

export class Ledger {
  /** A sample of the acknowledged writes, for checking that merged values contain them. */
  readonly kept: KeptWrite[] = []
  private readonly keys = new Map<string, KeyRecord>()
  private readonly deletes = new Map<string, Millis>()
  private readonly keepsWrites: boolean
  private readonly deletesMayMiss: boolean
  private writes = 0
  private mask = 0
  /** One in every `stride` writes is added to `kept`. */
  private stride = 1

  /**
   * `deletesMayMiss` means that a delete removes only the versions that a read sees, so it proves nothing
   * about later reads.
   */
  constructor(keepsWrites: boolean, deletesMayMiss = false) {
    this.keepsWrites = keepsWrites
    this.deletesMayMiss = deletesMayMiss
  }

  /** Records a write. `ended` is Infinity for an indeterminate write, which may still take effect. */
  note(
    key: string,
    mark: number,
    ttl: Millis | undefined,
    began: Millis,
    ended: Millis,
    operation: Operation,
  ): void {
    const isAcknowledged = ended !== Number.POSITIVE_INFINITY
    if (isAcknowledged) this.writes++
    if (this.mask !== 0 && (hashOf(key) & this.mask) !== 0) return
    let record = this.keys.get(key)
    if (record === undefined) {
      record = newRecord()
      this.keys.set(key, record)
      if (this.keys.size > keysMax) this.halve()
    }
    const goneFrom = mark === deleteMark ? 0 : ttl === undefined ? Number.POSITIVE_INFINITY : began + ttl
    // Merged siblings are checked by their contents instead, so they need no candidates.
    if (!this.keepsWrites || !this.deletesMayMiss) {
      const isCertain = isAcknowledged && (mark !== deleteMark || !this.deletesMayMiss)
      if (isCertain) noteWrite(record, mark, ended, goneFrom, began)
      else noteWrite(record, mark, Number.POSITIVE_INFINITY, goneFrom, Number.NEGATIVE_INFINITY)
    }
    if (!this.keepsWrites) return
    if (goneFrom !== Number.POSITIVE_INFINITY)
      this.deletes.set(key, Math.max(this.deletes.get(key) ?? 0, ended))
    else if (isAcknowledged && this.writes % this.stride === 0) this.keep({ key, operation, began })
  }

  report(): LedgerReport {
    return { writes: this.writes, mask: this.mask, keys: this.keys, deletes: this.deletes }
  }

  private halve(): void {
    this.mask = this.mask * 2 + 1
    for (const key of this.keys.keys()) if ((hashOf(key) & this.mask) !== 0) this.keys.delete(key)
  }

  private keep(write: KeptWrite): void {
    this.kept.push(write)
    if (this.kept.length <= keptWritesMax) return
    let left = 0
    for (let at = 0; at < this.kept.length; at += 2) this.kept[left++] = this.kept[at] as KeptWrite
    this.kept.length = left
    this.stride *= 2
  }
}

export function mergedReport(reports: readonly LedgerReport[]): LedgerReport {
  const mask = reports.reduce((most, each) => Math.max(most, each.mask), 0)
  const keys = new Map<string, KeyRecord>()
  const deletes = new Map<string, Millis>()
  let writes = 0
  for (const report of reports) {
    writes += report.writes
    for (const [key, record] of report.keys) {
      if (mask !== 0 && (hashOf(key) & mask) !== 0) continue
      const known = keys.get(key)
      keys.set(key, known === undefined ? record : mergedRecord(known, record))
    }
    for (const [key, ended] of report.deletes) deletes.set(key, Math.max(deletes.get(key) ?? 0, ended))
  }
  return { writes, mask, keys, deletes }
}

// The ledger's record of one key, and the check of the key's final versions against that record.
//
// Invariant: a correct target is never reported as faulty. Writes from different clients may overlap, in
// which case either may be the last. A write without a response may take effect at any later time. A write
// therefore counts as lost only if the key shows neither that write nor any write that may have replaced it,
// that is, one that completed after it started.

/** A write that may be the last write to its key. */
interface Candidate {
  /** Identifies the value (see `markOf`). It is `deleteMark` for a delete. */
  mark: number
  /** When the write was acknowledged, or Infinity if it may still take effect. */
  ended: Millis
  /**
   * The time from which this write allows the key to be missing: always for a delete, or once the value
   * expires.
   */
  goneFrom: Millis
}

interface KeyRecord {
  /** The start time of the latest acknowledged write, or -Infinity if there is none. */
  latestBegan: Millis
  /**
   * The acknowledged and indeterminate writes that no later write has certainly replaced. Only the 64 that
   * completed last are kept.
   */
  candidates: Candidate[]
  /** Summarizes the candidates that did not fit: their latest `ended` and their earliest `goneFrom`. */
  overflow: Omit<Candidate, 'mark'> | undefined
}

export const deleteMark = 0

/**
 * Last-write-wins uses the clocks of the writing threads. Those count whole milliseconds, so the earlier of
 * two nearly simultaneous writes may win.
 */
const clockToleranceMs: Millis = 5
const candidatesMax = 64

function newRecord(): KeyRecord {
  return { latestBegan: Number.NEGATIVE_INFINITY, candidates: [], overflow: undefined }
}

/**
 * Adds a candidate. `began` is the start time of an acknowledged write, or -Infinity for an indeterminate
 * write. The object of a superseded candidate is reused, because long-lived objects are expensive to
 * garbage-collect.
 */
function noteWrite(record: KeyRecord, mark: number, ended: Millis, goneFrom: Millis, began: Millis): void {
  if (began > record.latestBegan) record.latestBegan = began
  const { candidates } = record
  const from = record.latestBegan - clockToleranceMs
  let kept = 0
  let free: Candidate | undefined
  for (let at = 0; at < candidates.length; at++) {
    const each = candidates[at] as Candidate
    if (each.ended < from) free = each
    else if (kept++ !== at) candidates[kept - 1] = each
  }
  if (kept === candidatesMax) {
    replaceEarliest(record, mark, ended, goneFrom)
    return
  }
  if (free === undefined) free = { mark, ended, goneFrom }
  else {
    free.mark = mark
    free.ended = ended
    free.goneFrom = goneFrom
  }
  if (candidates[kept] !== free) candidates[kept] = free
  if (candidates.length > kept + 1) candidates.length = kept + 1
}

/** Evicts the candidate that completed first, because it is the first that a later write would rule out. */
function replaceEarliest(record: KeyRecord, mark: number, ended: Millis, goneFrom: Millis): void {
  const { candidates } = record
  candidates.length = candidatesMax
  let earliest = candidates[0] as Candidate
  for (const each of candidates) if (each.ended < earliest.ended) earliest = each
  if (ended <= earliest.ended) {
    addToOverflow(record, ended, goneFrom)
    return
  }
  addToOverflow(record, earliest.ended, earliest.goneFrom)
  earliest.mark = mark
  earliest.ended = ended
  earliest.goneFrom = goneFrom
}

function addToOverflow(record: KeyRecord, ended: Millis, goneFrom: Millis): void {
  const { overflow } = record
  if (overflow === undefined) {
    record.overflow = { ended, goneFrom }
    return
  }
  const isOver = !isPossible(record, overflow)
  if (isOver || ended > overflow.ended) overflow.ended = ended
  if (isOver || goneFrom < overflow.goneFrom) overflow.goneFrom = goneFrom
}

type Overflow = NonNullable<KeyRecord['overflow']>

function mergedOverflow(one: Overflow, other: Overflow): Overflow {
  return { ended: Math.max(one.ended, other.ended), goneFrom: Math.min(one.goneFrom, other.goneFrom) }
}

/** Whether a candidate may be the last write to the key. */
function isPossible<C extends Overflow>(
  { latestBegan }: KeyRecord,
  candidate: C | undefined,
): candidate is C {
  return candidate !== undefined && candidate.ended >= latestBegan - clockToleranceMs
}

/**
 * False if so many writes may be the last that any value could be correct. In that case, only the key's
 * existence can be checked.
 */
export function isCheckable(record: KeyRecord): boolean {
  return !isPossible(record, record.overflow)
}

/** Merges the records of two clients that wrote the same key. */
function mergedRecord(one: KeyRecord, other: KeyRecord): KeyRecord {
  return {
    latestBegan: Math.max(one.latestBegan, other.latestBegan),
    candidates: [...one.candidates, ...other.candidates],
    overflow:
      one.overflow && other.overflow
        ? mergedOverflow(one.overflow, other.overflow)
        : (one.overflow ?? other.overflow),
  }
}

/**
 * Describes what is wrong with a key that has these versions at time `at`, or returns undefined if they are
 * correct.
 */
export function faultOf(record: KeyRecord, marks: readonly number[], at: Millis): string | undefined {
  const { latestBegan, candidates, overflow } = record
  const possible = candidates.filter((each) => isPossible(record, each))
  if (marks.length > 0) {
    if (!isCheckable(record) || possible.some(({ mark }) => marks.includes(mark))) return undefined
    return 'has a value older than the last acknowledged write'
  }
  if (latestBegan === Number.NEGATIVE_INFINITY) return undefined
  const all = isPossible(record, overflow) ? [...possible, overflow] : possible
  return all.some(({ goneFrom }) => goneFrom <= at + clockToleranceMs) ? undefined : 'is missing'
}

// A mark makes each written value unique, so that the verification can tell which write a value came from.
// The mark is the client and its write number, stored in the value's last eight bytes. Short values, and the
// values of workloads that read them, are identified by a checksum instead.

/** A shorter value would consist mostly of its mark. */
const markedBytesMin = 16
const markBytes = 8
/** The client takes 16 bits and the write number takes 36, so a mark stays below 2^53. */
const perClient = 2 ** 36

/** Returns the mark that identifies a value. */
export function markOf(value: Uint8Array, isMarked: boolean): number {
  const { length } = value
  if (!isMarked || length < markedBytesMin) return -1 - crc32(value)
  const at = length - markBytes
  const view = new DataView(value.buffer, value.byteOffset + at, markBytes)
  return view.getUint16(6, true) * perClient + view.getUint16(4, true) * 2 ** 32 + view.getUint32(0, true)
}

/** Marks copies of values, so that a workload can reuse one value for many writes. */
export class Marker {
  /** The mark of the most recently marked value. */
  last = 0
  private readonly client: number
  private readonly isMarking: boolean
  private number = 0
  /**
   * One reusable buffer per length, for short values. The target copies a value before the next one is
   * marked.
   */
  private readonly copies: (Uint8Array | undefined)[] = []

  constructor(client: number, isMarking: boolean) {
    this.client = client
    this.isMarking = isMarking
  }

  mark(value: Uint8Array): Uint8Array {
    const { length } = value
    if (!this.isMarking || length < markedBytesMin) {
      this.last = -1 - crc32(value)
      return value
    }
    const copy = this.copyOf(value)
    const number = ++this.number
    const high = Math.floor(number / 2 ** 32)
    copy[length - 8] = number
    copy[length - 7] = number >>> 8
    copy[length - 6] = number >>> 16
    copy[length - 5] = number >>> 24
    copy[length - 4] = high
    copy[length - 3] = 0
    copy[length - 2] = this.client
    copy[length - 1] = this.client >>> 8
    this.last = this.client * perClient + number
    return copy
  }

  private copyOf(value: Uint8Array): Uint8Array {
    const { length } = value
    if (length > copiedBytesMax) return Uint8Array.prototype.slice.call(value)
    let copy = this.copies[length]
    if (copy === undefined) {
      copy = new Uint8Array(length)
      this.copies[length] = copy
    }
    copy.set(value)
    return copy
  }
}

const copiedBytesMax = 4096
