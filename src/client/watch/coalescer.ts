// Coalesces the reports that a key's replicas send about one write into a single event.
//
// The event is emitted when n - r + 1 replicas have the write, so that every read of r replicas overlaps one
// of them. If a replica is slow, the event is emitted early, and again when enough replicas have reported.
//
// Invariants: the last event for a key corresponds to its last write. A write that a later one has overtaken
// may have no event. Memory is bounded, so a write whose record was evicted may have two events.

import type { Key, Millis, NodeId } from '../../base/units.js'
import type { ReportedChange } from '../../core/protocol/changes-codec.js'
import type { Timestamp } from '../../core/versions/object.js'

/** The longest time that an event waits for more replicas. */
const lateMs: Millis = 100
/** How long a key's record is kept. Replicas that missed a write usually have it by then. */
const keptMs: Millis = 60_000
const keysMax = 65_536

export type KeyChange = Pick<ReportedChange, 'kind' | 'key' | 'stamp'>

interface Version extends KeyChange {
  readonly high: number
  readonly low: number
  /** The number of replicas that must report the write before reads are certain to see it. */
  readonly needed: number
  readonly since: Millis
  /** The replicas that have reported the write. */
  readonly replicas: NodeId[]
}

interface KeyRecord {
  since: Millis
  /** The timestamp of the last event. */
  lastStamp: Timestamp
  /** True if the last event was an expiry. */
  hasExpired: boolean
  /** The versions that some replicas have not reported yet. */
  versions: Version[]
}

/** True for a change superseded by a later one, and for the write of a value that has already expired. */
function isSuperseded({ lastStamp, hasExpired }: KeyRecord, { stamp, kind }: KeyChange): boolean {
  return stamp < lastStamp || (stamp === lastStamp && hasExpired && kind !== 'expire')
}

export class ChangeCoalescer {
  private readonly records = new Map<Key, KeyRecord>()
  /** The versions that have had no event yet, oldest first. */
  private readonly pending = new Set<Version>()

  constructor(private readonly emit: (change: KeyChange) => void) {}

  /** Adds one replica's report. `r` is the bucket's read quorum. */
  add(report: ReportedChange, r: number, now: Millis): void {
    const record = this.recordOf(report.key, now)
    if (isSuperseded(record, report)) return
    const { kind, key, stamp, high, low, copies, replica } = report
    let version = record.versions.find(
      (each) => each.high === high && each.low === low && (each.kind === 'expire') === (kind === 'expire'),
    )
    if (version === undefined) {
      // One report of an expiry is enough, because all replicas share a clock.
      const needed = kind === 'expire' ? 1 : Math.max(1, copies - r + 1)
      version = { kind, key, stamp, high, low, needed, since: now, replicas: [] }
      record.versions.push(version)
      // The repair of a single replica is not worth an event. The repair of several is, because the write may
      // not have been acknowledged.
      if (!report.isOld) this.pending.add(version)
    }
    if (version.replicas.includes(replica)) return
    version.replicas.push(replica)
    if (version.replicas.length === version.needed) this.emitOnce(record, version)
    // No further report follows an old version that all replicas have, as in a download from the home.
    if (
      report.isOld &&
      kind !== 'expire' &&
      version.replicas.length === copies &&
      record.versions.length === 1
    )
      this.records.delete(key)
  }

  private recordOf(key: Key, now: Millis): KeyRecord {
    let record = this.records.get(key)
    if (record === undefined) {
      record = { since: now, lastStamp: 0, hasExpired: false, versions: [] }
      this.records.set(key, record)
      if (this.records.size > keysMax) this.evictOldest()
    }
    return record
  }

  private evictOldest(): void {
    for (const [key, record] of this.records) {
      for (const version of record.versions) if (this.pending.has(version)) this.emitOnce(record, version)
      this.records.delete(key)
      return
    }
  }

  private emitOnce(record: KeyRecord, version: Version): void {
    this.pending.delete(version)
    if (isSuperseded(record, version)) return
    const isExpiry = version.kind === 'expire'
    // The value may have expired so quickly that its write has had no event yet.
    for (const each of isExpiry ? record.versions : [])
      if (each.stamp === version.stamp && this.pending.delete(each)) this.emit(each)
    record.lastStamp = version.stamp
    record.hasExpired = isExpiry
    const overtaken = record.versions.filter(({ stamp }) => stamp < version.stamp)
    if (overtaken.length > 0) {
      for (const each of overtaken) this.pending.delete(each)
      record.versions = record.versions.filter(({ stamp }) => stamp >= version.stamp)
    }
    this.emit(version)
  }

  /** Emits the events that have waited too long, and evicts old records. */
  sweep(now: Millis): void {
    for (const version of this.pending) {
      if (now - version.since < lateMs) break
      const record = this.records.get(version.key)
      if (record === undefined) this.pending.delete(version)
      else this.emitOnce(record, version)
    }
    for (const [key, record] of this.records) {
      if (now - record.since < keptMs) return
      this.records.delete(key)
      const last = record.versions.at(-1)
      if (last === undefined || now - last.since >= keptMs) continue
      // The key has been written since, so its record is kept.
      record.since = now
      this.records.set(key, record)
    }
  }

  clear(): void {
    this.records.clear()
    this.pending.clear()
  }
}
