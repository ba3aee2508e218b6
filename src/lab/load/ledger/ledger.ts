// Records the writes of all client threads, and checks each read against them as it arrives.
//
// A key's floor is the start time of its latest acknowledged write. Any write that was acknowledged before
// the floor has certainly been replaced. A read notes the floor when it starts, and must return a write that
// ended at or after it. A write in flight or without a response has not ended, so it may appear at any time.
//
// Each key has a list of its writes, newest first. A replaced write must stay in the list while an earlier
// read may still return it. Reads are therefore counted in two alternating epochs: once the previous epoch
// has no reads left, no read has a floor below the one at which the current epoch started.
//
// If an earlier run may have left data, the first intact value that is read before any acknowledged write is
// inherited: it is recorded as a write that ended before all others.
//
// Invariant: a linearizable target produces no anomaly, except for at most one disappearance per eviction.

import type { Outcome } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import type { Guarantees } from '../targets/connection.js'
import { Disappearances } from './evictions.js'
import { type KeyTable, keyTime, keyWord, none, writeTime, writeWord } from './key-table.js'
import type { Marker } from './marks.js'

export const anomalyReasons = {
  corrupt: 'has a value that was never written to it: truncated, torn, altered or from another key',
  older: 'has a value older than the last acknowledged write, or from a refused write',
  unexpected: 'has a value that is older than the last acknowledged write, or corrupt',
  reappeared: 'was missing, and then reappeared without being written',
  missing: 'is missing',
  absent: 'should have a value from an earlier run, which may have expired, or been evicted or lost',
} as const

/** What is wrong with a read. Without a mark, an old value and a corrupt one are both 'unexpected'. */
export type Anomaly = keyof typeof anomalyReasons

/** `crowded` means that a write to the key could not be recorded, so that any value may be correct. */
const flag = {
  epoch: 1,
  crowded: 2,
  corrupt: 4,
  older: 8,
  unexpected: 16,
  reappeared: 32,
  missing: 64,
  absent: 128,
  inherited: 256,
} as const
/** The anomalies, most serious first. */
const anomalies = Object.keys(anomalyReasons) as Anomaly[]

const never = Number.POSITIVE_INFINITY
/** The `goneFrom` of a delete. For a put, `goneFrom` is the earliest time at which its value may expire. */
const deleted = 0
/** When an inherited value was written: before every real time, but after the floor of an unwritten key. */
const beforeRun: Millis = Number.EPSILON
/** Targets round expiry times to milliseconds, and their clocks may run slightly faster than ours. */
const expiryToleranceMs: Millis = 5
const clockRateMin = 0.999

/** The ledger's state for one request in flight. It can be reused for the next request. */
export class Ticket {
  record = none
  keyHash = 0
  write = none
  epoch = 0
  began: Millis = Number.NaN
  floor: Millis = Number.NaN
  /** The start of the latest miss that had completed when this read started. */
  missBegan: Millis = Number.NaN
  /** The same for the latest read that found a value. */
  hitBegan: Millis = Number.NaN
}

/** The counts of one client thread. */
export class LedgerCounts {
  /** Acknowledged writes. */
  writes = 0
  /** Reads that were compared with the writes. */
  reads = 0
  /** Reads that showed the effect of a write. */
  confirmed = 0
  /** Reads of keys that are not tracked, for which only the mark was checked. */
  untracked = 0
  corrupt = 0
  /** Reads that returned a replaced value. */
  stale = 0
  /** Reads that found no value, although no delete or expiry explains that. */
  misses = 0
  /** The minimum number of evictions that would explain those misses. */
  disappearances = 0
}

export class Ledger {
  readonly counts = new LedgerCounts()
  readonly disappearances = new Disappearances()
  /** The first corrupt key that was untracked or in a listing. The records remember all others. */
  corruptKey: string | undefined
  private readonly words: Int32Array
  private readonly times: Float64Array
  private readonly fingerprints: number[] = []

  constructor(
    private readonly table: KeyTable,
    private readonly marker: Marker,
    private readonly guarantees: Guarantees,
    private readonly inherits = false,
  ) {
    this.words = table.words
    this.times = table.times
  }

