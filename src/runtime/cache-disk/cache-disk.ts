// Keeps the caches with `keep: 'restart'` within their `disk` budgets, and out of the disk's reserve. An
// entry that does not fit is stored only in memory. Before that becomes necessary, a round evicts the oldest
// entries of one cache from the disk, and has the store return their space.
//
//     sweep (evict) --> flush --> compact
//
// Invariant: a version leaves the disk only while no other node can have an older one. An entry has one
// replica, so the only such copies are the leftovers of a ring change.

import { bucketOf, cacheBucketPrefix } from '../../base/internal-key.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { Level } from '../../core/protocol/write.js'
import type { Ring } from '../../core/ring/ring.js'
import { isTombstone } from '../../core/versions/encoded-object.js'
import { cacheUsageRow } from '../../storage/meta.js'
import { rowBytes } from '../../storage/row-keys.js'
import type { Write } from '../../storage/store.js'
import type { Admission } from '../background/admission.js'
import type { Journal } from '../commit/journal.js'
import { timeOfDeath } from '../derived/derived-rows.js'
import type { KeyStats } from '../key-stats/key-stats.js'
import type { CacheDiskPorts, NodeStorage, StoragePorts } from '../ports.js'
import { earlier } from '../timers.js'
import { CacheSweep, type SweepPlan } from './cache-sweep.js'
import { type CacheUsage, isCacheEntry, stampOf, type Usage } from './cache-usage.js'
import { DiskReserve } from './disk-reserve.js'

/** A round starts at this share of the budget. The rest takes the entries that arrive during the round. */
export const fullShare = 0.8
/** A round keeps this share of the budget. With less garbage, a compaction would not be worth its writes. */
export const keptShare = 0.55
/** A round that is short of free space evicts at least this many bytes, and at least a third of its cache. */
const evictedBytesMin = 4 * 1024 * 1024
/** The pause after a round that could not finish, or that was short of free space. */
const pauseMs: Millis = 500

export interface CacheDiskParts {
  readonly usage: CacheUsage
  readonly journal: Journal
  readonly admission: Admission
  readonly keyStats: KeyStats
  readonly ring: () => Ring
  readonly isCatchingUp: () => boolean
  /** Removes an entry from the store. If it `isLive`, it may stay in memory. */
  readonly evict: (partition: Partition, key: Key, object: Uint8Array, isLive: boolean) => void
}

export class CacheDisk {
  /** True once the lack of free space has kept an entry from the disk, or has evicted one. */
  wasShortOfSpace = false
  private phase: 'uncounted' | 'counting' | 'idle' | 'evicting'
  private readonly reserve: DiskReserve
  private pausedUntil: Millis = 0
  /** True if work is waiting for the end of the pause. */
  private isPaused = false

  constructor(
    private readonly ports: StoragePorts,
    private readonly disk: CacheDiskPorts,
    private readonly storage: NodeStorage,
    private readonly parts: CacheDiskParts,
  ) {
    const { usage } = parts
    const sources = {
      measure: disk.measure,
      writtenBytes: () => usage.writtenBytes,
      storedBytes: () => usage.totalBytes,
      unflushedBytes: () => storage.memory.unflushedBytes,
      nodes: () => parts.ring().nodes.length,
    }
    this.reserve = new DiskReserve(sources, ports.wake)
    this.phase = this.hasCaches() === false ? 'idle' : 'counting'
    if (this.phase === 'idle') return
    storage.store.read([cacheUsageRow], (_error, [row]) => {
      // Recovery has written one batch, unless the disk is full.
      const last = storage.sequence - (storage.full === undefined ? 1 : 0)
      this.phase = usage.restore(row, last) ? 'idle' : 'uncounted'
      ports.wake()
    })
  }

  get usage(): CacheUsage {
    return this.parts.usage
  }

  /** Returns undefined while the node does not know its buckets. */
  private hasCaches(): boolean | undefined {
    const prefixes = this.parts.keyStats.prefixes()
    return prefixes && [...prefixes].some((prefix) => prefix.startsWith(cacheBucketPrefix))
  }

  private get isCounted(): boolean {
    return this.phase === 'idle' || this.phase === 'evicting'
  }

  private get mayEvict(): boolean {
    const ring = this.parts.ring()
    return ring.change === undefined && !this.parts.isCatchingUp() && this.disk.hasNoLeftovers(ring)
  }

  /** Returns this node's share of a cache's budget. */
  private budgetOf(bucket: string): number {
    return this.disk.budgetOf(bucket) / this.parts.ring().nodes.length
  }

  /** Whether a durable cache entry must be stored only in memory. `isNew` is true if it replaces nothing. */
  refuses(key: Key, object: Uint8Array, level: Level, isNew: boolean): boolean {
    if (isTombstone(object)) return false
    const { bucket, stored, garbageBytes } = this.parts.usage.of(bucketOf(key))
    const bytes = rowBytes(key, object.length)
    const budget = this.budgetOf(bucket) * (this.isCounted ? 1 : 1 - fullShare)
    const hasRoom = this.reserve.hasRoomFor(bytes)
    const usedBytes = this.isCounted ? stored.total + garbageBytes : this.parts.usage.writtenBytes
    if (hasRoom && usedBytes + bytes <= budget) return false
    this.wasShortOfSpace ||= !hasRoom
    // Any write but the load of a new key may have to supersede a leftover.
    return this.mayEvict || (level !== 'disk' && isNew)
  }

