// Deletes the keys of earlier generations after a clear (base/internal-key.ts), a few per turn and only when
// requests leave time. Each node deletes its own replicas without contacting other nodes. A sweep scans
// memory, and also the store if some rows are not in memory. Only a shutdown waits for it.
//
// Invariant: when a sweep finishes, this node holds no key that was cleared before the sweep started. No such
// key can arrive later, because the node does not store cleared keys.

import type { Objects } from '../../actors/storage.js'
import { bucketPrefix } from '../../base/internal-key.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { keyOfRow, objectRow } from '../../storage/row-keys.js'
import type { Row } from '../../storage/store.js'
import type { Journal } from '../commit/journal.js'
import type { KeyStats } from '../key-stats/key-stats.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import { ClearedKeys, type Generations } from '../shared/generations.js'
import type { Admission, Work } from './admission.js'
import { RowScan } from './row-scan.js'

/** The approximate number of keys that one turn deletes. */
const keysMax = 64
/** The number of slots in the object buffer's index that one turn visits. */
const placesMax = 2048
const placesPerStep = 64
/**
 * The first rounds over the index each visit every sixteenth step, shifted by one step per round. With a
 * single pass, the unvisited part of the index would hold all old keys as well as all new ones, and lookups
 * there would probe thousands of slots.
 */
const rounds = 16
/** The approximate number of bytes of rows that are read at once. */
const pageBytes = 256 * 1024
const pageRowsMax = 128
/** Pages are this much larger during a shutdown, when no request waits for the node. */
const fullSpeedScale = 8
/** The delay while a page's deletions are committed, so that the next page does not return the same rows. */
const pauseMs: Millis = 5
/** The delay before repeating a sweep that could not read some rows. */
const retryMs: Millis = 60_000

interface Cleared {
  readonly bucket: string
  readonly generation: number
}

/** The storage engine's parts that `Drops` uses. */
export interface DropsParts {
  readonly journal: Journal
  readonly objects: Pick<Objects, 'delete'>
  readonly admission: Admission
  readonly keyStats: KeyStats
  readonly hashOf: (key: Key) => number
  readonly generations: Generations
}

/** One pass over everything that this node holds. */
interface Sweep {
  /** The value of `Generations.changes` when the sweep started. */
  readonly changes: number
  /** True if all rows were in memory when the sweep started, so none can be loaded behind the cursor. */
  readonly isInMemory: boolean
  /** Buckets that were cleared since the last sweep. */
  readonly buckets: Cleared[]
  /** The cursor in memory, or undefined once the memory scan is finished. */
  cursor: number | undefined
  /**
   * The current round over the index. The last round visits every step, because a deletion can move a key to
   * a slot that an earlier round has passed.
   */
  round: number
  partition: Partition
  readonly scan: RowScan
  /** Rows that have been read but not yet deleted. */
  page: readonly Row[]
  /** True if a page could not be read. */
  hasFailed: boolean
}

