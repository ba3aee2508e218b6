// The map CRDT. Each field is a last-write-wins value, a counter or a set. An operation replaces only those
// items of a field that it has seen. A deleted field therefore leaves nothing behind, and a concurrent write
// to it on another node survives.

import { add, latestValue, numberIn } from './counter.js'
import { addDecimals } from './decimals.js'
import { counted, type Draft, type DraftResult, memberItem, textOfPart, valueItem } from './draft.js'
import { codecs } from './numbers.js'
import type { Operation } from './operation.js'
import { type Item, kinds, type Seen } from './typed-value.js'

export function changeMap(draft: Draft, operation: Operation, event: Seen): DraftResult {
  const { action, parts } = operation
  const name = textOfPart(parts[0])
  switch (action) {
    case 'put-fields':
      return putFields(draft, parts, event)
    case 'put-new-field':
      return draft.has(name) ? counted(0) : putFields(draft, parts, event)
    case 'delete-fields':
      return counted(parts.filter((part) => draft.delete(textOfPart(part))).length)
    case 'add-to-field':
      return addToField(draft, name, operation, event)
    case 'add-decimal-to-field':
      return addDecimal(draft, name, textOfPart(parts[1]), event)
    case 'add-members-to-field':
      return changeMembers(draft, name, parts.slice(1), event, true)
    default:
      return changeMembers(draft, name, parts.slice(1), event, false)
  }
}

function putFields(draft: Draft, parts: readonly Uint8Array[], event: Seen): DraftResult {
  let added = 0
  for (let at = 0; at + 1 < parts.length; at += 2) {
    const name = textOfPart(parts[at])
    if (!draft.has(name)) added++
    draft.set(name, [valueItem(name, parts[at + 1] as Uint8Array, event)])
  }
  return { count: BigInt(added) }
}

/** Whether the field is a set. If a set and a value were written concurrently, the later one wins. */
export function isSetField(items: readonly Item[]): boolean {
  let latest: Item | undefined
  for (const item of items) if (latest === undefined || item.stamp > latest.stamp) latest = item
  return latest?.kind === kinds.member
}

function addToField(draft: Draft, name: string, operation: Operation, event: Seen): DraftResult {
  const items = draft.get(name) ?? []
  if (isSetField(items)) return { refused: 'wrong-type', count: 0n }
  const added = add(items, name, operation, event)
  if ('refused' in added) return { refused: added.refused, count: added.number }
  draft.set(name, added.items)
  return { count: added.number }
}

/**
 * Adds a decimal to a field. The result is a last-write-wins value rather than a counter, because
 * floating-point sums depend on the order of the additions.
 */
function addDecimal(draft: Draft, name: string, amount: string, event: Seen): DraftResult {
  const items = draft.get(name) ?? []
  if (isSetField(items)) return { refused: 'wrong-type', count: 0n }
  const sum = addDecimals(items.length === 0 ? '0' : textOfField(items), amount)
  if (sum === undefined) return { refused: 'not-a-decimal', count: 0n }
  const text = Buffer.from(sum)
  draft.set(name, [valueItem(name, Buffer.concat([Buffer.from([codecs.bytes]), text]), event)])
  return { count: 0n, parts: [text] }
}

function textOfField(items: readonly Item[]): string {
  const number = numberIn(items)
  if (number !== undefined) return number.toString()
  return textOfPart(latestValue(items)?.value.subarray(1))
}

function changeMembers(
  draft: Draft,
  name: string,
  parts: readonly Uint8Array[],
  event: Seen,
  isAddition: boolean,
): DraftResult {
  const items = draft.get(name) ?? []
  if (items.length > 0 && !isSetField(items)) return { refused: 'wrong-type', count: 0n }
  const members = new Set(parts.map(textOfPart))
  const present = new Set(items.filter(({ kind }) => kind === kinds.member).map(({ part }) => part))
  const changed = [...members].filter((member) => present.has(member) !== isAddition)
  const kept = items.filter(({ kind, part }) => kind === kinds.member && (isAddition || !members.has(part)))
  const all = isAddition ? [...kept, ...changed.map((member) => memberItem(name, member, event))] : kept
  if (all.length === 0) draft.delete(name)
  else draft.set(name, all)
  return counted(changed.length)
}

/** The value of a field: a number, an encoded value with its codec, or the members of a set. */
export type Field =
  | { readonly type: 'number'; readonly number: bigint }
  | { readonly type: 'value'; readonly codec: number; readonly bytes: Uint8Array }
  | { readonly type: 'set'; readonly members: readonly string[] }

export function fieldIn(items: readonly Item[]): Field {
  if (isSetField(items)) {
    const members = items.filter(({ kind }) => kind === kinds.member).map(({ part }) => part)
    return { type: 'set', members: [...new Set(members)] }
  }
  const value = latestValue(items)
  const isNumber = items.some(({ kind, base }) => kind !== kinds.value && base === (value?.stamp ?? 0))
  const number = isNumber ? numberIn(items) : undefined
  if (number !== undefined) return { type: 'number', number }
  const bytes = value?.value ?? new Uint8Array([codecs.bytes])
  return { type: 'value', codec: bytes[0] as number, bytes: bytes.subarray(1) }
}
