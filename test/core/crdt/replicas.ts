// The replicas of one key, without messages or quorums. Each node applies operations to its own replica, and
// replicas merge in any order. The generated steps produce delayed and duplicated merges, and nodes whose
// writes are never delivered.

import { type Operation, operation } from '../../../dist/core/crdt/operation.js'
import { merge } from '../../../dist/core/versions/merge.js'
import type { Conflicts, StoredObject } from '../../../dist/core/versions/object.js'
import { decodeObject, encodeObject } from '../../../dist/core/versions/object-codec.js'
import { type Operated, operate } from '../../../dist/core/versions/operate.js'
import { liveSiblings } from '../../../dist/core/versions/read.js'
import { write } from '../../../dist/core/versions/write.js'

export const keyHash = 7
const perMilli = 2048
const begin = 1_700_000_000_000

export class Replicas {
  readonly copies: (StoredObject | undefined)[]
  /** Every state that a replica has had, any of which may still be delivered. */
  readonly sent: StoredObject[] = []
  wall = begin
  private events = 0
  /** The bucket's mode, which applies to later writes. */
  conflicts: Conflicts

  constructor(nodes: number, conflicts: Conflicts = 'last-write-wins') {
    this.conflicts = conflicts
    this.copies = Array.from({ length: nodes }, () => undefined)
  }

  /** Applies an operation at one node. Returns undefined if it is refused. */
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
      replicaCount: 3,
      isExact: false,
      clockEntriesMax: 10,
      random,
    })
    if ('refused' in made) return undefined
    this.store(at, made.object)
    return made
  }

  /**
   * Performs a put or a delete: a direct put with last-write-wins, and otherwise a blind write that becomes a
   * sibling.
   */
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

  /**
   * Merges an object into a replica. The object is encoded and decoded first, as it would be between nodes.
   */
  store(at: number, object: StoredObject): void {
    const copy = decodeObject(encodeObject(object, keyHash), keyHash)
    this.copies[at] = merge(this.copies[at], copy, this.conflicts)
    this.sent.push(this.copies[at] as StoredObject)
  }

  /** Merges every replica into every other, twice. Returns the object that they converge on. */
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
