// Records in shared memory which buckets have a home, and which of their dead objects may not have reached
// the home yet. Each node's reaper checks here before it purges an object.
//
// A bucket with a home has the number 1. The `keepFrom` timestamp is in the header.
//
// Invariants: only the owning thread writes. `keepFrom` starts at 0, which retains every dead object in these
// buckets.

import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Key } from '../../base/units.js'
import type { Timestamp } from '../../core/versions/object.js'
import { NameTable, tableBytes } from './name-table.js'

/** An index in 64-bit words. */
const keepFromWord = 1

export function createHomes(): SharedArrayBuffer {
  return createSharedMemory('buckets with a home', tableBytes(limits.homedBucketsMax))
}

/** A view of the buckets with a home, usable from any thread. */
export class Homes {
  private readonly entries: NameTable
  private readonly stamps: BigInt64Array

  constructor(memory: SharedArrayBuffer) {
    this.entries = new NameTable(memory, limits.homedBucketsMax)
    this.stamps = new BigInt64Array(memory, 0, keepFromWord + 1)
  }

  has(bucket: string): boolean {
    return this.entries.numberOf(bucket) === 1
  }

  /** All buckets with a home. */
  names(): string[] {
    return [...this.entries.names()].filter((name) => this.has(name))
  }

  /** True if a dead object with this latest timestamp must not be purged. */
  keeps(key: Key, stamp: Timestamp): boolean {
    return stamp >= Number(Atomics.load(this.stamps, keepFromWord)) && this.has(bucketOf(key))
  }

  /** Allows dead objects with an earlier timestamp to be purged. Only the owning thread may call this. */
  keepFrom(stamp: Timestamp): void {
    Atomics.store(this.stamps, keepFromWord, BigInt(Math.floor(Math.min(stamp, Number.MAX_SAFE_INTEGER))))
  }

  /** Returns false if there is no room for another bucket. Only the owning thread may call this. */
  set(bucket: string, isHomed: boolean): boolean {
    if (this.has(bucket) === isHomed) return true
    if (isHomed && this.entries.numberOf(bucket) === 0 && this.entries.room === 0) return false
    this.entries.set(bucket, isHomed ? 1 : 2)
    return true
  }
}
