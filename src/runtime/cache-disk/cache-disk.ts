// Keeps the caches with `keep: 'restart'` within their `disk` budgets, and out of the disk's reserve. An
// entry that does not fit is stored only in memory. Before that becomes necessary, a round evicts the oldest
// entries of one cache from the disk, and has the store return their space.
//
//     sweep (evict) --> flush --> compact
//
// Invariant: a version leaves the disk only while no other node can have an older one. An entry has one
// replica, so the only such copies are the leftovers of a ring change.

import { bucketOf } from '../../base/internal-key.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { Level } from '../../core/protocol/write.js'
import type { Ring } from '../../core/ring/ring.js'
import { isTombstone } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import { rowBytes } from '../../storage/row-keys.js'
import type { Admission } from '../background/admission.js'
import type { Journal } from '../commit/journal.js'
import { timeOfDeath } from '../derived/derived-rows.js'
import type { CacheDiskPorts, NodeStorage, StoragePorts } from '../ports.js'
import type { TurnClock } from '../router.js'
import { earlier } from '../timers.js'
import { isCacheEntry, stampOf } from './cache-entry.js'
import { CacheSweep, type SweepPlan } from './cache-sweep.js'
import type { CacheUsage, Usage } from './cache-usage.js'
import { DiskReserve } from './disk-reserve.js'
import { FirstWrites } from './first-writes.js'
import { cacheRowOf, RowSizes } from './row-sizes.js'

/** A round starts at this share of the budget. The rest takes the entries that arrive during the round. */
export const fullShare = 0.8
/** A round keeps this share of the budget. With less garbage, a compaction would not be worth its writes. */
export const keptShare = 0.55
/** A round that is short of free space evicts at least this many bytes, and at least a third of its cache. */
const evictedBytesMin = 4 * 1024 * 1024
/** The pause after a round that could not finish, or that was short of free space. */
const pauseMs: Millis = 500

export interface CacheDiskParts {
  readonly clock: TurnClock
  readonly journal: Journal
  readonly admission: Admission
  readonly hashOf: (key: Key) => number
  readonly ring: () => Ring
  readonly isCatchingUp: () => boolean
  /** Removes an entry from the store. If it `isLive`, it may stay in memory. */
  readonly evict: (partition: Partition, key: Key, object: Uint8Array, isLive: boolean) => void
}

/** A count or a round. A node works on one cache at a time. */
interface Job {
  readonly cache: Usage
  sweep?: CacheSweep | undefined
  /**
   * True once writes have waited for it. They may then use the evicted bytes before the store returns them.
   */
  isAwaited?: boolean
}

export class CacheDisk {
  /** True once the lack of free space has kept an entry from the disk, or has evicted one. */
  wasShortOfSpace = false
  readonly usage: CacheUsage
  readonly firstWrites: FirstWrites
  private job: Job | undefined
  private readonly reserve: DiskReserve
  private pausedUntil: Millis = 0
  /** True if work is waiting for the end of the pause. */
  private isPaused = false
  /** True if the pause only waits for `mayEvict`. */
  private isBlocked = false
  private isClosing = false
  private firstEpoch: number | undefined

  constructor(
    private readonly ports: StoragePorts,
    private readonly disk: CacheDiskPorts,
    private readonly storage: NodeStorage,
    private readonly parts: CacheDiskParts,
  ) {
    this.usage = storage.derived.caches
    const sources = {
      measure: disk.measure,
      writtenBytes: () => this.usage.writtenBytes,
      storedBytes: () => this.usage.totalBytes,
      unflushedBytes: () => storage.memory.unflushedBytes,
      nodes: () => parts.ring().nodes.length,
    }
    this.reserve = new DiskReserve(sources, ports.wake)
    this.firstWrites = new FirstWrites(parts.clock, (bucket) => this.needsRoom(bucket))
  }

  private get mayEvict(): boolean {
    const ring = this.parts.ring()
    return ring.change === undefined && !this.mayFetchLeftovers(ring) && this.disk.hasNoLeftovers(ring)
  }

  /**
   * The catch-up after a crash compares only objects with several replicas, and can outlast a short run. It
   * fetches entries only if the node has lost all its data, or if the ring has changed since the node
   * started.
   */
  private mayFetchLeftovers({ epoch }: Ring): boolean {
    const hasLostAll = this.ports.incarnationInfo.catchUp?.since === 0
    return (hasLostAll || epoch !== this.firstEpoch) && this.parts.isCatchingUp()
  }

