// Counts the application's keys that expire in a node's memory, for `status()` and INFO.
//
// Invariant: only a key's first primary counts it, so the sum over all nodes counts each key once.

import { latin1Slice } from '../../base/bytes.js'
import type { NodeId } from '../../base/units.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'

/** Matches the buckets of caches, transactions and locks. `@1` to `@15` are Redis databases. */
const internalBucket = /^(?:@\D|ringspun\.)/

export class ExpiredKeys {
  count = 0

  constructor(
    private readonly node: NodeId,
    private readonly ring: () => Ring | undefined,
  ) {}

  /** The internal key starts at `keyAt`. */
  note(hash: number, bytes: Buffer, keyAt: number): void {
    const ring = this.ring()
    if (ring === undefined || preferenceList(ring, partitionOf(ring, hash))[0] !== this.node) return
    const bucket = latin1Slice(bytes, keyAt, bytes.indexOf(0, keyAt))
    if (!internalBucket.test(bucket)) this.count++
  }
}
