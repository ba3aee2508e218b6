// An operation on a key, as a client sends it to the node that decides: what to change, not the new value. So the client reads
// nothing, and operations of many clients add up. The node answers with a result, or refuses the operation.
//
//   u8 action, u8 flags, by flags: i64 amount, i64 min, i64 max, varint length, id; varint longest value;
//   varint parts { varint length, bytes }

import { Malformed, Reader, Writer } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { integerMax, integerMin } from './numbers.js'
import { readInteger, writeInteger } from './typed-value.js'

/** Stored nowhere: both ends are of one build. */
const actions = [
  // A counter: adds `amount`.
  'add',
  // A map. parts: name, codec and value, and so on; or names.
  'put-fields',
  'put-new-field',
  'delete-fields',
  // parts: the name. The second: and the decimal fraction to add.
  'add-to-field',
  'add-decimal-to-field',
  // parts: the name, and members.
  'add-members-to-field',
  'delete-members-of-field',
  // A set. parts: members.
  'add-members',
  'delete-members',
  // Removes `amount` members that chance chooses.
  'take-members',
  // Text or bytes. parts: what comes behind the value; a decimal fraction; bytes that replace those from `amount` on.
  'append',
  'add-decimal',
  'replace-range',
  // Replaces whatever the key holds. parts: the items of the new value (replacement.ts).
  'replace-with-counter',
  'replace-with-map',
  'replace-with-set',
  // Several operations, applied in order (sequence.ts).
  'sequence',
] as const

export type Action = (typeof actions)[number]

/** What these make is a plain value. All others make a counter, a map or a set. */
export const textActions: readonly Action[] = ['append', 'add-decimal', 'replace-range']

export interface Operation {
  readonly action: Action
  readonly amount: bigint
  /** The number must stay within these. */
  readonly min: bigint
  readonly max: bigint
  /** Names an addition, one character a byte: a second one with the same name is not counted. '' for none. */
  readonly id: string
  /** The operation must not make a value longer than this. One that is longer already may stay so. */
  readonly valueBytesMax: number
  readonly parts: readonly Uint8Array[]
}

export function operation(
  action: Action,
  parts: readonly Uint8Array[],
  more: Partial<Operation> = {},
): Operation {
  const valueBytesMax = limits.valueBytesMaxCeiling
  return { action, amount: 0n, min: integerMin, max: integerMax, id: '', valueBytesMax, parts, ...more }
}

const amountFlag = 1
const boundsFlag = 2
const idFlag = 4
const scratchBytes = 1024
const scratch = new Writer(scratchBytes)

export function encodeOperation(operation: Operation): Uint8Array {
  const { action, amount, min, max, id, valueBytesMax, parts } = operation
  const isBounded = min !== integerMin || max !== integerMax
  scratch.reset()
  scratch.u8(actions.indexOf(action))
  scratch.u8((amount === 0n ? 0 : amountFlag) | (isBounded ? boundsFlag : 0) | (id === '' ? 0 : idFlag))
  if (amount !== 0n) writeInteger(scratch, amount)
  if (isBounded) {
    writeInteger(scratch, min)
    writeInteger(scratch, max)
  }
  if (id !== '') {
    scratch.varint(id.length)
    scratch.latin1(id)
  }
  scratch.varint(valueBytesMax)
  return written(parts)
}

/** The bytes in `scratch`, with these parts behind them. */
function written(parts: readonly Uint8Array[]): Uint8Array {
  scratch.varint(parts.length)
  for (const part of parts) {
    scratch.varint(part.length)
    scratch.raw(part)
  }
  const bytes = scratch.copy()
  if (scratch.bytes.length > 1024 * scratchBytes) scratch.shrink(scratchBytes)
  return bytes
}

/** Parts are views of `bytes`. */
export function decodeOperation(bytes: Uint8Array): Operation {
  const reader = new Reader(bytes)
  const action = actions[reader.u8()]
  if (action === undefined) throw new Malformed('unknown operation')
  const flags = reader.u8()
  const amount = (flags & amountFlag) === 0 ? 0n : readInteger(reader)
  const isBounded = (flags & boundsFlag) !== 0
  const min = isBounded ? readInteger(reader) : integerMin
  const max = isBounded ? readInteger(reader) : integerMax
  const id = (flags & idFlag) === 0 ? '' : reader.latin1(reader.varint())
  const valueBytesMax = reader.varint()
  return { action, amount, min, max, id, valueBytesMax, parts: partsOf(reader) }
}

function partsOf(reader: Reader): Uint8Array[] {
  const count = reader.varint()
  if (count > reader.rest) throw new Malformed('cut off')
  return Array.from({ length: count }, () => reader.raw(reader.varint()))
}

/** A number of things that have changed, or the new number or length; and what was taken, or the new text. */
export interface Result {
  readonly count: bigint
  readonly parts: readonly Uint8Array[]
}

export function encodeResult({ count, parts }: Result): Uint8Array {
  scratch.reset()
  writeInteger(scratch, count)
  return written(parts)
}

/** Parts are views of `bytes`. */
export function decodeResult(bytes: Uint8Array): Result {
  const reader = new Reader(bytes)
  return { count: readInteger(reader), parts: partsOf(reader) }
}

/** Why an operation was refused. None of them had an effect. */
export type Refusal =
  /** The key or the field holds another type. */
  | 'wrong-type'
  | 'not-a-number'
  | 'not-a-decimal'
  /** The number would not fit 64 bits. */
  | 'overflow'
  /** The value would grow beyond `valueBytesMax`. */
  | 'too-long'
  /** The number would not stay within `min` and `max`. */
  | 'out-of-bounds'
  /** There was nothing to change. */
  | 'unchanged'
