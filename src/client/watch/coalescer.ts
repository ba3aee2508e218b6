// Coalesces the reports that a key's replicas send about one write into a single event.
//
// The event is emitted when n - r + 1 replicas have the write, so that every read of r replicas overlaps one
// of them. If a replica is slow, the event is emitted early, and again when enough replicas have reported. A
// write that changed the values on no replica has no event.
//
// Invariants: the last event for a key corresponds to its last write. A write that a later one has overtaken
// may have no event. Memory is bounded, so a write whose record was evicted may have two events.

import type { Key, Millis, NodeId } from '../../base/units.js'
import type { ChangeEffect, ReportedChange } from '../../core/protocol/changes-codec.js'
import type { Timestamp } from '../../core/versions/object.js'

/** The longest time that an event waits for more replicas. */
const lateMs: Millis = 100
/** How long a key's record is kept. Replicas that missed a write usually have it by then. */
const keptMs: Millis = 60_000
const keysMax = 65_536
/** How many overtaken versions of a key are remembered. An older one can cause an event that is corrected. */
const overtakenMax = 8

export type KeyChange = Pick<ReportedChange, 'kind' | 'key' | 'stamp'>

interface Version extends KeyChange {
  readonly high: number
  readonly low: number
  /** The number of replicas that must report the write before reads are certain to see it. */
  readonly needed: number
  readonly since: Millis
  /** The replicas that have reported the write. */
  readonly replicas: NodeId[]
  /** Those of them that have stored it themselves, and not through a hint. */
  readonly storedBy: NodeId[]
  readonly isOld: boolean
  /** The combined effect on those replicas. */
  effect: ChangeEffect
  /** True if a replica has replaced this version by one whose timestamp is no greater. */
  isMerged: boolean
}

interface KeyRecord {
  since: Millis
  /** The version that was emitted last, with or without an event. */
  last: Version | undefined
  /** The timestamp of the last event. */
  eventStamp: Timestamp
  /** The versions that some replicas have not reported yet. */
  versions: Version[]
  /** The `low` and `high` halves of the signatures of the last overtaken versions, oldest first. */
  overtaken: number[]
}

type Identified = Pick<ReportedChange, 'kind' | 'effect' | 'stamp' | 'high' | 'low'>

function hasSameSignature(a: Identified, b: Identified): boolean {
  return a.high === b.high && a.low === b.low
}

function isWrite({ kind, effect }: Identified): boolean {
  return kind !== 'expire' && effect !== 'sibling-expired'
}

/** True for a change superseded by a later one, and for the write of a value that has already expired. */
function isSuperseded({ last }: KeyRecord, change: Identified): boolean {
  if (last === undefined || change.stamp > last.stamp) return false
  if (change.stamp < last.stamp) return true
  if (change.effect === 'sibling-expired') return last.kind !== 'put'
  return last.kind === 'expire' && change.kind !== 'expire' && hasSameSignature(last, change)
}

/**
 * True for a late attempt at a write that has been overtaken, although its timestamp is fresh. A replica that
 * has stored one of the current versions can only be reporting a successor. A hint for it proves no such
 * thing, because the hint has not been merged with that version.
 */
function isLateAttempt({ overtaken, versions }: KeyRecord, report: ReportedChange): boolean {
  const { high, low, replica, effect } = report
  const isRepeated = overtaken.some((half, at) => at % 2 === 0 && half === low && overtaken[at + 1] === high)
  return isRepeated && (effect === 'unknown' || !versions.some(({ storedBy }) => storedBy.includes(replica)))
}

/** Whether a change still needs its final event, which a version that replaces it must then provide. */
function isUnconfirmedChange({ effect, isOld, isMerged, replicas, needed }: Version): boolean {
  return effect === 'changed' && !isOld && !isMerged && replicas.length < needed
}

export class ChangeCoalescer {
  private readonly records = new Map<Key, KeyRecord>()
  /** The versions that have had no event yet, oldest first. */
  private readonly pending = new Set<Version>()

  /** `emitUnchanged` receives the writes that have no event because they changed no value. */
  constructor(
    private readonly emit: (change: KeyChange) => void,
    private readonly emitUnchanged?: (write: KeyChange) => void,
  ) {}

