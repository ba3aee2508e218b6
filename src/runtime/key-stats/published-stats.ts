// Keeps a node's slots in the table of key statistics (shared/stats-table.ts) up to date. A count by message
// gives its bucket a slot, so writes to buckets that nobody counts publish nothing.
//
// Invariant: a slot is locked unless it equals the node's statistics, and nothing expires while it is valid.

import { isOfCache } from '../../base/internal-key.js'
import type { Millis, NodeId, Partition } from '../../base/units.js'
import { keyStatsFields } from '../../core/protocol/count.js'
import type { StatsSlot, StatsTable } from '../shared/stats-table.js'
import type { KeyStats, StatsObserver } from './key-stats.js'
import { never } from './partition-stats.js'
import type { ShadowedValues } from './shadowed-values.js'

interface Published {
  readonly prefix: string
  readonly slot: StatsSlot
  /** The partitions whose records are outdated, possibly repeated. The slot is locked while there are any. */
  readonly changed: Partition[]
  /** Both describe all records that were written since the last load. */
  hasExpiries: boolean
  knownUntil: Millis
}

export class PublishedStats implements StatsObserver {
  private readonly buckets = new Map<string, Published>()
  private readonly locked: Published[] = []
  /** The slots are reused in round-robin order. */
  private nextSlot = 0

  constructor(
    private readonly table: StatsTable,
    private readonly node: NodeId,
    private readonly keyStats: KeyStats,
    private readonly shadowed: ShadowedValues,
  ) {
    keyStats.observer = this
    shadowed.listeners.push(() => this.withdraw())
    // The previous incarnation's slots outlive it.
    this.withdraw()
  }

  /** Publishes a bucket's statistics, unless it is a cache, whose latest writes may be in the front. */
  load(prefix: string): void {
    if (!this.keyStats.coverage.isWhole || isOfCache(prefix)) return
    this.flush()
    const slot = this.buckets.get(prefix)?.slot ?? this.takeSlot()
    const bucket: Published = { prefix, slot, changed: [], hasExpiries: false, knownUntil: never }
    this.buckets.set(prefix, bucket)
    for (let partition = 0; partition < this.table.partitions; partition++) this.changing(prefix, partition)
    slot.assign(prefix)
    this.flush()
  }

  private takeSlot(): StatsSlot {
    const slot = this.table.slot(this.node, this.nextSlot)
    this.nextSlot = (this.nextSlot + 1) % this.table.slotsPerNode
    for (const bucket of this.buckets.values()) if (bucket.slot === slot) this.buckets.delete(bucket.prefix)
    return slot
  }

  changing(prefix: string, partition: Partition): void {
    const bucket = this.buckets.size === 0 ? undefined : this.buckets.get(prefix)
    if (bucket === undefined || bucket.changed.push(partition) > 1) return
    bucket.slot.lock()
    this.locked.push(bucket)
  }

  withdraw(): void {
    for (let index = 0; index < this.table.slotsPerNode; index++) {
      const slot = this.table.slot(this.node, index)
      if (slot.version === 0) break
      slot.lock()
    }
    this.buckets.clear()
    this.locked.length = 0
    this.nextSlot = 0
  }

  /** Writes the outdated records, and unlocks their slots. The object buffer must have all their changes. */
  flush(): void {
    const { keyStats, locked } = this
    for (let bucket = locked.pop(); bucket !== undefined; bucket = locked.pop()) {
      const { prefix, slot, changed } = bucket
      for (let at = changed.pop(); at !== undefined; at = changed.pop()) this.write(bucket, at)
      const until = Math.min(bucket.knownUntil, bucket.hasExpiries ? keyStats.nextExpiry : never)
      // Statistics that have passed `knownUntil` stay wrong if the clock then moves backwards.
      const from = bucket.knownUntil > keyStats.asOf ? keyStats.lastExpiry : never
      slot.unlock(from, until, this.shadowed.has(prefix))
    }
  }

  private write(bucket: Published, partition: Partition): void {
    const { keys, expires, expirySum, high, low, knownUntil } = this.keyStats.peek(bucket.prefix, partition)
    const { numbers } = bucket.slot
    const at = (1 + partition) * keyStatsFields
    numbers[at] = partition
    numbers[at + 1] = keys
    numbers[at + 2] = expires
    numbers[at + 3] = expirySum
    numbers[at + 4] = high
    numbers[at + 5] = low
    bucket.hasExpiries ||= expires > 0
    bucket.knownUntil = Math.min(bucket.knownUntil, knownUntil)
  }
}
