// Determines cheaply whether a node has anything to delete at its shutdown. It uses the row totals, which are
// in memory, and reads at most a few entries of the expiry index.

import type { Key, Millis, Partition } from '../../base/units.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { Ring } from '../../core/ring/ring.js'
import { expiryBounds, timeOfExpiryRow } from '../../storage/derived-rows.js'
import type { NodePorts } from '../ports.js'
import { ClearedKeys } from '../shared/generations.js'

/** Keys are spread evenly over the partitions, so a sample misses overdue objects only while they are few. */
const sampledPartitions = 4
/** A shutdown may flush this much without checking whether it was cleared. */
const unflushedBytesMax = 1024 * 1024

export class Overdue {
  constructor(private readonly ports: NodePorts) {}

  /** True if the store has rows of cleared buckets, or the last flush might write many. */
  hasClearedObjects(): boolean {
    const { memory, trees, derived } = this.ports.storage
    if (memory.unflushedBytes > unflushedBytesMax || !derived.coverage.isWhole) return true
    const cleared = new ClearedKeys(this.ports.generations)
    for (let partition = 0; partition < trees.partitions; partition++)
      for (const prefix of derived.totals.of(partition).keys()) if (cleared.has(prefix as Key)) return true
    return false
  }

  /**
   * Returns the partitions of this node's reaper that may have rows which died by this time. The list starts
   * at a random one, so that objects which cannot be reaped do not hide the others in every run.
   */
  partitions(ring: Ring | undefined, diedBy: Millis): Partition[] {
    const { thread, random } = this.ports
    const found: Partition[] = []
    if (ring === undefined) return found
    for (let partition = 0; partition < ring.partitions; partition++)
      if (this.mayHaveDeadRows(partition, diedBy) && preferenceList(ring, partition)[0] === thread)
        found.push(partition)
    const tail = found.splice(Math.floor(random() * found.length))
    return [...tail, ...found]
  }

  private mayHaveDeadRows(partition: Partition, diedBy: Millis): boolean {
    const { expiries, totals } = this.ports.storage.derived
    if (expiries.earliest(partition) > diedBy) return false
    for (const [prefix, { objects, keys, knownUntil }] of totals.of(partition)) {
      const hasTombstones = objects > keys
      if ((hasTombstones || knownUntil <= diedBy) && !this.ports.homes.keeps(prefix as Key, 0)) return true
    }
    return false
  }

  /** Reports whether any object in a sample died by this time. It may call back synchronously. */
  sample(ring: Ring | undefined, diedBy: Millis, done: (isOverdue: boolean) => void): void {
    const { store, derived, memory } = this.ports.storage
    if (memory.unflushedObjects > 0 && derived.earliestWrittenDeath <= diedBy) return done(true)
    const sampled = this.partitions(ring, diedBy).slice(0, sampledPartitions)
    let left = sampled.length
    let isOverdue = false
    if (left === 0) done(false)
    for (const partition of sampled) {
      const { after, before } = expiryBounds(partition, derived.expiries.earliest(partition))
      store.walk(after, before, 1, (_error, [first]) => {
        isOverdue ||= first !== undefined && timeOfExpiryRow(first.row) <= diedBy
        if (--left > 0) return
        done(isOverdue)
        this.ports.wake()
      })
    }
  }
}
