// The counter CRDT, used for counters and for numeric map fields. Each node keeps the sum of its own
// additions in one item. Only that node changes the item, so sums never conflict, and the counter's value is
// their total.
//
// An addition with an idempotency ID gets its own item. If a client retries it through another node, both
// items carry the same ID and are counted once. The node that holds the item later folds it into its sum,
// after `onceMs` or once it has more than `onceMax` such items.
//
// A repeat returns the number that the addition returned, so a second `once` item stores that result. Its ID
// has a prefix that UTF-8 cannot contain, and its base is no value's timestamp, so no release counts it. Both
// items have the same event, and a merge keeps or drops them together. Release 0.9.0 drops the results when
// it adds, and a repeat without a result returns the current value.

import type { Millis } from '../../base/units.js'
import { fits, integerOf } from './numbers.js'
import type { Operation, Refusal } from './operation.js'
import { compareItems, type Item, kinds, type Seen, type Timestamp } from './typed-value.js'

export const onceMs: Millis = 600_000
export const onceMax = 64
/** Timestamp units per millisecond (core/versions/timestamp.ts). */
const perMilli = 2048
const nothing = new Uint8Array(0)
const resultPrefix = '\xff'
export const resultBase: Timestamp = Number.MAX_SAFE_INTEGER

/** Returns the field's most recently written value, if any. All `items` must have the same name. */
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

/** Returns the total of one name's items, or undefined if the field does not hold an integer. */
export function numberIn(items: readonly Item[]): bigint | undefined {
  const value = latestValue(items)
  let total = value === undefined ? 0n : integerOf(value.value[0] as number, value.value.subarray(1))
  if (total === undefined) return undefined
  let counted: string | undefined
  for (const item of items) {
    if (!isAdded(item, value)) continue
    if (item.kind === kinds.once) {
      // Items with the same ID are adjacent.
      if (item.part === counted) continue
      counted = item.part
    }
    total += item.amount
  }
  return BigInt.asIntN(64, total)
}

/** Whether the item's amount counts. Amounts added to a value that has since been replaced do not. */
function isAdded({ kind, base }: Item, value: Item | undefined): boolean {
  return (kind === kinds.sum || kind === kinds.once) && base === (value?.stamp ?? 0)
}

function isResult({ base }: Item): boolean {
  return base === resultBase
}

/** Returns the item that stores the result of an addition with an ID. */
function resultOf({ kind, node, part }: Item, items: readonly Item[]): Item | undefined {
  if (kind !== kinds.once) return undefined
  const resultPart = resultPrefix + part
  return items.find((item) => item.part === resultPart && item.node === node && isResult(item))
}

/** Returns the items without those in `gone`, and without their results. */
function without(items: readonly Item[], gone: readonly Item[]): Item[] {
  const all = new Set([...gone, ...gone.map((item) => resultOf(item, items))])
  return items.filter((item) => !all.has(item))
}

export interface Added {
  readonly items: readonly Item[]
  readonly number: bigint
}

export interface NotAdded {
  readonly refused: Refusal
  /** The current, unchanged value. For a repeat, the number that the addition returned. */
  readonly number: bigint
}

/** Adds the operation's amount to the number represented by `items`, which must all have the same name. */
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
  const known = id === '' ? undefined : latestAddition(items, id, value)
  if (known !== undefined) return { refused: 'unchanged', number: resultOf(known, items)?.amount ?? number }
  const next = number + amount
  if (!fits(next)) return { refused: 'overflow', number }
  if (next < min || next > max) return { refused: 'out-of-bounds', number }
  const replaced = items.filter((item) => item !== value && !isResult(item) && !isAdded(item, value))
  const kept = replaced.length === 0 ? items : without(items, replaced)
  const base = value?.stamp ?? 0
  const fresh = { name, ...event, value: nothing, base }
  const own = kept.find(({ kind, node }) => kind === kinds.sum && node === event.node)
  const sum = (own?.amount ?? 0n) + (id === '' ? amount : 0n)
  const all = kept.filter((item) => item !== own)
  // The fast path, which nearly every counter takes.
  if (id === '' && !all.some(({ kind }) => kind === kinds.once)) {
    all.push({ ...fresh, kind: kinds.sum, part: '', amount: BigInt.asIntN(64, sum) })
    return { items: all.length === 1 ? all : all.sort(compareItems), number: next }
  }
  if (id !== '') {
    all.push({ ...fresh, kind: kinds.once, part: id, amount })
    all.push({ ...fresh, kind: kinds.once, part: resultPrefix + id, amount: next, base: resultBase })
  }
  const folded = foldIdempotent(all, event, sum)
  if (own !== undefined || folded.sum !== 0n || id === '') {
    folded.items.push({ ...fresh, kind: kinds.sum, part: '', amount: BigInt.asIntN(64, folded.sum) })
  }
  return { items: folded.items.sort(compareItems), number: next }
}

/** If several nodes applied an addition, the latest is the one whose response ended the retries. */
function latestAddition(items: readonly Item[], id: string, value: Item | undefined): Item | undefined {
  const additions = items.filter(
    (item) => item.kind === kinds.once && item.part === id && isAdded(item, value),
  )
  return additions.sort((a, b) => a.stamp - b.stamp).at(-1)
}

/**
 * Folds this node's old idempotent additions into its sum. If another node holds the same addition, the node
 * with the lower ID counts it: that node keeps its item, and the other drops its item without adding it.
 */
function foldIdempotent(
  items: readonly Item[],
  { node, stamp }: Seen,
  before: bigint,
): { items: Item[]; sum: bigint } {
  const own = items
    .filter((item) => item.kind === kinds.once && item.node === node && !isResult(item))
    .sort((a, b) => a.stamp - b.stamp)
  const gone: Item[] = []
  let sum = before
  for (let at = 0; at < own.length; at++) {
    const item = own[at] as Item
    if (own.length - at <= onceMax && stamp - item.stamp <= onceMs * perMilli) break
    const others = items.filter(
      (each) => each.kind === kinds.once && each.part === item.part && each !== item,
    )
    if (others.length === 0) sum += item.amount
    if (others.every((each) => each.node < node)) gone.push(item)
  }
  return { items: without(items, gone), sum }
}
