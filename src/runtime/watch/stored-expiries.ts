// Reports the expiries that the timing wheel (key-stats/) misses: those of objects that were written before a
// restart, or have left memory. While a client watches for events, it reads the due entries of the expiry
// index, one page at a time.
//
// Invariant: except during its search, a partition has no such unreported expiry before its time in `next`.
// A node whose objects have always been in memory therefore reads nothing.

import { isBytes } from '../../base/bytes.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { endOf } from '../../core/versions/lifetime.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import { expiryBounds, timeOfExpiryRow } from '../../storage/derived-rows.js'
import { objectRow } from '../../storage/row-keys.js'
import { isCorruption, type RowKey } from '../../storage/store.js'
import { dueKeys } from '../background/dead-objects.js'
import type { Journal } from '../commit/journal.js'
import type { KeyStats } from '../key-stats/key-stats.js'
import { gone, never } from '../key-stats/partition-stats.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import type { ChangeLog } from './change-log.js'

const searchEveryMs: Millis = 500
/** A search lags the clock by this much, so that the wheel comes first. */
const lagMs: Millis = 250
/** Pages are short, because a search usually finds few due entries. */
const pageRows = 32

export interface StoredExpiriesParts {
  readonly changes: ChangeLog
  readonly keyStats: KeyStats
  readonly journal: Journal
  readonly hashOf: (key: Key) => number
  readonly lacking: () => readonly Partition[]
}

export class StoredExpiries {
  private readonly next: Float64Array
  /** The expiries that the wheel has reported and that a search may still find. */
  private readonly reported = new Map<Key, Millis>()
  private watchedSince: Millis = never
  private due: Millis = 0
  /** The partitions that the current search has not finished, and the time up to which it reports. */
  private left: Partition[] = []
  private until: Millis = 0

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly parts: StoredExpiriesParts,
  ) {
    const isWheelComplete = storage.memory.hasAllRows && storage.keyStats === undefined
    this.next = new Float64Array(storage.trees.partitions).fill(isWheelComplete ? never : 0)
  }

  /** Notes that a stored object of the partition expires at this time. */
  note(partition: Partition, ends: Millis): void {
    if (ends < (this.next[partition] as Millis)) this.next[partition] = ends
    if (this.due === never) this.due = 0
  }

  /** Reports an expiry that the wheel has found. */
  expired(key: Key, hash: number, object: Uint8Array): void {
    this.parts.changes.expired(key, hash, object)
    if (this.due !== never && this.parts.changes.hasEventsFor(key))
      this.reported.set(key, endOf(object, 0, object.length, gone))
  }

  /** Whether watchers may still be waiting for the event of an object that expired at `ends`. */
  isUnreported(partition: Partition, ends: Millis): boolean {
    if (ends < this.watchedSince) return false
    return (
      ends > this.parts.keyStats.asOf ||
      ends >= (this.next[partition] as Millis) ||
      this.left.includes(partition)
    )
  }

  nextDue(): Millis | undefined {
    return this.watchedSince === never || this.due === never || this.left.length > 0 ? undefined : this.due
  }

  pump(now: Millis): void {
    const { changes, keyStats, lacking } = this.parts
    if (!changes.hasEvents) this.watchedSince = never
    else if (this.watchedSince === never) this.watchedSince = this.ports.wall()
    if (now < (this.nextDue() ?? never)) return
    this.due = this.next.some((time) => time !== never) ? now + searchEveryMs : never
    this.until = this.ports.wall() - lagMs
    // A partition waits while its rows may be outdated, or its index is being rebuilt.
    const behind = new Set(lacking())
    const { coverage } = this.storage.derived
    this.next.forEach((time, partition) => {
      if (time <= this.until && !behind.has(partition) && coverage.hasPartition(partition))
        this.left.push(partition)
    })
    if (this.left.length > 0) keyStats.advance(this.until)
    this.searchNext()
  }

  private searchNext(): void {
    const partition = this.left.at(-1)
    if (partition !== undefined && this.watchedSince !== never) {
      const from = Math.max(this.next[partition] as Millis, this.watchedSince)
      this.next[partition] = never
      return this.readPage(partition, from, expiryBounds(partition, from).after)
    }
    this.left = []
    for (const [key, ends] of this.reported) if (ends <= this.until) this.reported.delete(key)
  }

  private readPage(partition: Partition, from: Millis, after: RowKey): void {
    const { store } = this.storage
    const { changes, journal } = this.parts
    if (journal.isEnding) return
    const finish = (nextTime: Millis, error?: Error) => {
      if (error !== undefined && isCorruption(error)) this.ports.corruptionFound(error)
      this.note(partition, nextTime)
      this.left.pop()
      this.searchNext()
      this.ports.wake()
    }
    store.walk(after, expiryBounds(partition).before, pageRows, (error, entries) => {
      if (error !== undefined) return finish(timeOfExpiryRow(after), error)
      const known = { has: (key: Key) => this.reported.has(key) || !changes.hasEventsFor(key) }
      const { keys, next } = dueKeys({ diedBy: this.until, known }, entries, pageRows)
      const rows = keys.map((key) => objectRow(partition, key))
      store.read(rows, (error, values) => {
        if (error !== undefined) return finish(timeOfExpiryRow(after), error)
        for (const [at, key] of keys.entries()) this.reportIfExpired(key, values[at], from)
        if (next !== undefined) return this.readPage(partition, from, next)
        finish(entries.map(({ row }) => timeOfExpiryRow(row)).find((time) => time > this.until) ?? never)
      })
    })
  }

  /** The key may have been deleted or renewed since its row was written. */
  private reportIfExpired(key: Key, row: unknown, from: Millis): void {
    const { changes, journal, hashOf } = this.parts
    const hash = hashOf(key)
    const object = this.storage.memory.peek(key, hash) ?? row
    if (!isBytes(object) || journal.isDeleted(key) || !hasValidChecksum(object, hash)) return
    const ends = endOf(object, 0, object.length, gone)
    if (ends >= from && ends <= this.until) changes.expired(key, hash, object)
  }
}
