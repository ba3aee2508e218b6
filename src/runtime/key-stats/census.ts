// Counts the objects that a node's statistics do not cover: those that existed when the incarnation started,
// and those in a partition where a corrupt object was replaced. It reads one partition at a time, page by
// page, when requests leave time.
//
// The census waits for warming to finish. If all rows fit in memory, it then reads from memory, so the store
// is read only once.

import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import type { RowsRead } from '../../core/protocol/pages.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { Walks } from '../background/walks.js'
import type { Warming } from '../background/warming.js'
import type { StoragePorts } from '../ports.js'
import type { KeyStats } from './key-stats.js'

/** The delay after a page could not be read. */
const retryMs: Millis = 10_000

export class Census {
  private isReading = false
  private due: Millis = 0

  constructor(
    private readonly ports: StoragePorts,
    private readonly keyStats: KeyStats,
    private readonly walks: Walks,
    private readonly hashOf: (key: Key) => number,
    private readonly warming: Pick<Warming, 'isOver'>,
  ) {}

  /** Returns when `pump` next has work. Returns undefined if there is none, or while a page is being read. */
  nextDue(): Millis | undefined {
    return !this.warming.isOver || this.isReading || this.keyStats.coverage.next === undefined
      ? undefined
      : this.due
  }

  pump(now: Millis): void {
    if (this.warming.isOver) this.keyStats.warmed()
    const partition = this.keyStats.coverage.next
    if (partition === undefined || !this.warming.isOver || this.isReading || now < this.due) return
    this.keyStats.begin(partition)
    this.read(partition, '')
  }

  private read(partition: Partition, after: string, suspect?: Uint8Array): void {
    this.isReading = true
    const wanted = {
      asker: vnodeAddress(this.ports.thread, partition),
      partition,
      owner: 0,
      request: 0,
      prefix: '',
      after,
      limit: limits.walkRowsMax,
      since: 0,
      priority: 'background',
    } as const
    this.walks.readPage(wanted, (page) => {
      this.isReading = false
      // The partition may have become unknown again in the meantime.
      if (!this.keyStats.coverage.isAt(partition)) return
      if (!page.failed) return this.take(partition, after, page, suspect)
      this.due = this.ports.now() + retryMs
      this.keyStats.markUnknown(partition)
    })
  }

  /**
   * A row with a wrong checksum is read again, because the read may have been at fault. It counts only if it
   * equals `suspect`, the result of the previous read.
   */
  private take(partition: Partition, after: string, { rows, next }: RowsRead, suspect?: Uint8Array): void {
    const { keyStats } = this
    let position = after
    for (const { key, object } of rows) {
      const hash = this.hashOf(key)
      const isConfirmed = suspect !== undefined && Buffer.compare(suspect, object) === 0
      if (!isConfirmed && !hasValidChecksum(object, hash))
        return this.continueAfter(partition, position, new Uint8Array(object))
      keyStats.countObject(key, hash, object)
      position = key
    }
    if (next === undefined) keyStats.complete()
    else this.continueAfter(partition, next)
  }

  private continueAfter(partition: Partition, position: string, suspect?: Uint8Array): void {
    this.keyStats.coverage.moveTo(position)
    this.read(partition, position, suspect)
  }
}