  /** Records a put before it is sent, and returns the bytes to send. */
  startPut(
    ticket: Ticket,
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    time: Millis,
  ): Uint8Array {
    ticket.record = this.table.find(key)
    ticket.began = time
    const marked = this.marker.mark(this.table.hash, value)
    this.addWrite(ticket, this.marker.last, ttl === undefined ? never : time + ttl * clockRateMin)
    return marked
  }

  /**
   * Records the value of a cache's loader, and returns its bytes. The load ends as soon as it starts, so any
   * later write or delete replaces it. It replaces nothing itself, because the cache need not store it.
   */
  startLoad(key: string, value: Uint8Array, time: Millis): Uint8Array {
    const ticket = new Ticket()
    const marked = this.startPut(ticket, key, value, undefined, time)
    ticket.began = 0
    this.endWrite(ticket, 'acknowledged', time)
    return marked
  }

  startDelete(ticket: Ticket, key: string, time: Millis): void {
    ticket.record = this.table.find(key)
    ticket.began = time
    this.addWrite(ticket, 0, deleted)
  }

  endWrite({ record, write, began }: Ticket, outcome: Outcome | 'acknowledged', time: Millis): void {
    if (outcome === 'acknowledged') this.counts.writes++
    if (write === none) return
    const { times } = this
    const ended = outcome === 'acknowledged' ? time : outcome === 'refused' ? -never : never
    this.table.lock(record)
    const goneFrom = times[write + writeTime.goneFrom]
    times[write + writeTime.ended] = ended
    if (goneFrom !== never) this.raise(record + keyTime.removedAt, ended)
    // Among siblings, a delete removes only the versions that it sees, so it rules out no earlier write.
    if (outcome === 'acknowledged' && (goneFrom !== deleted || !this.guarantees.keepsSiblings))
      this.raise(record + keyTime.floor, began - this.guarantees.clockToleranceMs)
    this.table.unlock(record)
  }

  /** Records a read before it is sent. `endRead` or `cancelRead` must follow. */
  startRead(ticket: Ticket, key: string, time: Millis): void {
    const { table, times } = this
    const record = table.find(key)
    ticket.record = record
    ticket.keyHash = table.hash
    ticket.began = time
    if (record === none) return
    table.lock(record)
    ticket.epoch = this.flagsOf(record) & flag.epoch
    ticket.floor = times[record + keyTime.floor] as Millis
    ticket.missBegan = times[record + keyTime.missBegan] as Millis
    ticket.hitBegan = times[record + keyTime.hitBegan] as Millis
    this.countReader(ticket, 1)
    table.unlock(record)
  }

  cancelRead(ticket: Ticket): void {
    if (ticket.record === none) return
    this.table.lock(ticket.record)
    this.countReader(ticket, -1)
    this.table.unlock(ticket.record)
  }

  /** Checks the values that a read returned, and remembers any anomaly. */
  endRead(ticket: Ticket, key: string, values: readonly Uint8Array[], time: Millis): Anomaly | undefined {
    const { record } = ticket
    let anomaly: Anomaly | undefined = this.areIntact(ticket.keyHash, values) ? undefined : 'corrupt'
    if (record === none) {
      this.counts.untracked++
      if (anomaly !== undefined) this.corruptKey ??= key
      return anomaly
    }
    this.table.lock(record)
    if ((this.flagsOf(record) & flag.crowded) !== 0) this.counts.untracked++
    else {
      this.counts.reads++
      anomaly ??=
        values.length === 0 ? this.checkMiss(ticket, key, time) : this.checkValues(ticket, values, time)
    }
    if (anomaly !== undefined) this.setFlag(record, flag[anomaly])
    this.countReader(ticket, -1)
    this.table.unlock(record)
    return anomaly
  }

  /** Checks an entry of a listing. Its key was unknown when the request started, so only its mark counts. */
  inspect(key: string, values: readonly Uint8Array[]): void {
    this.table.find(key)
    if (!this.areIntact(this.table.hash, values)) this.corruptKey ??= key
  }

