// A node's key statistics for each bucket and partition: how many keys are live, how many of them expire, and
// the XOR of their signatures. They allow a bucket to be counted without reading it, and replicas to be
// compared without listing them.
//
// Invariant: each statistic is either unknown or the sum over all objects in its bucket and partition
// (partition-stats.ts). `DerivedData` reports every change to an object, and the object buffer reports every
// eviction. Hints are not counted.

import { latin1Slice } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { type Signature, signAt } from '../../core/merkle/signature.js'
import { type FetchKeyStats, type KeyStatsFetched, unknownKeys } from '../../core/protocol/count.js'
import { hintByte } from '../../core/protocol/hint.js'
import { isMortal, isMortalAt, type Located, modeAt } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { EntryPlace } from '../../storage/buffer/live-entries.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import type { Write } from '../../storage/store.js'
import type { VolatileKeys } from '../background/volatile-keys.js'
import { type Counted, Coverage } from './coverage.js'
import { ExpiryWheel } from './expiry-wheel.js'
import { BucketStats, gone, never, PartitionStats, type RowStats } from './partition-stats.js'
import { type BatchId, encodeKeyStats, keyStatsRow, type StoredKeyStats } from './stats-codec.js'

/** The interval between two checks for expired keys. */
const advanceEveryMs: Millis = 100
/** The interval while no key expires soon. */
const advanceEveryMsMax: Millis = 1_000
/** The statistics lag the clock by this much, so that no count request asks for a time they have passed. */
const lagMs: Millis = 50
/** Long slots of the expiry wheel are split this far in advance. */
const divideAheadMs: Millis = 1_000
/** The most hashes that one turn looks up, which takes about half a millisecond. */
const visitedMax = 2048
/** The wheel is rebuilt once its hashes exceed both `hashesMin` and `hashesPerKeyMax` per expiring key. */
const hashesMin = 65_536
const hashesPerKeyMax = 4
/** The number of index slots that one turn scans while rebuilding the wheel. */
const refillSlots = 1024

/** A partition with expiring keys outside memory is recounted after this long, if a client wants a count. */
const recountAfterMs: Millis = 600_000
/** The most memory-only objects that are subtracted at shutdown, which takes about a tenth of a second. */
const volatileMax = 262_144

const empty: Readonly<PartitionStats> = new PartitionStats()

export interface KeyCount {
  readonly keys: number
  /** True if some of the keys may have expired while they were only on disk. */
  readonly isUpperBound: boolean
}

export interface RemovalListener {
  /** Called for each object in memory whose last value has expired. */
  expired(entry: EntryPlace): void
  /** Called for each object that has left memory and is not in the store. */
  vanished(entry: EntryPlace): void
  /** Called for each object that has left memory, and will expire in the store at `ends`. */
  leftInStore(partition: Partition, ends: Millis): void
}

export interface StatsObserver {
  /** Called before a bucket's statistics in a partition change. */
  changing(prefix: string, partition: Partition): void
  /** Called when the statistics of any bucket may have become wrong. */
  withdraw(): void
}

export class KeyStats {
  observer: StatsObserver | undefined
  private readonly buckets = new Map<string, BucketStats>()
  /** Caches the bucket of the last change, because consecutive changes usually go to the same bucket. */
  private last: BucketStats
  readonly coverage = new Coverage()
  /** True once a request has needed statistics that the expiry of objects in the store had outdated. */
  wereMissed = false
  /** A copy of `coverage.isWhole` for the hot path. */
  private isWhole = true
  /** The point in time that all statistics describe. Objects that expire later are live. */
  asOf: Millis
  /** The latest expiry up to `asOf`. The statistics are not valid for any earlier time. */
  lastExpiry: Millis = 0
  /** No object that counts as live expires before this time, except as `knownUntil` says. */
  nextExpiry: Millis = never
  private readonly wheel = new ExpiryWheel()
  /**
   * The time to which the statistics are advancing. Objects with hashes below `passed` have been advanced
   * already. `passed` is 0 when no advance is in progress.
   */
  private until: Millis = 0
  private passed = 0
  /** The ascending hashes of keys that may have expired by `until`, and the index of the next to look up. */
  private expiring: Uint32Array = new Uint32Array(0)
  private nextExpiring = 0
  /** The reference time from which the wheel chooses slots for keys that expire later. */
  private slotsFrom: Millis = 0
  private due: Millis = never
  /** The cursor of the wheel's rebuild, or 0 if none is in progress. */
  private refillAt = 0
  private readonly signature: Signature = { high: 0, low: 0 }
  /** True if the statistics were restored from row totals, so the wheel is missing the rows that expire. */
  private lacksExpiries = false

