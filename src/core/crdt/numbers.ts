// Numbers in stored bytes: decimal text as Redis writes it, or the MessagePack of a number. Whole numbers have 64 bits.

import { textOf } from '../../base/bytes.js'

/** How a client has encoded the bytes of a value (client/values/codec.ts). */
export const codecs = { bytes: 0, text: 1, messagePack: 2 } as const

export const integerMin = -(2n ** 63n)
export const integerMax = 2n ** 63n - 1n

const integerForm = /^(?:0|-?[1-9][0-9]{0,18})$/
const digitsMax = 20

/** Undefined for bytes that are no number, and for a number that does not fit 64 bits. */
export function integerOf(codec: number, bytes: Uint8Array): bigint | undefined {
  if (codec === codecs.messagePack) return packedInteger(bytes)
  if (bytes.length === 0 || bytes.length > digitsMax) return undefined
  const text = textOf(bytes, 0, bytes.length)
  if (!integerForm.test(text)) return undefined
  const value = BigInt(text)
  return fits(value) ? value : undefined
}

export function fits(value: bigint): boolean {
  return value >= integerMin && value <= integerMax
}

/** MessagePack has the highest byte first. */
function packedInteger(bytes: Uint8Array): bigint | undefined {
  const { length } = bytes
  const type = bytes[0]
  if (type === undefined) return undefined
  if (length === 1 && (type < 0x80 || type >= 0xe0)) return BigInt((type << 24) >> 24)
  const view = new DataView(bytes.buffer, bytes.byteOffset, length)
  const bits = widths[type]
  if (bits === undefined || length !== 1 + bits / 8) return undefined
  if (type === 0xcb) return ofFloat(view.getFloat64(1))
  if (type === 0xca) return ofFloat(view.getFloat32(1))
  let value = 0n
  for (let at = 1; at < length; at++) value = (value << 8n) | BigInt(bytes[at] as number)
  const signed = type >= 0xd0 ? BigInt.asIntN(bits, value) : value
  return fits(signed) ? signed : undefined
}

/** Bits behind the type byte of a number. */
const widths: Readonly<Record<number, number>> = {
  202: 32,
  203: 64,
  204: 8,
  205: 16,
  206: 32,
  207: 64,
  208: 8,
  209: 16,
  210: 32,
  211: 64,
}

function ofFloat(value: number): bigint | undefined {
  return Number.isSafeInteger(value) ? BigInt(value) : undefined
}

// Sums of decimal fractions as Redis computes them for INCRBYFLOAT: in binary numbers of 64 significant bits, written with at most
// 17 decimals. JavaScript's numbers have 53 bits, and would give other digits.

/** mantissa * 2^exponent, with |mantissa| < 2^64. */
interface Binary {
  readonly mantissa: bigint
  readonly exponent: number
}

const bitsMax = 64
const decimals = 17
/** Longer texts and greater exponents are refused: Redis has no room for them either. */
const textMax = 256
const exponentMax = 4932
const form = /^([+-]?)([0-9]*)(?:\.([0-9]*))?(?:[eE]([+-]?[0-9]{1,5}))?$/

/** Undefined for text that is no decimal fraction. */
function parse(text: string): Binary | undefined {
  const found = text.length > textMax ? null : form.exec(text)
  if (found === null) return undefined
  const [, sign, whole = '', fraction = '', power = '0'] = found
  const digits = whole + fraction
  if (digits === '') return undefined
  const scale = Number(power) - fraction.length
  if (Math.abs(Number(power)) > exponentMax) return undefined
  const value = BigInt(digits) * (sign === '-' ? -1n : 1n)
  return scale >= 0 ? rounded(value * 10n ** BigInt(scale), 0) : quotient(value, 10n ** BigInt(-scale))
}

function quotient(value: bigint, divisor: bigint): Binary {
  // Two more bits than are kept, and one that says whether anything is left.
  const shift = Math.max(0, bitsOf(divisor) - bitsOf(value) + bitsMax + 2)
  const scaled = value << BigInt(shift)
  const whole = scaled / divisor
  const isExact = whole * divisor === scaled
  const rest = isExact ? 0n : value < 0n ? -1n : 1n
  return rounded(whole * 2n + rest, -shift - 1)
}

function bitsOf(value: bigint): number {
  return (value < 0n ? -value : value).toString(2).length
}

/** To the nearest number of 64 bits; of two that are as near, to the even one. */
function rounded(value: bigint, exponent: number): Binary {
  const excess = bitsOf(value) - bitsMax
  if (excess <= 0) return { mantissa: value, exponent }
  return { mantissa: shiftedRight(value, excess), exponent: exponent + excess }
}

/** value / 2^bits, rounded to the nearest, or to the even one of two. */
function shiftedRight(value: bigint, bits: number): bigint {
  const size = value < 0n ? -value : value
  const unit = 1n << BigInt(bits)
  const down = size / unit
  const rest = (size % unit) * 2n
  const isUp = rest > unit || (rest === unit && down % 2n === 1n)
  const result = isUp ? down + 1n : down
  return value < 0n ? -result : result
}

function sum(a: Binary, b: Binary): Binary {
  const exponent = Math.min(a.exponent, b.exponent)
  const [left, right] = [a, b].map((each) => each.mantissa << BigInt(each.exponent - exponent))
  return rounded((left as bigint) + (right as bigint), exponent)
}

/** With at most 17 decimals, and no zeros behind the last. */
function format({ mantissa, exponent }: Binary): string {
  const scaled = mantissa * 10n ** BigInt(decimals)
  const units = exponent >= 0 ? scaled << BigInt(exponent) : shiftedRight(scaled, -exponent)
  const digits = (units < 0n ? -units : units).toString().padStart(decimals + 1, '0')
  const whole = digits.slice(0, -decimals)
  const fraction = digits.slice(-decimals).replace(/0+$/, '')
  const text = fraction === '' ? whole : `${whole}.${fraction}`
  return units < 0n ? `-${text}` : text
}

/** True for text that Redis takes as a decimal fraction. */
export function isDecimal(text: string): boolean {
  return parse(text) !== undefined
}

/** The sum of two texts; undefined when one of them is no decimal fraction. */
export function addDecimals(a: string, b: string): string | undefined {
  const [left, right] = [parse(a), parse(b)]
  return left && right && format(sum(left, right))
}
