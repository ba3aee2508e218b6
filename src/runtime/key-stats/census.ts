// Counts the objects that a node's statistics do not cover: those that existed when the incarnation started,
// and those in a partition where an unreadable object was replaced. It reads one partition at a time, page by
// page, when requests leave time.
//
// The census waits for warming to finish. If all rows fit in memory, it then reads from memory, so the store
// is read only once.

import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import type { RowsRead } from '../../core/protocol/pages.js'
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

  private read(partition: Partition, after: string): void {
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
      if (!page.failed) return this.take(partition, page)
      this.due = this.ports.now() + retryMs
      this.keyStats.markUnknown(partition)
    })
  }

  private take(partition: Partition, { rows, next }: RowsRead): void {
    const { keyStats } = this
    for (const { key, object } of rows) keyStats.countObject(key, this.hashOf(key), object)
    if (next === undefined) return keyStats.complete()
    keyStats.coverage.moveTo(next)
    this.read(partition, next)
  }
}