  /** `stored` holds the statistics saved by a graceful shutdown, or else the statistics of the rows. */
  constructor(
    private readonly memory: ObjectBuffer,
    private readonly partitions: number,
    wall: Millis,
    stored: StoredKeyStats | RowStats | undefined,
    private readonly listener: RemovalListener,
  ) {
    this.asOf = wall - lagMs
    this.last = new BucketStats('\0', partitions)
    if (stored !== undefined && 'asOf' in stored) {
      this.asOf = stored.asOf
      this.lastExpiry = stored.asOf
      for (const bucket of stored.buckets) this.buckets.set(bucket.prefix, bucket)
    } else if (memory.hasAllRows) memory.eachEntry((entry) => this.add(entry))
    else if (stored !== undefined) this.restoreRows(stored)
    else for (let partition = 0; partition < partitions; partition++) this.markUnknown(partition)
    memory.onEvict = (entry, hasRow) => this.evicted(entry, hasRow)
  }

  /** Adds the objects that were restored from the redo log to the statistics of the remaining rows. */
  private restoreRows({ buckets, unknown }: RowStats): void {
    for (const bucket of buckets) this.buckets.set(bucket.prefix, bucket)
    this.memory.eachEntry((entry) => this.add(entry))
    for (const partition of unknown) this.markUnknown(partition)
    this.lacksExpiries = true
  }

  /**
   * Called when the node has finished loading rows into memory. If all of them fit, the background recount
   * (census.ts) can add their expiry times to the timing wheel.
   */
  warmed(): void {
    if (!this.lacksExpiries) return
    this.lacksExpiries = false
    if (!this.memory.hasAllRows) return
    for (const { byPartition } of this.buckets.values()) {
      byPartition.forEach((stats, partition) => {
        if (stats !== undefined && stats.knownUntil !== never) this.coverage.markStale(partition)
      })
    }
  }

  /** Returns a bucket's statistics in a partition, valid until the turn ends, or undefined if unknown. */
  of(prefix: string, partition: Partition): Readonly<PartitionStats> | undefined {
    if (!this.isWhole && !this.coverage.hasPartition(partition)) return undefined
    this.continueAdvance()
    const stats = this.peek(prefix, partition)
    if (stats.knownUntil > this.asOf) return stats
    this.wereMissed = true
    // By now, the expiring objects may have been loaded into memory or removed.
    const isOld = this.asOf - stats.knownUntil > recountAfterMs
    if (this.memory.hasAllRows || isOld) this.coverage.markStale(partition)
    return undefined
  }

  /** Like `of`, but it has no side effects, and leaves it to the caller to check that the result is valid. */
  peek(prefix: string, partition: Partition): Readonly<PartitionStats> {
    return this.buckets.get(prefix)?.byPartition[partition] ?? empty
  }

  /** Sums a bucket's live keys in these partitions. Unlike `of`, it never causes a recount. */
  estimate(prefix: string, partitions: readonly Partition[]): KeyCount {
    const count = { keys: 0, isUpperBound: false }
    const byPartition = this.buckets.get(prefix)?.byPartition
    if (byPartition === undefined) return count
    for (const partition of partitions) {
      const { keys, knownUntil } = byPartition[partition] ?? empty
      count.keys += keys
      count.isUpperBound ||= keys > 0 && knownUntil <= this.asOf
    }
    return count
  }