  /** Returns this node's share of a cache's budget. */
  private budgetOf(bucket: string): number {
    return this.disk.budgetOf(bucket) / this.parts.ring().nodes.length
  }

  /** Whether a cache has a budget, and must be counted or must evict in order to keep it. */
  private isBehind(cache: Usage): boolean {
    const budget = this.budgetOf(cache.bucket)
    if (budget === Number.POSITIVE_INFINITY) return false
    return !this.usage.isCounted(cache) || cache.storedBytes > fullShare * budget
  }

  private needsRoom(bucket: string): boolean {
    if (this.isClosing || this.parts.journal.isEnding) return false
    if (this.disk.budgetOf(bucket) === Number.POSITIVE_INFINITY) return false
    const cache = this.usage.of(bucket)
    return this.job?.cache === cache || this.isBehind(cache)
  }

  /** True while writes or a shutdown wait for the work. */
  private get isUrgent(): boolean {
    return this.isClosing || this.firstWrites.messages > 0
  }

  /** Works at full speed from now on, and leaves compactions to the shutdown, which limits their time. */
  prepareToClose(): void {
    this.isClosing = true
  }

  /** True if more time would bring a cache closer to its budget. */
  get isPending(): boolean {
    const { job, usage } = this
    if (job?.sweep !== undefined && Number.isFinite(this.budgetOf(job.cache.bucket))) return true
    return !this.isPaused && [...usage.byBucket.values()].some((cache) => this.isBehind(cache))
  }

  /** Whether a durable cache entry must be stored only in memory. `isNew` is true if it replaces nothing. */
  refuses(key: Key, object: Uint8Array, level: Level, isNew: boolean): boolean {
    // A tombstone's row would push entries out of the budget. Only a leftover could outlive it in memory.
    if (isTombstone(object)) return Number.isFinite(this.budgetOf(bucketOf(key))) && this.mayEvict
    const bytes = rowBytes(key, object.length)
    const hasRoom = this.reserve.hasRoomFor(bytes)
    if (hasRoom && bytes <= this.bytesLeftFor(this.usage.of(bucketOf(key)))) return false
    this.wasShortOfSpace ||= !hasRoom
    // Any write but the load of a new key may have to supersede a leftover.
    return this.mayEvict || (level !== 'disk' && isNew)
  }

  private bytesLeftFor(cache: Usage): number {
    const budget = this.budgetOf(cache.bucket)
    const left = budget - cache.storedBytes
    if (!this.usage.isCounted(cache)) return Math.min(left, (1 - fullShare) * budget - cache.writtenBytes)
    return this.job?.cache === cache && this.job.isAwaited ? left : left - cache.garbageBytes
  }

  nextDue(): Millis | undefined {
    const writesDue = this.firstWrites.nextDue()
    if (this.parts.journal.isEnding) return writesDue
    const due = earlier(writesDue, this.job?.sweep?.nextDue(this.parts.clock.now))
    return earlier(due, earlier(this.isPaused ? this.pausedUntil : undefined, this.reserve.nextDue()))
  }

  pump(now: Millis): void {
    const { usage, reserve } = this
    if (this.parts.journal.isEnding) return
    this.firstEpoch ??= this.parts.ring().epoch
    usage.discoverCaches()
    const hasEntries = usage.byBucket.size > 0
    if (hasEntries || reserve.seemsLow || !reserve.isMeasuredSince(0)) reserve.measureIfDue(now)
    this.job?.sweep?.step()
    if (this.isPaused && now < this.pausedUntil && !(this.isBlocked && this.isUrgent)) return
    this.isPaused = false
    if (this.job === undefined && hasEntries) this.startJobIfDue(now)
    if (this.job !== undefined && this.isUrgent) this.job.isAwaited = true
  }