  nextDue(): Millis | undefined {
    if (this.parts.journal.isEnding) return undefined
    if (this.parts.usage.sweep?.mayStep) return 0
    return earlier(this.isPaused ? this.pausedUntil : undefined, this.reserve.nextDue())
  }

  pump(now: Millis): void {
    const { usage, journal } = this.parts
    if (journal.isEnding) return
    const hasEntries = usage.byBucket.size > 0
    if (hasEntries || this.reserve.seemsLow || !this.reserve.isMeasuredSince(0))
      this.reserve.measureIfDue(now)
    usage.sweep?.step()
    if (now < this.pausedUntil) return
    this.isPaused = false
    if (this.phase === 'idle' && hasEntries) this.startRoundIfDue(now)
    else if (this.phase === 'uncounted' && (hasEntries || this.hasCaches() !== undefined)) this.recount()
  }

  private sweep(plan: SweepPlan): void {
    const { usage, journal } = this.parts
    const ended = (isComplete: boolean) => {
      usage.sweep = undefined
      plan.ended(isComplete)
      this.ports.wake()
    }
    usage.sweep = new CacheSweep(this.ports, this.storage, journal, { ...plan, ended })
    this.ports.wake()
  }

  private recount(): void {
    const { usage, admission } = this.parts
    if (usage.byBucket.size === 0 && this.hasCaches() === false) {
      this.phase = 'idle'
      return
    }
    this.phase = 'counting'
    usage.beginRecount()
    this.sweep({
      after: cacheBucketPrefix,
      before: `${cacheBucketPrefix}\xff`,
      admission,
      visit: (_partition, key, object) => isCacheEntry(key) && usage.count(key, object),
      // Rows that cannot be read cannot be evicted either.
      ended: () => {
        usage.isRecounting = false
        this.phase = 'idle'
      },
    })
  }

  private startRoundIfDue(now: Millis): void {
    let largest: Usage | undefined
    for (const each of this.parts.usage.byBucket.values()) {
      const budget = this.budgetOf(each.bucket)
      if (each.stored.total + each.garbageBytes > fullShare * budget)
        return this.startRound(each, each.stored.total - keptShare * budget, false)
      if (each.stored.total > (largest?.stored.total ?? 0)) largest = each
    }
    const { missingBytes } = this.reserve
    if (largest === undefined || missingBytes <= 0) return
    // The space that the last round has returned must show first.
    if (!this.reserve.isMeasuredSince(this.pausedUntil - pauseMs)) return this.reserve.measureIfDue(now)
    this.wasShortOfSpace = true
    const share = missingBytes / this.parts.ring().nodes.length
    this.startRound(largest, Math.max(share, largest.stored.total / 3, evictedBytesMin), true)
  }

  /** Evicts the cache's oldest `bytes`, and the dead entries that the sweep meets. */
  private startRound(usage: Usage, bytes: number, isShortOfSpace: boolean): void {
    const { evict } = this.parts
    if (bytes > 0 && !this.mayEvict) return this.pause()
    this.phase = 'evicting'
    if (bytes <= 0) return this.reclaim(usage, isShortOfSpace)
    // The garbage of a cache without a budget is left to the store's own compactions, which may have run.
    if (isShortOfSpace && this.budgetOf(usage.bucket) === Number.POSITIVE_INFINITY) usage.garbageBytes = 0
    const cutoff = usage.stored.cutoff(bytes)
    const wall = this.ports.wall()
    const garbageBefore = usage.garbageBytes
    let isBlocked = false
    this.sweep({
      // A NUL or the mark of a generation follows the name, and both sort before '$'.
      after: usage.bucket,
      before: `${usage.bucket}$`,
      visit: (partition, key, object) => {
        const isLive = timeOfDeath(object) > wall
        if (!isCacheEntry(key) || (isLive && stampOf(object) >= cutoff)) return
        isBlocked ||= !this.mayEvict
        if (!isBlocked) evict(partition, key, object, isLive)
      },
      ended: (isComplete) => {
        if (usage.garbageBytes > garbageBefore) return this.reclaim(usage, isShortOfSpace)
        // The sweep has found nothing although the counts promised it.
        this.phase = isComplete && !isBlocked ? 'uncounted' : 'idle'
        this.pause()
      },
    })
  }

  private reclaim(usage: Usage, isShortOfSpace: boolean): void {
    const { garbageBytes } = usage
    const ended = (isDone: boolean) => {
      if (isDone) usage.garbageBytes -= garbageBytes
      if (!isDone || isShortOfSpace) this.pause()
      this.phase = 'idle'
      this.ports.wake()
    }
    // The flush commits the deletions, and frees the redo log.
    this.parts.journal.flushAll(() => this.disk.reclaim(garbageBytes, ended))
    this.ports.wake()
  }

  private pause(): void {
    this.pausedUntil = this.ports.now() + pauseMs
    this.isPaused = true
  }

  /** Returns the rows for the last batch of a graceful shutdown. */
  lastRows(sequence: number): readonly Write[] {
    return this.isCounted ? this.parts.usage.save(sequence) : []
  }
}
