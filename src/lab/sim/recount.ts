// Recounts a node's objects from its memory and its disk, and compares the result with the node's key
// statistics (runtime/key-stats).

import type { Key, Millis } from '../../base/units.js'
import { sign } from '../../core/merkle/signature.js'
import { keyStatsFields } from '../../core/protocol/count.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import { BucketStats, PartitionStats } from '../../runtime/key-stats/partition-stats.js'
import type { StatsTable } from '../../runtime/shared/stats-table.js'
import { keyOfRow, partitionBounds } from '../../storage/row-keys.js'
import { wrongDerivedRow } from './derived-check.js'
import type { SimNode } from './node.js'

const accountFields = Object.keys(new PartitionStats()) as (keyof PartitionStats)[]

/**
 * Returns all objects of a node, from memory if they are there and otherwise from disk. The bytes are valid
 * until the node's next turn.
 */
export function objectsOf({ disk, dispatcher, storage }: SimNode): ReadonlyMap<Key, Uint8Array> {
  const objects = new Map<Key, Uint8Array>()
  const after = partitionBounds(0).after
  for (const { row, value } of disk.rowsWithin(after, partitionBounds(0xffff).before)) {
    const key = keyOfRow(row)
    // A deleted row stays on disk until the next batch.
    if (dispatcher?.engine.journal.isDeleted(key) !== true) objects.set(key, value)
  }
  const visit = (key: Key, _hash: number, value: Uint8Array) => {
    if (!isHintKey(key)) objects.set(key, value)
  }
  for (let cursor = storage?.memory.walk(0, 4096, visit) ?? 0; cursor !== 0;)
    cursor = storage?.memory.walk(cursor, 4096, visit) ?? 0
  return objects
}

export interface Held {
  readonly key: Key
  readonly hash: number
  readonly object: Uint8Array
  /** When the object's last value expires. */
  readonly ends: Millis
}

/** Reads the objects of a running node, once for checking both its key statistics and all its lists. */
export function heldBy(node: SimNode, ring: Ring): readonly Held[] {
  const held: Held[] = []
  if (node.dispatcher === undefined) return held
  for (const [key, object] of objectsOf(node)) {
    const ends = endOf(object, 0, object.length, Number.NEGATIVE_INFINITY)
    held.push({ key, hash: hashOf(ring, key), object, ends })
  }
  return held
}

function recount(held: readonly Held[], ring: Ring, asOf: Millis): ReadonlyMap<string, BucketStats> {
  const counted = new Map<string, BucketStats>()
  const signature = { high: 0, low: 0 }
  for (const { key, hash, object, ends } of held) {
    const prefix = key.slice(0, key.indexOf('\0') + 1)
    const bucket = counted.get(prefix) ?? new BucketStats(prefix, ring.partitions)
    counted.set(prefix, bucket)
    sign(object, hash, signature)
    bucket.at(partitionOf(ring, hash)).change(1, ends, asOf, signature)
  }
  return counted
}

/**
 * Describes the first incorrect record that a count would now read from the node's shared memory. The node
 * then publishes all its buckets, as if a client had counted them, so the next call checks the changes since.
 */
export function wrongPublishedStats(
  { node, dispatcher }: SimNode,
  { ring, wall, table }: { readonly ring: Ring; readonly wall: Millis; readonly table: StatsTable },
  held: readonly Held[],
): string | undefined {
  if (dispatcher === undefined) return undefined
  // A reader's clock may be ahead of the node's.
  for (const at of [wall, wall + 1_000]) {
    for (const [prefix, bucket] of recount(held, ring, at)) {
      const numbers = table.read(node, { prefix }, at)
      for (let partition = 0; numbers !== undefined && partition < ring.partitions; partition++) {
        const [, keys, expires, , high, low] = numbers.subarray((1 + partition) * keyStatsFields)
        const right = bucket.at(partition)
        if (keys === right.keys && expires === right.expires && high === right.high && low === right.low)
          continue
        const place = `node ${node}, ${prefix.slice(0, -1)}, partition ${partition}`
        return `${place}: published ${JSON.stringify({ keys, expires, high, low })}, counted ${JSON.stringify(right)}`
      }
    }
  }
  for (const prefix of dispatcher.engine.keyStats.prefixes() ?? []) dispatcher.queries.published.load(prefix)
  return undefined
}

/** Describes the node's first incorrect key statistics, in memory or on disk. */
export function wrongKeyStats(node: SimNode, ring: Ring, held = heldBy(node, ring)): string | undefined {
  const keyStats = node.dispatcher?.engine.keyStats
  if (keyStats === undefined) return undefined
  keyStats.advance(keyStats.asOf)
  const counted = recount(held, ring, keyStats.asOf)
  for (const prefix of new Set([...counted.keys(), ...(keyStats.prefixes() ?? [])])) {
    for (let partition = 0; partition < ring.partitions; partition++) {
      const kept = keyStats.of(prefix, partition)
      if (kept === undefined) continue
      const right = counted.get(prefix)?.at(partition) ?? new PartitionStats()
      right.knownUntil = kept.knownUntil
      // A floating-point sum depends on the order of its terms.
      if (Math.abs(right.expirySum - kept.expirySum) < 1) right.expirySum = kept.expirySum
      if (accountFields.every((field) => kept[field] === right[field])) continue
      const place = `node ${node.node}, ${prefix.slice(0, -1)}, partition ${partition}`
      return `${place}: ${JSON.stringify(kept)}, counted ${JSON.stringify(right)}`
    }
  }
  return wrongDerivedRow(node, ring)
}