  /** Notes that an earlier run has written the key, so that a read must find it. False if it is untracked. */
  expectInherited(key: string): boolean {
    const record = this.table.find(key)
    if (record === none) return false
    this.table.lock(record)
    this.raise(record + keyTime.floor, beforeRun)
    this.table.unlock(record)
    return true
  }

  /** This thread's share of the keys. */
  get ownKeys(): readonly string[] {
    return this.table.ownKeys
  }

  /** Summarizes a key's record. Call it only when no write is in flight. */
  historyOf(key: string): KeyHistory | undefined {
    const record = this.table.find(key)
    if (record === none) return undefined
    const flags = this.flagsOf(record)
    return {
      isWritten: this.words[2 * record + keyWord.newest] !== none,
      isCrowded: (flags & flag.crowded) !== 0,
      anomalies: anomalies.filter((anomaly) => (flags & flag[anomaly]) !== 0),
      removedAt: this.times[record + keyTime.removedAt] as Millis,
    }
  }

  /** Checks the marks of the values, and leaves their fingerprints in `fingerprints`. */
  private areIntact(keyHash: number, values: readonly Uint8Array[]): boolean {
    for (let at = 0; at < values.length; at++) {
      const value = values[at] as Uint8Array
      const fingerprint = this.marker.fingerprintOf(keyHash, value)
      this.fingerprints[at] = fingerprint
      if (!this.marker.isCorrupt(value, fingerprint)) continue
      this.counts.corrupt++
      return false
    }
    return true
  }

  private checkValues(ticket: Ticket, values: readonly Uint8Array[], time: Millis): Anomaly | undefined {
    const { record, floor, missBegan } = ticket
    const { consistency, keepsSiblings } = this.guarantees
    // An evicted value cannot come back, unless the replicas evict independently.
    const from = consistency === 'linearizable' && missBegan > floor ? missBegan : floor
    for (let at = 0; at < values.length; at++) {
      if (!this.hasPut(record, this.fingerprints[at] as number, from)) continue
      this.counts.confirmed++
      this.raise(record + keyTime.hitBegan, ticket.began)
      return undefined
    }
    if (this.inherits && floor <= beforeRun && (this.flagsOf(record) & flag.inherited) === 0) {
      for (const fingerprint of this.fingerprints.slice(0, values.length))
        this.link(record, fingerprint, beforeRun, never)
      this.setFlag(record, flag.inherited)
      this.raise(record + keyTime.floor, beforeRun)
      return undefined
    }
    // The latest sibling may have expired or been deleted, while an older one remains.
    if (keepsSiblings && this.goneFrom(ticket) <= time + expiryToleranceMs) return undefined
    this.counts.stale++
    if (this.hasPut(record, this.fingerprints[0] as number, floor)) return 'reappeared'
    return this.marker.hasMark(values[0] as Uint8Array) ? 'older' : 'unexpected'
  }

  private checkMiss(ticket: Ticket, key: string, time: Millis): Anomaly | undefined {
    const { record, floor, began } = ticket
    if (floor === 0 || this.guarantees.allowsMisses) return undefined
    const goneFrom = this.goneFrom(ticket)
    if (goneFrom === deleted) this.counts.confirmed++
    if (goneFrom <= time + expiryToleranceMs) return undefined
    // The expiry of an inherited value is unknown.
    if (floor === beforeRun) return 'absent'
    this.counts.misses++
    this.raise(record + keyTime.missBegan, began)
    // One eviction explains all misses until the key has certainly been written again.
    if (floor > (this.times[record + keyTime.missEnded] as Millis)) {
      this.counts.disappearances++
      const from = Math.max(floor, ticket.hitBegan)
      this.disappearances.add({ key, from, until: time, hasExpiry: goneFrom !== never })
      this.times[record + keyTime.missEnded] = time
    }
    return 'missing'
  }

