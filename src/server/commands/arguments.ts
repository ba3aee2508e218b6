// Parses keys, numbers, options and expiry times from a command's arguments, with Redis's error messages.
//
// Invariant: a string that Redis rejects as a number is rejected here too.

import { patternBytesMax } from '../../base/glob.js'
import type { Millis } from '../../base/units.js'
import type { PutOptions, ReadOptions, WriteOptions } from '../../client/api/api.js'
import { expiresMax, expiresMin } from '../../client/bucket/change.js'
import { wall } from '../../runtime/threads/clock.js'
import type { Arguments, Command, Session } from './command.js'
import { CommandError, invalidExpiry, notAnInteger, syntaxError } from './errors.js'

const integerForm = /^(?:0|-?[1-9][0-9]{0,18})$/

/**
 * Returns the bytes as a string if they are a signed 64-bit integer, and '' otherwise. Like Redis, it allows
 * no spaces, plus sign or leading zeros.
 */
function integerText(bytes: Uint8Array | undefined): string {
  if (bytes === undefined || bytes.length > 20) return ''
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
  if (!integerForm.test(text)) return ''
  return text.length < 19 || BigInt.asIntN(64, BigInt(text)) === BigInt(text) ? text : ''
}

export function isInteger(bytes: Uint8Array): boolean {
  return integerText(bytes) !== ''
}

/** Parses a signed 64-bit integer. The result is exact up to 2^53. */
export function integer(bytes: Buffer | undefined, message = notAnInteger): number {
  const text = integerText(bytes)
  if (text === '') throw new CommandError(message)
  return Number(text)
}

/** Parses a signed 64-bit integer without loss of precision. */
export function largeInteger(bytes: Buffer | undefined): bigint {
  const text = integerText(bytes)
  if (text === '') throw new CommandError(notAnInteger)
  return BigInt(text)
}

export const bytesOf = (binary: string): Buffer => Buffer.from(binary, 'latin1')

/** Returns an option or subcommand in upper case, or '' if the argument is too long to be one. */
export function word(bytes: Buffer | undefined): string {
  if (bytes === undefined || bytes.length > 32) return ''
  return bytes.toString('latin1').toUpperCase()
}

export type ExpiryUnit = 'EX' | 'PX' | 'EXAT' | 'PXAT'

export function isExpiryUnit(option: string): option is ExpiryUnit {
  return option === 'EX' || option === 'PX' || option === 'EXAT' || option === 'PXAT'
}

/** Returns the time by which a command judges expiry, and at which a relative expiry starts. */
export function timeOf({ frozenAt }: Session): Millis {
  return frozenAt ?? wall()
}

/**
 * Returns the expiry time for an option such as `EX 10`. Throws if the amount is not positive, or the time is
 * after the year 9999.
 */
export function instant(unit: ExpiryUnit, amount: Buffer | undefined, command: string, now: Millis): Millis {
  if (integer(amount) <= 0) throw new CommandError(invalidExpiry(command))
  return Math.max(instantOf(unit, amount, command, now), expiresMin)
}

/**
 * The lowest number of seconds whose milliseconds fit a signed 64-bit integer. It is a BigInt because no
 * double represents it exactly.
 */
const secondsMin = -9_223_372_036_854_775n

/** Like `instant`, but also accepts zero and negative amounts, which give times in the past. */
export function instantOf(
  unit: ExpiryUnit,
  amount: Buffer | undefined,
  command: string,
  now: Millis,
): Millis {
  const value = integer(amount)
  const isSeconds = unit === 'EX' || unit === 'EXAT'
  // Redis rejects amounts that overflow when converted to milliseconds.
  if (isSeconds && value < -1e15 && BigInt((amount as Buffer).toString('latin1')) < secondsMin) {
    throw new CommandError(invalidExpiry(command))
  }
  const millis = isSeconds ? value * 1000 : value
  const at = unit === 'EX' || unit === 'PX' ? now + millis : millis
  if (at > expiresMax) throw new CommandError(invalidExpiry(command))
  return at
}

export type Mutable<T> = { -readonly [Name in keyof T]: T[Name] }

