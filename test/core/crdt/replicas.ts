// A cluster of copies of one key, without messages and quorums: nodes apply operations to their own copy, and copies merge in any order.
// Late copies, copies that come twice, and nodes that are never heard of follow from the draws.

import { type Operation, operation } from '../../../src/core/crdt/operation.js'
import { merge } from '../../../src/core/versions/merge.js'
import type { Conflicts, StoredObject } from '../../../src/core/versions/object.js'
import { decodeObject, encodeObject } from '../../../src/core/versions/object-codec.js'
import { type Operated, operate } from '../../../src/core/versions/operate.js'
import { liveSiblings } from '../../../src/core/versions/read.js'
import { write } from '../../../src/core/versions/write.js'

export const keyHash = 7
const perMilli = 2048
const begin = 1_700_000_000_000

export class Replicas {
  readonly copies: (StoredObject | undefined)[]
  /** Copies on their way. */
  readonly sent: StoredObject[] = []
  wall = begin
  private events = 0
  private readonly conflicts: Conflicts

  constructor(nodes: number, conflicts: Conflicts = 'last-write-wins') {
    this.conflicts = conflicts
    this.copies = Array.from({ length: nodes }, () => undefined)
  }

  /** Undefined: refused. */
  operate(at: number, wanted: Operation | 'expire', expires = 0, random = () => 0): Operated | undefined {
    this.wall++
    const local = this.copies[at]
    if (local !== undefined && liveSiblings(local, this.wall).length > 1) return undefined
    const made = operate(local, wanted, {
      node: at + 1,
      dot: { actor: at + 1, counter: ++this.events },
      stamp: this.wall * perMilli,
      wall: this.wall,
      expires,
      conflicts: this.conflicts,
      isVolatile: false,
      copies: 3,
      isExact: false,
      clockEntriesMax: 10,
      random,
    })
    if ('refused' in made) return undefined
    this.store(at, made.object)
    return made
  }

  /** A put or a delete, as a gateway sends it, or without a context beside what the node holds. */
  put(at: number, value: string | undefined): void {
    const stamp = ++this.wall * perMilli
    const isLatestOnly = this.conflicts === 'last-write-wins'
    const dot = { actor: isLatestOnly ? 99 : at + 1, counter: ++this.events }
    const deleted = value === undefined
    const encoding = isLatestOnly ? 0x88 : 0x08
    const only = { dot, stamp, expires: 0, deleted, encoding, value: Buffer.from(value ?? '') }
    const local = isLatestOnly ? undefined : this.copies[at]
    this.store(at, write(local, undefined, only, this.conflicts, Math.floor(this.wall / 1000)))
  }

  /** Every object passes through its bytes, as between nodes. */
  store(at: number, object: StoredObject): void {
    const copy = decodeObject(encodeObject(object, keyHash), keyHash)
    this.copies[at] = merge(this.copies[at], copy, this.conflicts)
    this.sent.push(this.copies[at] as StoredObject)
  }

  /** All copies meet all others, twice. Returns the one that all have then. */
  settle(): StoredObject | undefined {
    for (let round = 0; round < 2; round++) {
      for (const copy of [...this.copies]) {
        if (copy !== undefined) for (let at = 0; at < this.copies.length; at++) this.store(at, copy)
      }
    }
    return this.copies[0]
  }
}

export const adding = (amount: number, id = '') => operation('add', [], { amount: BigInt(amount), id })
export const parts = (...texts: readonly string[]) => texts.map((text) => Buffer.from(text))