  /**
   * Returns the prefixes of all keys for which the node holds an object, live or dead. Returns undefined
   * while the node is still counting the objects that it started with.
   */
  prefixes(): Iterable<string> | undefined {
    return this.isWhole ? this.buckets.keys() : undefined
  }

  /** The number of objects that have been counted, live or dead. */
  get objects(): number {
    return [...this.buckets.values()].reduce((sum, { objects }) => sum + objects, 0)
  }

  /** True if the node definitely holds no object with this prefix, live or dead. */
  isEmpty(prefix: string): boolean {
    return this.isWhole && !this.buckets.has(prefix)
  }

  // -- changes ------------------------------------------------------------------------------------------

  /**
   * Records that a key's object changes from `before` to `after`, whose signatures are `old` and `fresh`.
   * Undefined means that the object does not exist.
   */
  update(
    partition: Partition,
    key: Key,
    hash: number,
    before: Located | undefined,
    after: Uint8Array | undefined,
    old: Signature,
    fresh: Signature,
  ): void {
    const { last } = this
    // Most writes replace one non-expiring value with another.
    if (before !== undefined && after !== undefined && this.isWhole && startsWith(key, last.prefix)) {
      const { bytes, start, end } = before
      if (!isMortal(after) && !isMortalAt(bytes, start, end))
        return this.toChange(last, partition).replace(old, fresh)
    }
    const was = before === undefined ? gone : endOf(before.bytes, before.start, before.end, gone)
    const ends = after === undefined ? gone : endOf(after, 0, after.length, gone)
    const asOf = this.passed === 0 ? this.asOf : this.timeOf(hash, ends)
    // If the wheel already has the hash for an earlier expiry, that entry covers the later expiry too.
    if (ends !== never && (was <= asOf || was > ends)) this.noteExpiry(hash, ends)
    if (!this.isWhole && !this.coverage.has(partition, key)) {
      const { high, low } = fresh
      return this.coverage.note(partition, key, after && { hash, ends, high, low })
    }
    const bucket = startsWith(key, last.prefix) ? last : this.bucketOf(key.slice(0, key.indexOf('\0') + 1))
    const stats = this.toChange(bucket, partition)
    // The wheel may be missing the earlier expiry of an object that came from the store.
    if (ends !== never && was > asOf && was < ends && was >= stats.knownUntil) this.noteExpiry(hash, ends)
    if (before !== undefined) {
      stats.change(-1, was, asOf, old)
      bucket.objects--
    }
    if (after !== undefined) {
      stats.change(1, ends, asOf, fresh)
      bucket.objects++
    }
    if (bucket.objects === 0) this.forget(bucket)
  }

  private noteExpiry(hash: number, ends: Millis): void {
    if (ends <= this.asOf) {
      if (ends > this.lastExpiry) this.lastExpiry = ends
      return
    }
    this.wheel.add(hash, ends, this.asOf)
    if (ends < this.nextExpiry) this.nextExpiry = ends
    if (this.due === never) this.due = 0
  }

  /** Handles the eviction of an object from memory. `hasRow` is true if it is still in the store. */
  private evicted(entry: EntryPlace, hasRow: boolean): void {
    const { bytes, hash, keyAt, valueAt, end } = entry
    if (bytes[keyAt] === hintByte) return
    const ends = endOf(bytes, valueAt, end, gone)
    if (hasRow) {
      if (ends === never || ends <= this.asOf) return
      this.statsOf(entry).limit(ends)
      return this.listener.leftInStore(this.partitionOf(hash), ends)
    }
    this.listener.vanished(entry)
    const partition = this.partitionOf(hash)
    if (!this.isWhole) {
      const key = latin1Slice(bytes, keyAt, valueAt) as Key
      if (!this.coverage.has(partition, key)) return this.coverage.note(partition, key, undefined)
    }
    const bucket = this.bucketAt(entry)
    signAt(bytes, valueAt, end, hash, this.signature)
    this.toChange(bucket, partition).change(-1, ends, this.timeOf(hash, gone), this.signature)
    if (--bucket.objects === 0) this.forget(bucket)
  }