/** Parses name-value pairs from index `start` on. A repeated name is an error. */
export function namedOptions(args: Arguments, start: number): ReadonlyMap<string, Buffer> {
  const named = new Map<string, Buffer>()
  for (let i = start; i < args.length; i += 2) {
    const [name, value] = [word(args[i]), args[i + 1]]
    if (value === undefined || named.has(name)) throw new CommandError(syntaxError)
    named.set(name, value)
  }
  return named
}

/**
 * Parses the options `CONTEXT c`, `CONDITION c`, `W n`, `DW n` and `PW n` from index `start` on. The
 * condition must be one of `conditions`.
 */
export function writeOptions<C extends NonNullable<PutOptions['condition']>>(
  args: Arguments,
  start: number,
  conditions: readonly C[],
): WriteOptions & { readonly condition?: C } {
  const options: Mutable<WriteOptions & { condition?: C }> = {}
  for (const [name, value] of namedOptions(args, start)) {
    if (name === 'CONTEXT') options.context = value.toString('latin1')
    else if (name === 'CONDITION') {
      const condition = conditions.find((each) => each === word(value).toLowerCase())
      if (condition === undefined) throw new CommandError(syntaxError)
      options.condition = condition
    } else if (name === 'W' || name === 'DW' || name === 'PW') {
      options[name.toLowerCase() as 'w' | 'dw' | 'pw'] = integer(value)
    } else throw new CommandError(syntaxError)
  }
  return options
}

/** Parses the options `R n` and `PR n` from index `start` on. */
export function readOptions(args: Arguments, start: number): ReadOptions {
  const options: Mutable<ReadOptions> = {}
  for (const [name, value] of namedOptions(args, start)) {
    if (name === 'R') options.r = integer(value)
    else if (name === 'PR') options.pr = integer(value)
    else throw new CommandError(syntaxError)
  }
  return options
}

/** Returns the indexes of a call's first and last key, and the step. The range is empty if it has no keys. */
export function keyRange({ keys, keyCountAt }: Command, args: Arguments): readonly [number, number, number] {
  if (keys !== undefined) return [keys[0], keys[1] < 0 ? args.length + keys[1] : keys[1], keys[2]]
  if (keyCountAt === undefined) return [1, 0, 1]
  // The command has not validated its arguments yet.
  const count = Number.parseInt((args[keyCountAt] as Buffer).toString('latin1', 0, 20), 10) || 0
  return [keyCountAt + 1, Math.min(keyCountAt + count, args.length - 1), 1]
}

export function checkedPattern(pattern: Buffer): Buffer {
  if (pattern.length > patternBytesMax) {
    throw new CommandError(`ERR pattern is longer than ${patternBytesMax} bytes`)
  }
  return pattern
}

interface ScanRequest {
  readonly number: number
  readonly count: number
  readonly pattern: Buffer | undefined
  /** The TYPE filter, in lower case. */
  readonly type: string | undefined
}

/**
 * Parses the arguments of SCAN ('keys'), or of HSCAN or SSCAN ('parts'). The first page of those two contains
 * everything, so their `COUNT` has no effect.
 */
export function scanRequest(args: Arguments, over: 'keys' | 'parts'): ScanRequest {
  const cursorAt = over === 'keys' ? 1 : 2
  const text = (args[cursorAt] as Buffer).toString('latin1', 0, 24)
  if (!/^[0-9]{1,20}$/.test(text)) throw new CommandError('ERR invalid cursor')
  let pattern: Buffer | undefined
  let type: string | undefined
  let count = 0
  for (let i = cursorAt + 1; i < args.length; i += 2) {
    const [option, value] = [word(args[i]), args[i + 1]]
    if (value === undefined) throw new CommandError(syntaxError)
    if (option === 'COUNT') {
      count = integer(value)
      if (count < 1) throw new CommandError(syntaxError)
    } else if (option === 'MATCH') pattern = checkedPattern(value)
    else if (option === 'TYPE' && over === 'keys') type = word(value).toLowerCase()
    else throw new CommandError(syntaxError)
  }
  return { number: Number(text), count, pattern, type }
}
