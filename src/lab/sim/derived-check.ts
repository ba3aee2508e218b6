// Checks the derived rows on a node's disk against its object rows (runtime/derived/). The disk holds the
// state that a crash at this moment would leave. Whenever a restart would trust a partition's totals, those
// totals and the expiry index must be exact.

import type { Partition } from '../../base/units.js'
import { sign } from '../../core/merkle/signature.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import { timeOfDeath } from '../../runtime/derived/derived-rows.js'
import { RowTotals } from '../../runtime/derived/row-totals.js'
import { gone, never, Totals } from '../../runtime/key-stats/partition-stats.js'
import { expiryBounds, expiryRow, totalsBounds } from '../../storage/derived-rows.js'
import type { MemoryStore } from '../../storage/memory-store.js'
import { keyOfRow, partitionBounds } from '../../storage/row-keys.js'
import type { SimNode } from './node.js'

const exactFields = ['objects', 'keys', 'expires', 'high', 'low'] as const

/** Describes the node's first incorrect derived row, or returns undefined. */
export function wrongDerivedRow({ node, disk }: SimNode, ring: Ring): string | undefined {
  const stored = new RowTotals()
  for (const { row, value } of disk.rowsWithin(totalsBounds.after, totalsBounds.before))
    stored.restore(row, value)
  for (let partition = 0; partition < ring.partitions; partition++) {
    const wrong = wrongPartition(disk, ring, partition, stored)
    if (wrong !== undefined) return `the disk of node ${node}, partition ${partition}: ${wrong}`
  }
  return undefined
}

function wrongPartition(disk: MemoryStore, ring: Ring, partition: Partition, stored: RowTotals) {
  const counted = new RowTotals()
  const root = { high: 0, low: 0 }
  const entries: string[] = []
  const objects = partitionBounds(partition)
  const rows = disk.rowsWithin(objects.after, objects.before)
  for (const { row, value } of rows) {
    const key = keyOfRow(row)
    const object = { ends: endOf(value, 0, value.length, gone), high: 0, low: 0 }
    sign(value, hashOf(ring, key), object)
    counted.change(1, partition, key, object, false)
    root.high ^= object.high
    root.low ^= object.low
    const diesAt = timeOfDeath(value)
    if (diesAt !== never) entries.push(expiryRow(partition, diesAt, key))
  }
  if (rows.length === 0 || !stored.matches(partition, root)) return undefined
  for (const prefix of new Set([...counted.of(partition).keys(), ...stored.of(partition).keys()])) {
    const right = counted.of(partition).get(prefix) ?? new Totals()
    const kept = stored.of(partition).get(prefix) ?? new Totals()
    const isRight = exactFields.every((field) => kept[field] === right[field])
    if (!isRight || kept.knownUntil > right.knownUntil || Math.abs(kept.expirySum - right.expirySum) >= 1)
      return `${JSON.stringify(kept)}, counted ${JSON.stringify(right)}`
  }
  const { after, before } = expiryBounds(partition)
  const indexed = disk.rowsWithin(after, before).map(({ row }) => row)
  if (indexed.join() === entries.sort().join()) return undefined
  return `the expiry index has ${indexed.length} entries, which do not match the ${entries.length} rows that expire`
}