  /** Whether a put of this value ended at or after `from`. */
  private hasPut(record: number, fingerprint: number, from: Millis): boolean {
    const { words, times } = this
    for (let write = this.newestOf(record); write !== none; write = this.olderThan(write)) {
      if (words[2 * write + writeWord.fingerprint] !== fingerprint) continue
      if ((times[write + writeTime.ended] as Millis) >= from) return true
    }
    return false
  }

  /** Returns the earliest time from which one of the writes that a read may see leaves the key empty. */
  private goneFrom({ record, floor }: Ticket): Millis {
    const { times } = this
    let earliest = never
    for (let write = this.newestOf(record); write !== none; write = this.olderThan(write)) {
      if ((times[write + writeTime.ended] as Millis) < floor) continue
      earliest = Math.min(earliest, times[write + writeTime.goneFrom] as Millis)
      if (earliest === deleted) break
    }
    return earliest
  }

  private addWrite(ticket: Ticket, fingerprint: number, goneFrom: Millis): void {
    const { table, words } = this
    const { record } = ticket
    ticket.write = none
    if (record === none) return
    table.lock(record)
    const untilPrune = words[2 * record + keyWord.untilPrune] as number
    words[2 * record + keyWord.untilPrune] = untilPrune > 1 ? untilPrune - 1 : this.prune(record)
    ticket.write = this.link(record, fingerprint, never, goneFrom)
    table.unlock(record)
  }

  /** Adds an entry to the list of a locked record, and returns it. */
  private link(record: number, fingerprint: number, ended: Millis, goneFrom: Millis): number {
    const { table, words, times } = this
    const write = table.newWrite()
    if (write === none) this.setFlag(record, flag.crowded)
    else {
      words[2 * write + writeWord.older] = this.newestOf(record)
      words[2 * write + writeWord.fingerprint] = fingerprint
      times[write + writeTime.ended] = ended
      times[write + writeTime.goneFrom] = goneFrom
      words[2 * record + keyWord.newest] = write
    }
    return write
  }

  /**
   * Frees the writes that no read may return, and starts a new epoch. Returns the number of writes until the
   * next attempt, which grows with the list so that the cost per write is constant.
   */
  private prune(record: number): number {
    const { words, times } = this
    const flags = this.flagsOf(record)
    const readers = 2 * record + keyWord.readers
    const epoch = flags & flag.epoch
    if (words[readers + 1 - epoch] !== 0) return 0
    const floor = times[record + keyTime.floor] as Millis
    const from = words[readers + epoch] === 0 ? floor : (times[record + keyTime.epochFloor] as Millis)
    times[record + keyTime.epochFloor] = floor
    words[2 * record + keyWord.flags] = flags ^ flag.epoch
    let kept = 0
    let link = 2 * record + keyWord.newest
    for (let write = words[link] as number; write !== none; write = words[link] as number) {
      if ((times[write + writeTime.ended] as Millis) >= from) {
        link = 2 * write + writeWord.older
        kept++
      } else {
        words[link] = this.olderThan(write)
        this.table.freeWrite(write)
      }
    }
    return kept >> 1
  }

  private newestOf(record: number): number {
    return this.words[2 * record + keyWord.newest] as number
  }

  private olderThan(write: number): number {
    return this.words[2 * write + writeWord.older] as number
  }

  private flagsOf(record: number): number {
    return this.words[2 * record + keyWord.flags] as number
  }

  private setFlag(record: number, bit: number): void {
    this.words[2 * record + keyWord.flags] = this.flagsOf(record) | bit
  }

  private countReader({ record, epoch }: Ticket, change: number): void {
    const at = 2 * record + keyWord.readers + epoch
    this.words[at] = (this.words[at] as number) + change
  }

  private raise(at: number, time: Millis): void {
    if (time > (this.times[at] as Millis)) this.times[at] = time
  }
}

interface KeyHistory {
  readonly isWritten: boolean
  readonly isCrowded: boolean
  /** The anomalies that reads of the key have shown, most serious first. */
  readonly anomalies: readonly Anomaly[]
  /** When the last delete or expiring put ended. */
  readonly removedAt: Millis
}
