// The quorums of the buckets whose n, r or w has changed (owner/catalog/quorum-changes.ts), in shared memory.
// Gateways and shared reads apply them, so a transition never waits for a client of any release.
//
// Invariant: only the owning thread writes. Until it does, a lookup costs a single load.

import { bucketOf, cacheBucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import type { ChangedQuorums } from '../../core/quorum/transition.js'
import { NameTable } from './name-table.js'

/** The entry that applies to every bucket that has found the table full. */
export const otherBuckets = '*'

function pack({ n, r, w = 0, isJoint, isMemoryOnly, wasExact }: ChangedQuorums): number {
  return (w << 24) | (n << 16) | (r << 8) | (wasExact ? 4 : 0) | (isMemoryOnly ? 2 : 0) | Number(isJoint)
}

function unpack(packed: number): ChangedQuorums {
  const w = packed >>> 24
  return {
    n: (packed >>> 16) & 0xff,
    r: (packed >>> 8) & 0xff,
    isJoint: (packed & 1) === 1,
    ...((packed & 2) !== 0 && { isMemoryOnly: true }),
    ...((packed & 4) !== 0 && { wasExact: true }),
    ...(w !== 0 && { w }),
  }
}

export class QuorumTable {
  private readonly entries: NameTable
  /** The first word of the header counts the writes. */
  private readonly writes: Int32Array
  /** The last lookup, because most requests are for the bucket of the previous one. */
  private last: { writes: number; prefix: string; quorums?: ChangedQuorums | undefined } = {
    writes: 0,
    prefix: '',
  }

  constructor(memory: SharedArrayBuffer, offset: number) {
    this.entries = new NameTable(memory, limits.changedBucketsMax, offset)
    this.writes = new Int32Array(memory, offset, 1)
  }

  get isEmpty(): boolean {
    return this.writes[0] === 0
  }

  /** `key` may be just the prefix of its bucket. */
  of(key: string): ChangedQuorums | undefined {
    if (this.isEmpty || key === '') return undefined
    const { last, entries } = this
    if (last.writes === this.writes[0] && (key === last.prefix || key.startsWith(last.prefix)))
      return last.quorums
    const writes = Atomics.load(this.writes, 0)
    const name = bucketOf(key as Key)
    const packed = entries.numberOf(
      this.fits(name) || name.startsWith(cacheBucketPrefix) ? name : otherBuckets,
    )
    const quorums = packed === 0 ? undefined : unpack(packed)
    this.last = { writes, prefix: key.slice(0, key.indexOf('\0') + 1), quorums }
    return quorums
  }

  /** Whether any entry has an n of at most this. */
  hasAtMost(n: number): boolean {
    for (const name of this.entries.names()) {
      const packed = this.entries.numberOf(name)
      if (packed !== 0 && unpack(packed).n <= n) return true
    }
    return false
  }

  /** Whether the bucket has an entry, or can get one. The last place is reserved. */
  fits(name: string): boolean {
    return this.entries.room > 1 || this.entries.indexOf(name) !== undefined || name === otherBuckets
  }

  set(name: string, quorums: ChangedQuorums | undefined): void {
    const packed = quorums === undefined ? 0 : pack(quorums)
    if (!this.fits(name) || this.entries.numberOf(name) === packed) return
    this.entries.set(name, packed)
    Atomics.add(this.writes, 0, 1)
  }
}