  private add(entry: EntryPlace): void {
    const { bytes, hash, keyAt, valueAt, end } = entry
    if (bytes[keyAt] === hintByte) return
    const ends = endOf(bytes, valueAt, end, gone)
    if (ends !== never) this.noteExpiry(hash, ends)
    signAt(bytes, valueAt, end, hash, this.signature)
    this.statsOf(entry).change(1, ends, this.asOf, this.signature)
    this.last.objects++
  }

  /**
   * Returns the statistics row that this incarnation's last batch saves for the next one. Returns nothing if
   * the statistics are incomplete, or if preparing them would take too long.
   */
  rowsAtEnd(batch: BatchId, volatileKeys: Pick<VolatileKeys, 'objects'>): readonly Write[] {
    const volatile = volatileKeys.objects(volatileMax)
    if (!this.isWhole || volatile === undefined) return []
    this.continueAdvance()
    // These objects exist only in memory, and will not survive.
    for (const hash of volatile) {
      this.memory.eachWithHash(hash, (entry) => {
        const { bytes, keyAt, valueAt, end } = entry
        if (bytes[keyAt] !== hintByte && modeAt(bytes, valueAt, end).volatile) this.evicted(entry, false)
      })
    }
    const buckets = [...this.buckets.values()]
    const keyStats = { asOf: this.asOf, buckets }
    return [
      { row: keyStatsRow, value: encodeKeyStats(batch, this.partitions, keyStats, this.wheel.earliest) },
    ]
  }

  // -- buckets ------------------------------------------------------------------------------------------

  private statsOf(entry: EntryPlace): PartitionStats {
    return this.toChange(this.bucketAt(entry), this.partitionOf(entry.hash))
  }

  private toChange(bucket: BucketStats, partition: Partition): PartitionStats {
    this.observer?.changing(bucket.prefix, partition)
    return bucket.at(partition)
  }

  private bucketAt({ bytes, keyAt }: EntryPlace): BucketStats {
    const { last } = this
    if (startsAt(bytes, keyAt, last.prefix)) return last
    return this.bucketOf(latin1Slice(bytes, keyAt, bytes.indexOf(0, keyAt) + 1))
  }

  private bucketOf(prefix: string): BucketStats {
    let found = this.buckets.get(prefix)
    if (found === undefined) {
      found = new BucketStats(prefix, this.partitions)
      this.buckets.set(prefix, found)
    }
    this.last = found
    return found
  }

  /**
   * Removes an empty bucket. A cleared bucket gets a new prefix, so it never needs these statistics again.
   */
  private forget(bucket: BucketStats): void {
    this.buckets.delete(bucket.prefix)
    this.last = new BucketStats('\0', this.partitions)
  }

  private partitionOf(hash: number): Partition {
    return Math.floor((hash * this.partitions) / 0x1_0000_0000)
  }

  // -- unknown partitions -------------------------------------------------------------------------------

  /** Marks a partition's statistics as possibly wrong, so that the census recounts it. */
  markUnknown(partition: Partition): void {
    this.observer?.withdraw()
    this.coverage.remove(partition)
    this.isWhole = false
    for (const bucket of this.buckets.values()) bucket.drop(partition)
  }

  /** Called when the census starts a partition. */
  begin(partition: Partition): void {
    this.markUnknown(partition)
    this.coverage.begin(partition)
  }

  /** Counts an object that the census has read from the current partition. */
  countObject(key: Key, hash: number, object: Uint8Array): void {
    if (this.coverage.isChanged(key)) return
    signAt(object, 0, object.length, hash, this.signature)
    const { high, low } = this.signature
    this.count(key, { hash, ends: endOf(object, 0, object.length, gone), high, low })
  }