export class Drops {
  private readonly cleared: ClearedKeys
  private sweep: Sweep | undefined
  /** The number of clears that earlier sweeps have covered, and the generation last swept for each bucket. */
  private changes = 0
  private readonly swept = new Map<string, number>()
  /** True while waiting for a slice or for the store. */
  private isWaiting = false
  private due: Millis = 0
  private lastKey: Key | undefined
  private isFullSpeed = false
  private mayReadAhead = false

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly parts: DropsParts,
  ) {
    this.cleared = new ClearedKeys(parts.generations)
  }

  nextDue(): Millis | undefined {
    return this.hasWork && this.mayStep ? this.due : undefined
  }

  private get hasWork(): boolean {
    return this.sweep !== undefined || this.parts.generations.changes !== this.changes
  }

  /** True if cleared keys may be left, unless a failed sweep is waiting for its retry. */
  isPending(now: Millis): boolean {
    return this.hasWork && this.due <= now + pauseMs
  }

  /** Sweeps without pauses from now on, because the node is shutting down. */
  runAtFullSpeed(): void {
    this.isFullSpeed = true
  }

  private get mayStep(): boolean {
    return !this.isWaiting && !this.parts.journal.isEnding && !this.parts.journal.hasDeletionBacklog
  }

  /** Deletes the next keys, if there are any and requests leave time. */
  pump(now: Millis): void {
    if (now < this.due || !this.mayStep) return
    this.sweep ??= this.beginSweep()
    const { sweep } = this
    if (sweep === undefined) return
    this.isWaiting = true
    this.parts.admission.schedule(({ rows }) => {
      this.isWaiting = false
      if (this.holdsNone()) this.endSweep(sweep)
      else if (sweep.cursor !== undefined) this.sweepMemory(sweep, sweep.cursor, rows)
      else if (sweep.page.length > 0) this.dropPage(sweep, rows)
      else this.sweepStore(sweep)
      if (this.isFullSpeed && !this.isWaiting) this.ports.wake()
    }, this.work)
  }

  /** Once memory is half full, cleared keys may be filling it, so the sweep gets the budget of a repair. */
  private get work(): Work {
    const { freeBytes, capacityBytes } = this.storage.memory
    return freeBytes > capacityBytes / 2 ? 'delete' : 'write'
  }

  /** True if the node definitely holds no cleared key. False is inconclusive. */
  private holdsNone(): boolean {
    const prefixes = this.parts.keyStats.prefixes()
    if (prefixes === undefined) return false
    for (const prefix of prefixes) if (this.cleared.has(prefix as Key)) return false
    return true
  }

  private beginSweep(): Sweep | undefined {
    const { changes } = this.parts.generations
    if (changes === this.changes) return undefined
    const buckets: Cleared[] = []
    for (const bucket of this.parts.generations.names()) {
      const generation = this.parts.generations.of(bucket)
      if (generation !== this.swept.get(bucket)) buckets.push({ bucket, generation })
    }
    const isInMemory = this.storage.memory.hasAllRows
    return {
      changes,
      isInMemory,
      buckets,
      cursor: 0,
      round: 0,
      partition: 0,
      scan: new RowScan(this.storage.store, pageBytes),
      page: [],
      hasFailed: false,
    }
  }

  private endSweep({ changes, buckets, hasFailed }: Sweep): void {
    this.sweep = undefined
    this.mayReadAhead = false
    if (hasFailed) {
      this.due = this.ports.now() + retryMs
      return
    }
    for (const { bucket, generation } of buckets) this.swept.set(bucket, generation)
    this.changes = changes
  }

  private sweepMemory(sweep: Sweep, from: number, rowsMax: number): void {
    const { memory, trees } = this.storage
    const found: { readonly key: Key; readonly hash: number }[] = []
    const left = sweep.round < rounds ? placesPerStep * (rounds - 1) : 0
    let cursor = from
    let stepStart = from
    for (let places = 0; places < placesMax && found.length < keysMax; places += placesPerStep) {
      stepStart = cursor
      cursor = memory.walk(cursor, placesPerStep, (key, hash) => {
        if (this.cleared.has(key)) found.push({ key, hash })
      })
      if (cursor !== 0 && left > 0) cursor = memory.skip(cursor, left)
      if (cursor === 0 || found.length >= rowsMax) break
    }
    const hasLeftKeys = found.splice(rowsMax).length > 0
    const hashes = Uint32Array.from(found, ({ hash }) => hash)
    trees.touch(hashes, hashes.length)
    for (const { key, hash } of found) this.drop(key, hash)
    if (hasLeftKeys) sweep.cursor = stepStart
    else if (cursor !== 0) sweep.cursor = cursor
    else if (sweep.round < rounds) this.beginRound(sweep)
    else if (sweep.isInMemory && memory.hasAllRows) this.endSweep(sweep)
    else sweep.cursor = undefined
  }

  private beginRound(sweep: Sweep): void {
    sweep.round++
    sweep.cursor = sweep.round < rounds ? this.storage.memory.skip(0, sweep.round * placesPerStep) : 0
  }

  private drop(key: Key, hash: number, known?: Uint8Array): void {
    this.parts.objects.delete(this.storage.trees.partitionOf(hash), key, hash, known)
    this.lastKey = key
  }

  /** Reads the next rows of earlier generations. */
  private sweepStore(sweep: Sweep): void {
    const { trees } = this.storage
    const [first] = sweep.buckets
    if (first === undefined) return this.endSweep(sweep)
    if (!this.mayReadAhead && this.lastKey !== undefined && this.parts.journal.isDeleted(this.lastKey)) {
      this.due = this.ports.now() + pauseMs
      return
    }
    while (sweep.partition < trees.partitions && trees.isEmpty(sweep.partition)) {
      sweep.partition++
      sweep.scan.reset()
    }
    const { partition } = sweep
    const { bucket, generation } = first
    if (partition === trees.partitions) {
      if (!sweep.hasFailed) this.swept.set(bucket, generation)
      sweep.buckets.shift()
      sweep.partition = 0
      return
    }
    const after = objectRow(partition, bucket as Key)
    const before = objectRow(partition, bucketPrefix(bucket, generation) as Key)
    this.isWaiting = true
    const scale = this.isFullSpeed ? fullSpeedScale : 1
    sweep.scan.pageBytes = scale * pageBytes
    sweep.scan.read({ after, before }, scale * pageRowsMax, (error, rows) => {
      this.isWaiting = false
      sweep.hasFailed ||= error !== undefined
      sweep.page = error === undefined ? rows : []
      if (!sweep.scan.advance(sweep.page)) sweep.partition++
      this.ports.wake()
    })
  }

  private dropPage(sweep: Sweep, rowsMax: number): void {
    for (const { row, value } of sweep.page.slice(0, rowsMax)) {
      const key = keyOfRow(row)
      if (!this.parts.journal.isDeleted(key)) this.drop(key, this.parts.hashOf(key), value)
    }
    sweep.page = sweep.page.slice(rowsMax)
    // The next page starts after this one, so it need not wait for these deletions.
    this.mayReadAhead = this.isFullSpeed
  }
}
