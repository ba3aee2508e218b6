// Adds the records in the cache front to the memory use of a cache, so that statistics include every write
// that has returned. It never waits for a node.
//
// Invariant: the result is within the cache's budget, as it will be once the node has stored the records.
// The entries that exceed the budget count as evicted.

import type { NodeId } from '../../base/units.js'
import { KeyWords } from '../../core/ring/key-words.js'
import type { Ring } from '../../core/ring/ring.js'
import { entryUnits } from '../../storage/buffer/layout.js'
import { entryUnitsMin, type PoolUse, poolLimit, poolUse } from '../../storage/buffer/pools.js'
import { objectBytesOf } from './record-store.js'
import type { FrontSlots } from './slots.js'

/**
 * A count is repeated if the node has stored records meanwhile. Under steady writes, it stays an estimate.
 */
const triesMax = 64
const recordsMax = 8_192
const sought = new KeyWords()

export interface CacheOnNode {
  readonly bucket: string
  /** The prefix of the keys in the bucket's current generation. */
  readonly prefix: string
  readonly ring: Ring
  readonly node: NodeId
  readonly buffer: SharedArrayBuffer
  /** Returns the size of the key's object in that buffer. */
  readonly storedBytes: (key: KeyWords) => number | undefined
}

/** Returns undefined if the cache has no budget on this node. */
export function useWithPending(slots: FrontSlots, cache: CacheOnNode): PoolUse | undefined {
  const { buffer, bucket } = cache
  let use = poolUse(buffer, bucket)
  if (use === undefined) return undefined
  const occupied = slots.occupiedSlots(cache.ring, cache.node)
  for (let tries = 1, records = 0; ; tries++) {
    const growth = growthOf(slots, occupied, cache)
    const after: PoolUse = poolUse(buffer, bucket) ?? use
    records += growth.records
    const isSteady =
      after.objects === use.objects && after.bytes === use.bytes && after.evictions === use.evictions
    if (isSteady || tries === triesMax || records > recordsMax) {
      if (growth.records === 0) return after
      const [objects, bytes] = [use.objects + growth.objects, use.bytes + growth.bytes]
      const share = Math.min(1, poolLimit(buffer, bucket) / Math.max(1, bytes, objects * entryUnitsMin * 8))
      const kept = Math.floor(objects * share)
      return { objects: kept, bytes: Math.floor(bytes * share), evictions: use.evictions + objects - kept }
    }
    use = after
  }
}

function growthOf(slots: FrontSlots, occupied: readonly number[], { prefix, storedBytes }: CacheOnNode) {
  const growth = { records: 0, objects: 0, bytes: 0 }
  for (const slot of occupied) {
    for (const record of slots.recordsOf(slots.memory.load(slot))) {
      const { key, hash } = record
      if (!key.startsWith(prefix)) continue
      sought.pack(key)
      sought.hash = hash
      const stored = storedBytes(sought)
      growth.records++
      growth.bytes += 8 * entryUnits(key.length, objectBytesOf(record))
      if (stored === undefined) growth.objects++
      else growth.bytes -= 8 * entryUnits(key.length, stored)
    }
  }
  return growth
}
