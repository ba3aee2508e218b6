// Decimal addition as Redis computes it for INCRBYFLOAT: in binary floating point with a 64-bit significand,
// formatted with at most 17 decimal places. JavaScript numbers have only 53 bits and would produce different
// digits.

/** The number `mantissa * 2^exponent`, where |mantissa| < 2^64. */
interface ExtendedFloat {
  readonly mantissa: bigint
  readonly exponent: number
}

const bitsMax = 64
const decimals = 17
/** Longer strings and larger exponents are refused, as they also exceed what Redis can hold. */
const textMax = 256
const exponentMax = 4932
const form = /^([+-]?)([0-9]*)(?:\.([0-9]*))?(?:[eE]([+-]?[0-9]{1,5}))?$/

/** Returns undefined if the string is not a decimal number. */
function parse(text: string): ExtendedFloat | undefined {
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

function quotient(value: bigint, divisor: bigint): ExtendedFloat {
  // Compute two guard bits, plus a sticky bit that records whether there is a remainder.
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

/** Rounds to a 64-bit mantissa, with ties to even. */
function rounded(value: bigint, exponent: number): ExtendedFloat {
  const excess = bitsOf(value) - bitsMax
  if (excess <= 0) return { mantissa: value, exponent }
  return { mantissa: shiftedRight(value, excess), exponent: exponent + excess }
}

/** Returns `value / 2^bits`, rounded to the nearest integer with ties to even. */
function shiftedRight(value: bigint, bits: number): bigint {
  const size = value < 0n ? -value : value
  const unit = 1n << BigInt(bits)
  const down = size / unit
  const rest = (size % unit) * 2n
  const isUp = rest > unit || (rest === unit && down % 2n === 1n)
  const result = isUp ? down + 1n : down
  return value < 0n ? -result : result
}

function sum(a: ExtendedFloat, b: ExtendedFloat): ExtendedFloat {
  const exponent = Math.min(a.exponent, b.exponent)
  const [left, right] = [a, b].map((each) => each.mantissa << BigInt(each.exponent - exponent))
  return rounded((left as bigint) + (right as bigint), exponent)
}

/** Formats a number with at most 17 decimal places and no trailing zeros. */
function format({ mantissa, exponent }: ExtendedFloat): string {
  const scaled = mantissa * 10n ** BigInt(decimals)
  const units = exponent >= 0 ? scaled << BigInt(exponent) : shiftedRight(scaled, -exponent)
  const digits = (units < 0n ? -units : units).toString().padStart(decimals + 1, '0')
  const whole = digits.slice(0, -decimals)
  const fraction = digits.slice(-decimals).replace(/0+$/, '')
  const text = fraction === '' ? whole : `${whole}.${fraction}`
  return units < 0n ? `-${text}` : text
}

/** Whether Redis would accept the string as a decimal number. */
export function isDecimal(text: string): boolean {
  return parse(text) !== undefined
}

/** Adds two decimal strings. Returns undefined if either is not a decimal number. */
export function addDecimals(a: string, b: string): string | undefined {
  const [left, right] = [parse(a), parse(b)]
  return left && right && format(sum(left, right))
}
