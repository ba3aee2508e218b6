// Tracks, by partition, the keys whose objects a walk cannot get from the store: unflushed and volatile ones.
// One scan of the object buffer serves all partitions. After that, the buffer reports each further key, so a
// page costs no scan. It makes no difference whether a put, a hint, a transfer or a repair brought the key.
//
// Invariant: `current` and `volatile` together return every key whose row is missing or outdated.

import { lowerBound } from '../../base/binary-search.js'
import { HashList } from '../../base/hash-list.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import type { Journal } from '../commit/journal.js'
import type { NodeStorage } from '../ports.js'
import { PartitionedHashes } from './key-hashes.js'
import type { VolatileKeys } from './volatile-keys.js'

/** Tracking stops once the reported keys outnumber the scanned ones by this much, which bounds its memory. */
const reportedMax = 1 << 16
/** Tracking also stops this long after the scan. If a walk is still running, its next page scans again. */
const trackingMsMax: Millis = 10_000

interface Scan {
  readonly at: Millis
  readonly hashes: PartitionedHashes
  /** The hashes that the object buffer has reported since the scan. */
  readonly later: Map<Partition, HashList>
  /** How many more hashes `later` may take. */
  room: number
}

export class UnflushedKeys {
  private scan: Scan | undefined
  /** The list to which the object buffer appends, or undefined while keys are not tracked. */
  private reported: HashList | undefined
  /** The keys of the partitions that are being walked. */
  private readonly unflushedCache = new Map<Partition, Key[]>()
  private readonly volatileCache = new Map<Partition, Key[]>()

  constructor(
    private readonly storage: Pick<NodeStorage, 'memory' | 'trees'>,
    private readonly journal: Pick<Journal, 'inFlight'>,
    private readonly volatileKeys: VolatileKeys,
    private readonly now: () => Millis,
  ) {}

  /** Returns a partition's unflushed keys. Some may occur twice, or have been flushed during the walk. */
  current(partition: Partition): readonly Key[] {
    if (this.reported === undefined) this.track(new HashList())
    this.takeReported()
    const keys = this.unflushedCache.get(partition) ?? this.lookUp(partition)
    this.unflushedCache.set(partition, keys)
    // The cache grows while the caller waits for the store.
    return [...keys]
  }

  /** Returns a partition's volatile keys and possibly others, sorted. A page must call `current` first. */
  volatile(partition: Partition): readonly Key[] {
    this.takeReported()
    const keys = this.volatileCache.get(partition) ?? this.volatileKeys.of(partition).toSorted()
    if (this.reported !== undefined) this.volatileCache.set(partition, keys)
    return keys
  }

  /** Returns at least the keys that have been unflushed since `time`, each once. Does not start tracking. */
  since(partition: Partition, time: Millis): readonly Key[] {
    if (this.reported === undefined && this.scan !== undefined && this.scan.at < time) this.scan = undefined
    this.takeReported()
    return [...new Set(this.lookUp(partition))]
  }

  /** Frees a partition's cached keys. The next page looks them up by their hashes. */
  forget(partition: Partition): void {
    this.unflushedCache.delete(partition)
    this.volatileCache.delete(partition)
  }

  /** Stops tracking when it has reached one of its limits. */
  expire(now: Millis): void {
    const { scan, reported } = this
    if (scan === undefined || reported === undefined) return
    if (reported.count > scan.room || now >= scan.at + trackingMsMax) this.track(undefined)
  }

  /** Starts or stops tracking. Earlier results are discarded, because they would miss the keys in between. */
  private track(reported: HashList | undefined): void {
    this.reported = reported
    this.storage.memory.dirtiedHashes = reported
    this.scan = undefined
    this.unflushedCache.clear()
    this.volatileCache.clear()
  }

  private lookUp(partition: Partition): Key[] {
    this.scan ??= this.scanMemory()
    const { hashes, later } = this.scan
    const scanned = this.unflushedWith(hashes.at(partition))
    return scanned.concat(this.unflushedWith(later.get(partition)?.all ?? []))
  }

  private unflushedWith(hashes: Iterable<number>): Key[] {
    return this.storage.memory.keysWithHashes(hashes, 'unflushed').filter(isObjectKey)
  }

  private scanMemory(): Scan {
    const { memory, trees } = this.storage
    const found = new HashList()
    memory.unflushedHashes(found)
    for (const { hash } of this.journal.inFlight) found.add(hash)
    const hashes = PartitionedHashes.of(found, trees.partitions, (hash) => trees.partitionOf(hash))
    return { at: this.now(), hashes, later: new Map(), room: found.count + reportedMax }
  }

  /** Assigns the reported hashes to their partitions, and adds their keys to the caches. */
  private takeReported(): void {
    const { scan, reported } = this
    if (scan === undefined || reported === undefined) return
    const { memory, trees } = this.storage
    for (const hash of reported.all) {
      const partition = trees.partitionOf(hash >>> 0)
      const later = scan.later.get(partition) ?? new HashList()
      if (later.count === 0) scan.later.set(partition, later)
      later.add(hash)
      this.unflushedCache.get(partition)?.push(...this.unflushedWith([hash]))
      const sorted = this.volatileCache.get(partition)
      if (sorted === undefined) continue
      for (const key of memory.keysWithHashes([hash], 'volatile').filter(isObjectKey)) {
        const at = lowerBound(sorted, key)
        if (sorted[at] !== key) sorted.splice(at, 0, key)
      }
    }
    scan.room -= reported.count
    reported.count = 0
  }
}

function isObjectKey(key: Key): boolean {
  return !isHintKey(key)
}
