// A draft holds the items of the names that an operation is changing. A name without items is absent.

import { latin1Slice } from '../../base/bytes.js'
import type { Refusal } from './operation.js'
import { type Item, kinds, type Seen } from './typed-value.js'

export type Draft = Map<string, readonly Item[]>

const nothing = new Uint8Array(0)

export function valueItem(name: string, value: Uint8Array, event: Seen): Item {
  return { name, kind: kinds.value, part: '', ...event, value, amount: 0n, base: 0 }
}

export function memberItem(name: string, part: string, event: Seen): Item {
  return { name, kind: kinds.member, part, ...event, value: nothing, amount: 0n, base: 0 }
}

/** The result of applying an operation to a draft, or the reason why nothing changed. */
export interface DraftResult {
  readonly refused?: Refusal
  readonly count: bigint
  readonly parts?: readonly Uint8Array[]
}

export function counted(count: number): DraftResult {
  return count === 0 ? { refused: 'unchanged', count: 0n } : { count: BigInt(count) }
}

/** Decodes a name or member of an operation as Latin-1, one character per byte. */
export function textOfPart(part: Uint8Array | undefined): string {
  if (part === undefined) return ''
  return latin1Slice(Buffer.from(part.buffer, part.byteOffset, part.length), 0, part.length)
}
