// Recounts a node's objects from its memory and its disk, and compares the result with the node's key
// statistics (runtime/accounts).

import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { sign } from '../../core/merkle/tree.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { StoredObject } from '../../core/versions/object.js'
import { Account, BucketAccounts } from '../../runtime/accounts/account.js'
import { keyOfRow, partitionBounds } from '../../storage/row-keys.js'
import type { CheckName } from './check-name.js'
import { wrongDerivedRow } from './derived-check.js'
import type { SimNode } from './node.js'
import { type Found, idOf, Oracle, type SimWritten } from './oracle.js'

const accountFields = Object.keys(new Account()) as (keyof Account)[]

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
    if (dispatcher?.journal?.isDeleted(key) !== true) objects.set(key, value)
  }
  const visit = (key: Key, _hash: number, value: Uint8Array) => {
    if (!isHintKey(key)) objects.set(key, value)
  }
  for (let cursor = storage?.memory.walk(0, 4096, visit) ?? 0; cursor !== 0; )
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

/** Describes the node's first incorrect key statistics, in memory or on disk. */
export function wrongAccount(node: SimNode, ring: Ring, held = heldBy(node, ring)): string | undefined {
  const accounts = node.dispatcher?.accounts
  if (accounts === undefined) return undefined
  accounts.advance(accounts.asOf)
  const counted = new Map<string, BucketAccounts>()
  const signature = { high: 0, low: 0 }
  for (const { key, hash, object, ends } of held) {
    const prefix = key.slice(0, key.indexOf('\0') + 1)
    const partition = partitionOf(ring, hash)
    const bucket = counted.get(prefix) ?? new BucketAccounts(prefix, ring.partitions)
    counted.set(prefix, bucket)
    sign(object, hash, signature)
    bucket.at(partition).change(1, ends, accounts.asOf, signature)
  }
  for (const prefix of new Set([...counted.keys(), ...(accounts.prefixes() ?? [])])) {
    for (let partition = 0; partition < ring.partitions; partition++) {
      const kept = accounts.of(prefix, partition)
      if (kept === undefined) continue
      const right = counted.get(prefix)?.at(partition) ?? new Account()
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

// Checks the result of a read, or the final state of a key, against the oracle's history of writes.

export class Judge {
  private readonly oracle: Oracle
  /** Returns false once a fault has moved a wall clock. */
  private readonly isClockTrue: () => boolean
  private readonly fail: (check: CheckName, text: string) => void

  constructor(oracle: Oracle, isClockTrue: () => boolean, fail: (check: CheckName, text: string) => void) {
    this.oracle = oracle
    this.isClockTrue = isClockTrue
    this.fail = fail
  }

  /** Whether a read found neither the write nor a version that replaces it. */
  isMissing(write: SimWritten, found: Found): boolean {
    if (!Oracle.isLatest(write.key)) return !this.oracle.coveredBy(found).has(write.id)
    // With last-write-wins, any concurrent write may have won, but an earlier write may not.
    const candidates: SimWritten[] = []
    for (const id of found.ids) {
      const other = this.oracle.writes.get(id)
      if (other !== undefined) candidates.push(other)
    }
    if (found.isDead)
      candidates.push(...this.oracle.writesOf(write.key).filter((each) => this.oracle.mayBeDead(each)))
    return !candidates.some((other) => !this.isBefore(other, write))
  }

  private isBefore(earlier: SimWritten, later: SimWritten): boolean {
    if (earlier === later) return false
    if (later.history.has(earlier.id)) return true
    // Compare by the shared wall clock, unless a fault has moved it.
    return this.isClockTrue() && earlier.fate === 'ok' && earlier.answeredAt + 1 < later.at
  }

  /** Checks that each value was written to this key, was not refused, is unique, and replaces no sibling. */
  checkFound(found: Found, object: StoredObject | undefined): void {
    const { oracle } = this
    const { key, ids } = found
    if (new Set(ids).size !== ids.length) this.fail('a value stands twice', `${key}: ${describe(found)}`)
    if (ids.length > limits.siblingsMax) this.fail('a limit is passed', `${key}: ${ids.length} siblings`)
    for (const id of ids) {
      const write = oracle.writes.get(id)
      if (write === undefined || write.key !== key) {
        this.fail('a value from nowhere', `${key}: ${id}`)
        continue
      }
      if (write.fate === 'refused') this.fail('a refused write is seen', `${key}: ${id}`)
      const sibling = object?.siblings.find((each) => !each.deleted && idOf(each.value) === id)
      if (sibling !== undefined && sibling.expires !== write.expires) {
        this.fail('a value from nowhere', `${key}: ${id} has the wrong expiry`)
      }
      for (const other of ids) {
        if (oracle.hasReplaced(oracle.writes.get(other), id)) {
          this.fail('siblings of which one replaces the other', `${key}: ${other} replaces ${id}`)
        }
      }
    }
  }
}

export function describe(found: Found): string {
  return [...found.ids, ...(found.isDead ? ['dead'] : [])].join(' ') || 'nothing'
}