  private startJobIfDue(now: Millis): void {
    const { usage } = this
    for (const cache of usage.byBucket.values()) if (!usage.isCounted(cache)) return this.count(cache)
    let largest: Usage | undefined
    for (const cache of usage.byBucket.values()) {
      const budget = this.budgetOf(cache.bucket)
      if (cache.storedBytes + (this.isClosing ? 0 : cache.garbageBytes) > fullShare * budget)
        return this.startRound(cache, cache.storedBytes - keptShare * budget, false)
      if (cache.storedBytes > (largest?.storedBytes ?? 0)) largest = cache
    }
    const { missingBytes } = this.reserve
    if (largest === undefined || missingBytes <= 0 || this.isClosing) return
    // The space that the last round has returned must show first.
    if (!this.reserve.isMeasuredSince(this.pausedUntil - pauseMs)) return this.reserve.measureIfDue(now)
    this.wasShortOfSpace = true
    const share = missingBytes / this.parts.ring().nodes.length
    this.startRound(largest, Math.max(share, largest.storedBytes / 3, evictedBytesMin), true)
  }

  private startSweep(job: Job, plan: Omit<SweepPlan, 'bucket' | 'isUrgent'>): CacheSweep {
    this.job = job
    job.sweep = new CacheSweep(this.ports, this.storage, this.parts.journal, {
      ...plan,
      bucket: job.cache.bucket,
      isUrgent: () => this.isUrgent,
    })
    this.ports.wake()
    return job.sweep
  }

  private endJob(): void {
    this.job = undefined
    this.ports.wake()
  }

  private count(cache: Usage): void {
    const { admission, hashOf } = this.parts
    const { countedTo } = cache.rows
    const count = cache.rows.startCount()
    const job = { cache }
    this.startSweep(job, {
      partitions: Array.from(
        { length: this.storage.trees.partitions - countedTo },
        (_, at) => countedTo + at,
      ),
      admission,
      visit: (_partition, key, object) => count.visit(key, cacheRowOf(key, hashOf(key), object)),
      endPartition: () => {
        count.endPartition()
        this.usage.unsaved.add(cache)
      },
      // Rows that cannot be read cannot be evicted either.
      ended: () => this.endJob(),
    })
  }

  /** Evicts the cache's oldest `bytes`, and the dead entries that the sweep meets. */
  private startRound(cache: Usage, bytes: number, isShortOfSpace: boolean): void {
    const job: Job = { cache }
    if (bytes <= 0) return this.reclaim(job, isShortOfSpace)
    if (!this.mayEvict) return this.pause(true)
    // The garbage of a cache without a budget is left to the store's own compactions, which may have run.
    if (isShortOfSpace && this.budgetOf(cache.bucket) === Number.POSITIVE_INFINITY) cache.garbageBytes = 0
    const wall = this.ports.wall()
    const garbageBefore = cache.garbageBytes
    const { partitions } = this.storage.trees
    // Short runs would otherwise all spend their time on the same first partitions.
    const first = this.ports.incarnationInfo.incarnation % partitions
    let cutoff: Timestamp | undefined
    let hasFound = false
    let isBlocked = false
    this.usage.eviction = this.startSweep(job, {
      partitions: Array.from({ length: partitions }, (_, at) => (first + at) % partitions),
      visit: (partition, key, object) => {
        // The sizes of the rows include the latest entries only after the sweep's flush.
        cutoff ??= cache.rows.bytes.cutoff(bytes)
        const isLive = timeOfDeath(object) > wall
        if (!isCacheEntry(key) || (isLive && stampOf(object) >= cutoff)) return
        hasFound = true
        isBlocked ||= !this.mayEvict
        if (!isBlocked) this.parts.evict(partition, key, object, isLive)
      },
      ended: (isComplete) => {
        this.usage.eviction = undefined
        job.sweep = undefined
        if (cache.garbageBytes > garbageBefore) return this.reclaim(job, isShortOfSpace)
        // The sweep has found nothing although the counts promised it.
        if (isComplete && !hasFound) cache.rows = new RowSizes(0)
        this.pause(isBlocked)
        this.endJob()
      },
    })
  }

  private reclaim(job: Job, isShortOfSpace: boolean): void {
    if (this.isClosing) return this.endJob()
    const { garbageBytes } = job.cache
    const ended = (isDone: boolean) => {
      if (isDone) job.cache.garbageBytes -= garbageBytes
      if (!isDone || isShortOfSpace) this.pause()
      this.endJob()
    }
    this.job = job
    // The flush commits the deletions, and frees the redo log.
    this.parts.journal.flushAll(() => this.disk.reclaim(garbageBytes, ended))
    this.ports.wake()
  }

  private pause(isBlocked = false): void {
    this.pausedUntil = this.ports.now() + pauseMs
    this.isPaused = true
    this.isBlocked = isBlocked
  }
}
