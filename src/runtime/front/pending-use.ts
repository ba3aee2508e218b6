// Adds the records in the cache front to the memory use of a cache, so that statistics include every write
// that has returned. It never waits for a node.
//
// Invariant: the result is within the cache's budget, as it will be once the node has stored the records.
// The entries that exceed the budget count as evicted.

import type { NodeId } from '../../base/units.js'
import { KeyWords } from '../../core/ring/key-words.js'
import type { Ring } from '../../core/ring/ring.js'
import { entryUnits } from '../../storage/buffer/layout.js'
import {
  emptyPool,
  entryUnitsMin,
  isCounting,
  type PoolUse,
  poolLimit,
  poolUse,
} from '../../storage/buffer/pools.js'
import { drainingAt } from './memory.js'
import { objectBytesOf } from './record-object.js'
import type { FrontSlots } from './slots.js'

/**
 * A count is repeated if the node has stored records meanwhile. Under steady writes, it stays an estimate.
 */
const triesMax = 1_024
const recordsMax = 8_192
const sought = new KeyWords()

export interface CacheOnNode {
  readonly bucket: string
  /** The prefix of the keys in the bucket's current generation. */
  readonly prefix: string
  readonly ring: Ring
  readonly node: NodeId
  readonly buffer: SharedArrayBuffer
  /** The node's share of the budget, which applies until the node has learned of it. 0 without a budget. */
  readonly share: number
  /** Returns the size of the key's object in that buffer, unless it is a tombstone. */
  readonly storedBytes: (key: KeyWords) => number | undefined
}

/** What the records of one slot will add to the cache, as of one version of that slot. */
interface Growth {
  readonly version: number
  records: number
  objects: number
  bytes: number
}

/** Returns undefined if the cache has no budget on this node. */
export function useWithPending(slots: FrontSlots, cache: CacheOnNode): PoolUse | undefined {
  const { buffer, bucket } = cache
  let use = poolUse(buffer, bucket) ?? (cache.share > 0 ? emptyPool : undefined)
  if (use === undefined) return undefined
  const occupied = slots.occupiedSlots(cache.ring, cache.node)
  const growths: Growth[] = []
  for (let tries = 1, records = 0; ; tries++) {
    const isSettled = occupied.length === 0 || !isCounting(buffer)
    records += updateGrowths(growths, occupied, slots, cache)
    const after: PoolUse = poolUse(buffer, bucket) ?? use
    const isSteady =
      after.objects === use.objects && after.bytes === use.bytes && after.evictions === use.evictions
    if ((isSettled && isSteady) || tries === triesMax || (tries > 1 && records > recordsMax))
      return grown(after, growths, poolLimit(buffer, bucket) || cache.share)
    use = after
  }
}

/**
 * Reads only the slots that may have changed, so that a repeated count fits between two stores of the node.
 * Returns the number of records that it has read.
 */
function updateGrowths(
  growths: Growth[],
  occupied: readonly number[],
  slots: FrontSlots,
  cache: CacheOnNode,
): number {
  const draining = slots.memory.load(drainingAt(cache.node))
  let records = 0
  for (let at = 0; at < occupied.length; at++) {
    const slot = occupied[at] as number
    if (slot !== draining && growths[at]?.version === slots.versionOf(slot)) continue
    const growth = growthOf(slots, slot, cache)
    growths[at] = growth
    records += growth.records
  }
  return records
}

function growthOf(slots: FrontSlots, slot: number, { prefix, storedBytes }: CacheOnNode): Growth {
  const growth = { version: slots.versionOf(slot), records: 0, objects: 0, bytes: 0 }
  for (const record of slots.recordsOf(slots.memory.load(slot))) {
    const { key, hash } = record
    if (!key.startsWith(prefix)) continue
    sought.pack(key)
    sought.hash = hash
    const stored = storedBytes(sought)
    growth.records++
    if (record.value !== undefined) {
      growth.objects++
      growth.bytes += 8 * entryUnits(key.length, objectBytesOf(record))
    }
    if (stored !== undefined) {
      growth.objects--
      growth.bytes -= 8 * entryUnits(key.length, stored)
    }
  }
  return growth
}

function grown(use: PoolUse, growths: readonly Growth[], limitBytes: number): PoolUse {
  if (growths.every(({ records }) => records === 0)) return use
  let { objects, bytes } = use
  for (const growth of growths) {
    objects += growth.objects
    bytes += growth.bytes
  }
  // A node that has yet to apply the budget holds entries that it does not count.
  objects = Math.max(0, objects)
  bytes = Math.max(0, bytes)
  const share = Math.min(1, limitBytes / Math.max(1, bytes, objects * entryUnitsMin * 8))
  const kept = Math.floor(objects * share)
  return { objects: kept, bytes: Math.floor(bytes * share), evictions: use.evictions + objects - kept }
}