  private count(key: Key, object: Counted): void {
    const { hash, ends } = object
    const asOf = this.timeOf(hash, ends)
    const bucket = this.bucketOf(key.slice(0, key.indexOf('\0') + 1))
    const stats = this.toChange(bucket, this.partitionOf(hash))
    stats.change(1, ends, asOf, object)
    bucket.objects++
    if (ends === never) return
    this.noteExpiry(hash, ends)
    if (ends > asOf && !this.memory.has(key, hash)) stats.limit(ends)
  }

  /** Called when the census has read all of the current partition. */
  complete(): void {
    for (const [key, object] of this.coverage.complete()) if (object !== undefined) this.count(key, object)
    this.isWhole = this.coverage.isWhole
    if (!this.isWhole) return
    for (const bucket of this.buckets.values()) if (bucket.objects === 0) this.forget(bucket)
  }

  // -- expiry -------------------------------------------------------------------------------------------

  // The statistics advance from `asOf` to `until` over several turns, in hash order. In the meantime, an
  // object is counted as of the time for its side of `passed`, and a write must subtract it as of that same
  // time:
  //
  //     hashes:   0 ........................ passed ........................ 2^32
  //               counted as of `until`      counted as of `asOf`
  //
  // Suppose `asOf` is 100, `until` is 200, and a key expires at 150. Below `passed`, it has been visited and
  // counts as dead. Above `passed`, it still counts as live.

  /** Returns the time as of which to count an object that has this hash and expires at `ends`. */
  private timeOf(hash: number, ends: Millis): Millis {
    if (this.passed === 0) return this.asOf
    // The advance in progress does not know the hash of a new object that expires within it, so finish the
    // advance first.
    if (ends > this.asOf && ends <= this.until) this.continueAdvance()
    return hash < this.passed ? this.until : this.asOf
  }

  /**
   * Advances all statistics to `to`. Returns false if a key has already expired after that time, because the
   * clock moved backwards.
   */
  advance(to: Millis): boolean {
    this.continueAdvance()
    if (to <= this.asOf) return to >= this.lastExpiry
    this.startAdvance(to)
    this.continueAdvance()
    return true
  }

  /** Starts advancing the statistics to `to`. */
  private startAdvance(to: Millis): void {
    this.expiring = this.wheel.take(to)
    this.nextExpiring = 0
    this.until = to
    this.slotsFrom = to
    this.passed = 1
  }

  /** Continues the advance, looking up at most `countMax` hashes. */
  private continueAdvance(countMax = never): void {
    if (this.passed === 0) return
    const { expiring, nextExpiring } = this
    const end = Math.min(expiring.length, nextExpiring + countMax)
    this.visit(expiring.subarray(nextExpiring, end))
    this.nextExpiring = end
    this.passed = Math.max(1, expiring[end] ?? 0)
    if (end < expiring.length) return
    this.asOf = this.until
    this.nextExpiry = Math.max(this.nextExpiry, this.wheel.earliest)
    this.passed = 0
  }

  private visit(hashes: Uint32Array): void {
    const { memory } = this
    const most = limits.turnMessagesMax
    for (let at = 0; at < hashes.length; at++) {
      if (at % most === 0) memory.prefetch(hashes.subarray(at), Math.min(most, hashes.length - at))
      memory.eachWithHash(hashes[at] as number, this.visitDue)
    }
  }