  /** Adds one replica's report. `r` is the bucket's read quorum. */
  add(report: ReportedChange, r: number, now: Millis): void {
    const { kind, effect = 'changed', key, copies, replica } = report
    const record = this.recordOf(key, now)
    if (kind === 'expire') {
      const write = record.versions.find((each) => isWrite(each) && hasSameSignature(each, report))
      // An expiry that was set to the past counts as a delete.
      if (write?.kind === 'delete' && !write.isOld) return
      // The attempts at one put have different timestamps.
      if (write !== undefined && write.stamp > report.stamp)
        return this.add({ ...report, stamp: write.stamp }, r, now)
    }
    if (isSuperseded(record, report)) return this.addSuperseded(record, report)
    if (isLateAttempt(record, report)) return
    const version = this.versionOf(record, report, r, now)
    const wasUnchanged = version.effect === 'unchanged'
    if (effect === 'changed' || version.effect === 'unknown') version.effect = effect
    if (isWrite(report) && effect !== 'unknown') this.noteStored(record, version, report)
    const isNewReplica = !version.replicas.includes(replica)
    if (isNewReplica) version.replicas.push(replica)
    const surplus = version.replicas.length - version.needed
    const correctsLast = record.last?.isMerged === true || (wasUnchanged && version.effect === 'changed')
    if ((isNewReplica && surplus === 0) || (correctsLast && surplus >= 0)) this.emitOnce(record, version)
    // No further report follows an old version that all replicas have, as in a download from the home.
    const isOnAll = version.replicas.length === Math.max(copies, version.needed)
    if (report.isOld && kind !== 'expire' && isOnAll && record.versions.length === 1) this.records.delete(key)
  }

  /** If the later write had no event, this replica has returned values that no event has corrected. */
  private addSuperseded(record: KeyRecord, { effect = 'changed', isOld, stamp }: ReportedChange): void {
    const { last, eventStamp } = record
    if (last?.effect !== 'unchanged' || effect !== 'changed' || isOld || stamp <= eventStamp) return
    last.effect = 'changed'
    this.deliver(record, last)
  }

  private versionOf(record: KeyRecord, report: ReportedChange, r: number, now: Millis): Version {
    const known = record.versions.find(
      (each) => hasSameSignature(each, report) && isWrite(each) === isWrite(report),
    )
    if (known !== undefined) return known
    const { kind, effect = 'changed', key, stamp, high, low, copies, isOld } = report
    // One report of an expiry is enough, because all replicas share a clock.
    const needed = kind === 'expire' ? 1 : Math.max(1, copies - r + 1)
    const version = {
      kind,
      effect,
      key,
      stamp,
      high,
      low,
      isOld,
      needed,
      since: now,
      replicas: [],
      storedBy: [],
      isMerged: false,
    }
    record.versions.push(version)
    // The repair of a single replica is not worth an event. The repair of several is, because the write may
    // not have been acknowledged.
    if (!isOld) this.pending.add(version)
    return version
  }

  /**
   * Where timestamps do not order versions, the order in which a replica stored them does. A tombstone that
   * has gained a concurrent value must not have the last event, and neither must an obsolete attempt.
   */
  private noteStored(record: KeyRecord, version: Version, { replica, stamp }: ReportedChange): void {
    if (version.storedBy.includes(replica)) return
    for (const each of version.isMerged ? [] : record.versions) {
      if (each.stamp < version.stamp || each.stamp > Math.max(stamp, version.stamp)) continue
      if (!each.storedBy.includes(replica)) continue
      if (isUnconfirmedChange(each)) version.effect = 'changed'
      each.isMerged = true
    }
    version.storedBy.push(replica)
  }

  private recordOf(key: Key, now: Millis): KeyRecord {
    let record = this.records.get(key)
    if (record === undefined) {
      record = { since: now, last: undefined, eventStamp: 0, versions: [], overtaken: [] }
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
    if (version.isMerged || isSuperseded(record, version)) return
    const isExpiry = version.kind === 'expire'
    // The value may have expired so quickly that its write has had no event yet.
    for (const each of isExpiry ? record.versions : [])
      if (each.stamp === version.stamp && this.pending.delete(each) && !each.isMerged)
        this.deliver(record, each)
    const overtaken = record.versions.filter(({ stamp }) => stamp < version.stamp)
    if (overtaken.length > 0) {
      for (const each of overtaken) {
        this.pending.delete(each)
        record.overtaken.push(each.low, each.high)
      }
      record.overtaken.splice(0, record.overtaken.length - 2 * overtakenMax)
      record.versions = record.versions.filter(({ stamp }) => stamp >= version.stamp)
    }
    // The deleted value may have existed only in hints.
    const removesValue = version.kind === 'delete' && record.last?.kind === 'put'
    if (version.effect === 'unchanged' && (removesValue || overtaken.some(isUnconfirmedChange)))
      version.effect = 'changed'
    this.deliver(record, version)
  }

  private deliver(record: KeyRecord, version: Version): void {
    record.last = version
    if (version.effect === 'unchanged') return this.emitUnchanged?.(version)
    record.eventStamp = version.stamp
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
