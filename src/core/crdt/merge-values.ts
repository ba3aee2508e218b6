// Merges two copies of a CRDT value that have the same origin.
//
// Usually one copy has seen all events of the other, and is the result. Otherwise an item survives if both
// copies have it, or if the other copy has not seen its event. An item that the other copy has seen but does
// not have was removed or replaced there. Additions therefore win over removals that have not seen them. The
// merge is commutative, associative and idempotent.

import { Reader } from '../../base/bytes.js'
import {
  compareItems,
  decodeTyped,
  encodeTyped,
  type Item,
  type Origin,
  readHead,
  type Seen,
  type TypedValue,
} from './typed-value.js'

/** Merges two encoded values. If the result equals `a` or `b`, that same array is returned. */
export function mergeValues(a: Uint8Array, b: Uint8Array): Uint8Array {
  const ofA = readHead(new Reader(a)).seen
  const ofB = readHead(new Reader(b)).seen
  const coversA = covers(ofB, ofA)
  const coversB = covers(ofA, ofB)
  if (coversA !== coversB) return coversA ? b : a
  if (Buffer.compare(a, b) === 0) return a
  const merged = encodeTyped(join(decodeTyped(a), decodeTyped(b)))
  if (Buffer.compare(merged, a) === 0) return a
  return Buffer.compare(merged, b) === 0 ? b : merged
}

/** Returns a positive number if `a` is the later origin. */
export function compareOrigins(a: Origin, b: Origin): number {
  return a.stamp - b.stamp || a.actor - b.actor || a.counter - b.counter
}

/** True when `a` has seen every event that `b` has seen. */
function covers(a: readonly Seen[], b: readonly Seen[]): boolean {
  return b.every(({ node, stamp }) => lastOf(a, node) >= stamp)
}

function lastOf(seen: readonly Seen[], node: number): number {
  for (const each of seen) if (each.node === node) return each.stamp
  return 0
}

function join(a: TypedValue, b: TypedValue): TypedValue {
  const nodes = [...new Set([...a.seen, ...b.seen].map(({ node }) => node))].sort((x, y) => x - y)
  const seen = nodes.map((node) => ({ node, stamp: Math.max(lastOf(a.seen, node), lastOf(b.seen, node)) }))
  const isLater = a.expirySet > b.expirySet || (a.expirySet === b.expirySet && a.expires > b.expires)
  const { expires, expirySet } = isLater ? a : b
  return { origin: a.origin, isExact: a.isExact, expires, expirySet, seen, items: joinItems(a, b) }
}

function joinItems(a: TypedValue, b: TypedValue): Item[] {
  const items: Item[] = []
  const keep = (item: Item, others: readonly Seen[]) => {
    if (item.stamp > lastOf(others, item.node)) items.push(item)
  }
  let i = 0
  let j = 0
  while (i < a.items.length || j < b.items.length) {
    const left = a.items[i]
    const right = b.items[j]
    const order = left === undefined ? 1 : right === undefined ? -1 : compareItems(left, right)
    if (order <= 0) i++
    if (order >= 0) j++
    if (order === 0 && left?.stamp === right?.stamp) items.push(left as Item)
    else {
      if (order <= 0) keep(left as Item, b.seen)
      if (order >= 0) keep(right as Item, a.seen)
    }
  }
  return items
}