  /** Processes an object whose hash was taken from the wheel. */
  private readonly visitDue = (entry: EntryPlace): void => {
    const { bytes, hash, keyAt, valueAt, end } = entry
    if (bytes[keyAt] === hintByte) return
    const { asOf, until } = this
    const ends = endOf(bytes, valueAt, end, gone)
    if (ends === never || ends <= asOf) return
    if (ends > until) return this.wheel.add(hash, ends, this.slotsFrom)
    this.listener.expired(entry)
    if (ends > this.lastExpiry) this.lastExpiry = ends
    const partition = this.partitionOf(hash)
    if (!this.isWhole && !this.coverage.has(partition, latin1Slice(bytes, keyAt, valueAt) as Key)) return
    signAt(bytes, valueAt, end, hash, this.signature)
    const stats = this.statsOf(entry)
    stats.change(-1, ends, asOf, this.signature)
    stats.change(1, ends, until, this.signature)
  }

  /** Returns when `pump` next has work, or undefined if it has none. */
  nextDue(): Millis | undefined {
    return this.due === never ? undefined : this.due
  }

  /** Keeps the statistics up with the clock, a little work at a time. */
  pump(now: Millis, wall: Millis): void {
    if (now < this.due) return
    if (this.passed !== 0) return this.continueAdvance(visitedMax)
    const { wheel } = this
    const long = wheel.takeLong(wall + divideAheadMs, visitedMax)
    if (long.length > 0) {
      this.until = this.asOf
      this.slotsFrom = wall
      return this.visit(long)
    }
    if (this.refillAt !== 0) return this.refill()
    if (wall - lagMs > this.asOf) this.startAdvance(wall - lagMs)
    this.continueAdvance(visitedMax)
    if (this.passed !== 0) return
    const { size } = wheel
    if (size > hashesMin && size > hashesPerKeyMax * this.countExpiring()) {
      wheel.beginRefill()
      return this.refill()
    }
    const pauseMs = wheel.earliest - divideAheadMs - wall
    this.due = size === 0 ? never : now + Math.min(Math.max(pauseMs, advanceEveryMs), advanceEveryMsMax)
  }

  private countExpiring(): number {
    let count = 0
    for (const { byPartition } of this.buckets.values())
      for (const stats of byPartition) count += stats?.expires ?? 0
    return count
  }

  /** Continues the wheel's rebuild by adding the hashes of some expiring objects. */
  private refill(): void {
    this.refillAt = this.memory.walk(this.refillAt, refillSlots, (key, hash, value) => {
      const ends = endOf(value, 0, value.length, gone)
      if (ends !== never && ends > this.asOf && key.charCodeAt(0) !== hintByte)
        this.wheel.add(hash, ends, this.asOf)
    })
    if (this.refillAt === 0) this.wheel.endRefill()
  }
}

// For a short prefix, these loops are faster than `startsWith` and a slice.

function startsWith(key: string, prefix: string): boolean {
  for (let at = 0; at < prefix.length; at++) if (key.charCodeAt(at) !== prefix.charCodeAt(at)) return false
  return true
}

function startsAt(bytes: Uint8Array, start: number, prefix: string): boolean {
  for (let at = 0; at < prefix.length; at++) if (bytes[start + at] !== prefix.charCodeAt(at)) return false
  return true
}

// Responds to a gateway that is counting a bucket (core/protocol/key-list.ts).

/** `isServing` returns true if the node is not missing any write in the partition. */
export function reportKeyStats(
  keyStats: KeyStats,
  { prefix, runs, asOf }: FetchKeyStats,
  isServing: (partition: Partition) => boolean,
): KeyStatsFetched {
  const isPast = !keyStats.advance(asOf)
  const values: number[] = []
  for (let run = 0; run < runs.length; run += 2) {
    const end = runs[run + 1] as Partition
    for (let partition = runs[run] as Partition; partition < end; partition++) {
      const stats = isPast || !isServing(partition) ? undefined : keyStats.of(prefix, partition)
      if (stats === undefined) values.push(partition, unknownKeys, 0, 0, 0, 0)
      else if (stats.keys > 0) {
        const { keys, expires, expirySum, high, low } = stats
        values.push(partition, keys, expires, expirySum, high, low)
      }
    }
  }
  return { type: 'accounts-fetched', accounts: new Uint8Array(new Float64Array(values).buffer) }
}
