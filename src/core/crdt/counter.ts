// Numbers that many writers change at once: a counter, or a field of a map. Each node keeps the sum of what it has added, in one item.
// Only that node changes it, so sums never conflict, and the number is their total.
//
// An addition with a name gets an item of its own. When a client repeats it through another node, both items have that name, and
// the number counts it once. Later the node that holds the item adds it to its sum: after `onceMs`, or when it has more than `onceMax`.

import type { Millis } from '../../base/units.js'
import { fits, integerOf } from './numbers.js'
import type { Operation, Refusal } from './operation.js'
import { compareItems, type Item, kinds, type Seen } from './typed-value.js'

export const onceMs: Millis = 600_000
export const onceMax = 64
/** Units of a stamp in a millisecond (core/versions/timestamp.ts). */
const perMilli = 2048
const nothing = new Uint8Array(0)

/** The field's value that was written last, if it has one. `items`: those of one name. */
export function latestValue(items: readonly Item[]): Item | undefined {
  let latest: Item | undefined
  for (const item of items) {
    if (item.kind !== kinds.value) continue
    if (
      latest === undefined ||
      item.stamp > latest.stamp ||
      (item.stamp === latest.stamp && item.node > latest.node)
    )
      latest = item
  }
  return latest
}

/** The total of the items of one name; undefined when the field holds something else. */
export function numberIn(items: readonly Item[]): bigint | undefined {
  const value = latestValue(items)
  let total = value === undefined ? 0n : integerOf(value.value[0] as number, value.value.subarray(1))
  if (total === undefined) return undefined
  let counted: string | undefined
  for (const item of items) {
    if (!isAdded(item, value)) continue
    if (item.kind === kinds.once) {
      // Items of one name stand together.
      if (item.part === counted) continue
      counted = item.part
    }
    total += item.amount
  }
  return BigInt.asIntN(64, total)
}

/** True for an amount that counts. Others were added to a value that has been replaced since. */
function isAdded({ kind, base }: Item, value: Item | undefined): boolean {
  return (kind === kinds.sum || kind === kinds.once) && base === (value?.stamp ?? 0)
}

export interface Added {
  readonly items: readonly Item[]
  readonly number: bigint
}

export interface NotAdded {
  readonly refused: Refusal
  /** The number as it is. */
  readonly number: bigint
}

/** Adds the amount of an operation to the number that `items`, those of one name, make. */
export function add(
  items: readonly Item[],
  name: string,
  operation: Operation,
  event: Seen,
): Added | NotAdded {
  const { amount, min, max, id } = operation
  const number = numberIn(items)
  if (number === undefined) return { refused: 'not-a-number', number: 0n }
  const value = latestValue(items)
  const isKnown =
    id !== '' && items.some((item) => item.kind === kinds.once && item.part === id && isAdded(item, value))
  if (isKnown) return { refused: 'unchanged', number }
  const next = number + amount
  if (!fits(next)) return { refused: 'overflow', number }
  if (next < min || next > max) return { refused: 'out-of-bounds', number }
  const kept = items.filter((item) => item === value || isAdded(item, value))
  const base = value?.stamp ?? 0
  const fresh = { name, ...event, value: nothing, base }
  const own = kept.find(({ kind, node }) => kind === kinds.sum && node === event.node)
  const sum = (own?.amount ?? 0n) + (id === '' ? amount : 0n)
  const all = kept.filter((item) => item !== own)
  // Nearly every counter.
  if (id === '' && !all.some(({ kind }) => kind === kinds.once)) {
    all.push({ ...fresh, kind: kinds.sum, part: '', amount: BigInt.asIntN(64, sum) })
    return { items: all.length === 1 ? all : all.sort(compareItems), number: next }
  }
  if (id !== '') all.push({ ...fresh, kind: kinds.once, part: id, amount })
  const folded = foldNamed(all, event, sum)
  if (own !== undefined || folded.sum !== 0n || id === '') {
    folded.items.push({ ...fresh, kind: kinds.sum, part: '', amount: BigInt.asIntN(64, folded.sum) })
  }
  return { items: folded.items.sort(compareItems), number: next }
}

/**
 * Adds the named additions of this node that are old to its sum. One that another node holds too stays, or goes without being added:
 * the node with the lower number counts it.
 */
function foldNamed(
  items: readonly Item[],
  { node, stamp }: Seen,
  before: bigint,
): { items: Item[]; sum: bigint } {
  const own = items
    .filter((item) => item.kind === kinds.once && item.node === node)
    .sort((a, b) => a.stamp - b.stamp)
  const gone = new Set<Item>()
  let sum = before
  for (let at = 0; at < own.length; at++) {
    const item = own[at] as Item
    if (own.length - at <= onceMax && stamp - item.stamp <= onceMs * perMilli) break
    const others = items.filter(
      (each) => each.kind === kinds.once && each.part === item.part && each !== item,
    )
    if (others.length === 0) sum += item.amount
    if (others.every((each) => each.node < node)) gone.add(item)
  }
  return { items: items.filter((item) => !gone.has(item)), sum }
}
