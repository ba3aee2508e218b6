// Encodes values as MessagePack. Each part is read exactly once, and then checked and written, so that a
// getter, proxy or `toJSON` cannot store anything unchecked.
//
// Invariant: `unpack` returns whatever `pack` has accepted: an object's own enumerable properties, an array's
// items and holes, or the result of an object's `toJSON` method. A value that would not survive the round
// trip is refused, and so is an instance that would lose some of its state (classes.ts).

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { isBytes, viewOf, writeText } from '../../base/bytes.js'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { codeAt } from '../../base/strings.js'
import { checkNotTransferred } from '../arguments/call-arguments.js'
import { describe } from '../arguments/keys.js'
import { lostFieldsOf, lostStateOf } from './classes.js'

const scratchBytes = 16 * 1024
/** A larger scratch buffer is released once its value has been packed. */
const scratchBytesKept = 1024 * 1024
/** Shorter strings are written character by character, and longer ones by Node.js. */
const shortText = 32
/** A string below this length is written before its size in bytes is known. That size fits in two bytes. */
const mediumText = 4096
/** The largest property count that fits in MessagePack's two-byte form. */
export const namesMax = 0xffff

/**
 * MessagePack has no undefined. Many libraries write it as this extension with a payload of 0. Here, a
 * payload of 1 is a hole in an array.
 */
const undefinedMark = [0xd4, 0, 0] as const
const holeMark = [0xd4, 0, 1] as const

const toJsonRemedy =
  'give the class a toJSON method that returns what should be stored, or pass { ...instance } to store only its public fields'
const subclassRemedy = 'pass a plain array or Date, and store the other state in a property beside it'

const tagOf = Object.prototype.toString

class Packer {
  private bytes: Buffer = Buffer.allocUnsafeSlow(scratchBytes)
  private view: DataView = new DataView(this.bytes.buffer)
  private at = 0
  private bytesMax = 0
  private isStrict = false
  /** The keys that lead to the part that failed. They are collected while the stack unwinds. */
  private readonly path: (string | number)[] = []
  /** The error with which the current value was refused. Any other error comes from the caller's code. */
  private refusal: RingspunError | undefined

  pack(value: unknown, bytesMax: number, isStrict: boolean): Buffer {
    this.at = 0
    this.bytesMax = bytesMax
    this.isStrict = isStrict
    this.refusal = undefined
    try {
      if (value === undefined) this.refuse('the value must not be undefined')
      this.write(value, 0)
      return viewOf(this.bytes, 0, this.at)
    } catch (error) {
      throw this.failureOf(error)
    } finally {
      if (this.bytes.length > scratchBytesKept) this.use(Buffer.allocUnsafeSlow(scratchBytes))
    }
  }

  /** Returns the error for the caller, which names the property that could not be encoded. */
  private failureOf(error: unknown): RingspunError {
    const property = pathText(this.path.splice(0))
    const [place, details] = property === '' ? ['', {}] : [` (at ${property})`, { property }]
    const { refusal } = this
    if (refusal !== undefined && error === refusal) {
      if (refusal.code === 'value-too-large') return refusal
      return withRemedy(new RingspunError('value-invalid', refusal.message + place, details), refusal.remedy)
    }
    const reason = `a getter, proxy or toJSON of the value threw an error: ${error instanceof Error ? error.message : describe(error)}`
    return new RingspunError('value-invalid', reason + place, details, error)
  }

  private refuse(reason: string): never {
    this.refusal = new RingspunError('value-invalid', reason)
    throw this.refusal
  }

  private refuseLoss(instance: object, lost: string | undefined, remedy: string): void {
    if (lost === undefined) return
    const reason = `the value must not be or contain ${describe(instance)} that would be stored without ${lost}`
    this.refusal = withRemedy(new RingspunError('value-invalid', reason), remedy)
    throw this.refusal
  }

  private use(bytes: Buffer): void {
    this.bytes = bytes
    this.view = new DataView(bytes.buffer)
  }

  /** Makes room for `count` bytes. Throws as soon as the value exceeds its limit. */
  private reserve(count: number): void {
    const wanted = this.at + count
    if (wanted <= this.bytes.length) return
    if (this.at > this.bytesMax) this.tooLarge(this.at)
    const grown = Buffer.allocUnsafeSlow(Math.max(this.bytes.length * 2, wanted))
    this.bytes.copy(grown, 0, 0, this.at)
    this.use(grown)
  }

  private tooLarge(bytes: number): never {
    const limit = this.bytesMax
    const reason = `the value has ${bytes} bytes or more, the limit is ${limit}`
    this.refusal = new RingspunError('value-too-large', reason, { bytes, limit })
    throw this.refusal
  }

  private write(value: unknown, depth: number): void {
    // Enough for every number, and for the header of other types.
    this.reserve(9)
    switch (typeof value) {
      case 'string':
        return this.text(value)
      case 'number':
        return this.number(value)
      case 'boolean':
        this.bytes[this.at++] = value ? 0xc3 : 0xc2
        return
      case 'undefined':
        return this.mark(undefinedMark)
      case 'bigint':
        return this.bigint(value)
      case 'object':
        if (value !== null) return this.object(value, depth)
        this.bytes[this.at++] = 0xc0
        return
      default:
        this.refuse(`the value must not be or contain ${describe(value)}`)
    }
  }

  private mark([first, second, third]: readonly [number, number, number]): void {
    this.bytes[this.at++] = first
    this.bytes[this.at++] = second
    this.bytes[this.at++] = third
  }

  /** Writes a type byte, followed by a count of one, two or four bytes. */
  private head(type: number, count: number, width: 1 | 2 | 4): void {
    this.bytes[this.at++] = type
    for (let shift = (width - 1) * 8; shift >= 0; shift -= 8) this.bytes[this.at++] = count >>> shift
  }

  private number(value: number): void {
    const { bytes } = this
    if (value >>> 0 === value) {
      // `===` does not distinguish 0 and -0.
      if (value === 0 && Object.is(value, -0)) return this.float(value)
      if (value < 0x80) bytes[this.at++] = value
      else if (value < 0x100) this.head(0xcc, value, 1)
      else if (value < 0x10000) this.head(0xcd, value, 2)
      else this.head(0xce, value, 4)
    } else if ((value | 0) === value) {
      if (value >= -0x20) bytes[this.at++] = value
      else if (value >= -0x80) this.head(0xd0, value, 1)
      else if (value >= -0x8000) this.head(0xd1, value, 2)
      else this.head(0xd2, value, 4)
    } else this.float(value)
  }

  private float(value: number): void {
    this.bytes[this.at] = 0xcb
    this.view.setFloat64(this.at + 1, value)
    this.at += 9
  }

  /** Bigints always use the 64-bit integer types, and numbers never do, so `unpack` can tell them apart. */
  private bigint(value: bigint): void {
    const isSigned = BigInt.asIntN(64, value) === value
    if (!isSigned && BigInt.asUintN(64, value) !== value)
      this.refuse('the value must not be or contain a bigint of more than 64 bits')
    this.bytes[this.at] = isSigned ? 0xd3 : 0xcf
    this.view.setBigInt64(this.at + 1, value)
    this.at += 9
  }

  private text(text: string): void {
    const { length } = text
    if (length >= shortText) return length < mediumText ? this.mediumText(text) : this.anyText(text)
    this.reserve(1 + length)
    const { bytes } = this
    const start = this.at + 1
    for (let i = 0; i < length; i++) {
      const code = codeAt(text, i)
      if (code >= 0x80) return this.anyText(text)
      bytes[start + i] = code
    }
    bytes[this.at] = 0xa0 | length
    this.at = start + length
  }

  /** Takes one native call for ASCII, whereas `anyText` takes three. */
  private mediumText(text: string): void {
    const bytesMax = 3 * text.length
    this.reserve(3 + bytesMax)
    const start = this.at + (text.length < 0x100 ? 2 : 3)
    const length = writeText(this.bytes, text, start, bytesMax)
    if (length !== text.length) this.checkWellFormed(text)
    if (length > this.bytesMax) this.tooLarge(length)
    if (length < 0x100) this.head(0xd9, length, 1)
    else {
      if (text.length < 0x100) this.bytes.copyWithin(start + 1, start, start + length)
      this.head(0xda, length, 2)
    }
    this.at += length
  }

  /** UTF-8 cannot encode a lone surrogate, which would come back as U+FFFD. */
  private checkWellFormed(text: string): void {
    if (!text.isWellFormed()) this.refuse('the value must not contain a string with a lone surrogate')
  }

  private anyText(text: string): void {
    this.checkWellFormed(text)
    const length = Buffer.byteLength(text)
    if (length > this.bytesMax) this.tooLarge(length)
    this.reserve(5 + length)
    if (length < 0x20) this.bytes[this.at++] = 0xa0 | length
    else if (length < 0x100) this.head(0xd9, length, 1)
    else if (length < 0x10000) this.head(0xda, length, 2)
    else this.head(0xdb, length, 4)
    this.at += writeText(this.bytes, text, this.at, length)
  }

  private object(value: object, depth: number): void {
    if (Array.isArray(value)) return this.array(value, depth)
    const isTagged = tagOf.call(value) !== '[object Object]'
    if (isTagged && hasOwnEncoding(value)) return this.bytesOrDate(value)
    const { toJSON } = value as { readonly toJSON?: unknown }
    const given = typeof toJSON === 'function' ? this.resolveToJson(value) : value
    if (given !== value) {
      if (given === undefined && depth === 0) this.refuse('toJSON of the value returned undefined')
      return this.write(given, depth)
    }
    // A built-in object, such as a Map, would lose its content.
    if (isTagged)
      this.refuse(`the value must not be or contain ${describe(value)}: it would come back changed`)
    this.nest(depth)
    const names = Object.keys(value)
    const count = names.length
    if (Object.getPrototypeOf(value) !== Object.prototype)
      this.refuseLoss(value, lostStateOf(value), toJsonRemedy)
    if (count < 0x10) this.bytes[this.at++] = 0x80 | count
    else if (count <= namesMax) this.head(0xde, count, 2)
    else {
      this.refuse(
        `an object in a value must have at most ${namesMax} properties, got ${count}: use an array, or a key for each`,
      )
    }
    for (const name of names) {
      if (name === '__proto__') this.refuse('the value must not have a property named __proto__')
      this.text(name)
      try {
        this.write((value as Readonly<Record<string, unknown>>)[name], depth + 1)
      } catch (error) {
        this.path.unshift(name)
        throw error
      }
    }
  }

  /** Returns the result of `toJSON`, repeating the call if that result has a `toJSON` too. */
  private resolveToJson(value: object): unknown {
    let given: unknown = value
    for (let asked = 0; asked < limits.nestingMax; asked++) {
      if (typeof given !== 'object' || given === null || Array.isArray(given) || hasOwnEncoding(given))
        return given
      const { toJSON } = given as { readonly toJSON?: unknown }
      if (typeof toJSON !== 'function' || (this.isStrict && tagOf.call(given) !== '[object Object]'))
        return given
      const next: unknown = toJSON.call(given)
      if (next === given) return given
      given = next
    }
    return this.refuse(`toJSON of the value returned another object with a toJSON ${limits.nestingMax} times`)
  }

  private array(items: readonly unknown[], depth: number): void {
    this.nest(depth)
    if (Object.getPrototypeOf(items) !== Array.prototype)
      this.refuseLoss(items, lostFieldsOf(items), subclassRemedy)
    const { length } = items
    // Each item takes at least one byte, and a sparse array may have four billion holes.
    if (length > this.bytesMax) this.tooLarge(length)
    if (length < 0x10) this.bytes[this.at++] = 0x90 | length
    else if (length < 0x10000) this.head(0xdc, length, 2)
    else this.head(0xdd, length, 4)
    let i = 0
    try {
      for (; i < length; i++) {
        const item = items[i]
        if (item !== undefined || i in items) this.write(item, depth + 1)
        else {
          this.reserve(3)
          this.mark(holeMark)
        }
      }
    } catch (error) {
      this.path.unshift(i)
      throw error
    }
  }

  private nest(depth: number): void {
    if (depth < limits.nestingMax) return
    this.refuse(
      `the value must have at most ${limits.nestingMax} levels of nesting, and must not contain itself`,
    )
  }

  private bytesOrDate(value: Uint8Array | Date): void {
    if (isBytes(value)) return this.binary(value)
    if (Object.getPrototypeOf(value) !== Date.prototype)
      this.refuseLoss(value, lostFieldsOf(value), subclassRemedy)
    const at = Date.prototype.getTime.call(value)
    if (Number.isNaN(at)) this.refuse('the value must not be or contain an invalid Date')
    this.date(at)
  }

  private binary(value: Uint8Array): void {
    checkNotTransferred(value)
    const { length } = value
    if (length > this.bytesMax) this.tooLarge(length)
    this.reserve(5 + length)
    if (length < 0x100) this.head(0xc4, length, 1)
    else if (length < 0x10000) this.head(0xc5, length, 2)
    else this.head(0xc6, length, 4)
    this.bytes.set(value, this.at)
    this.at += length
  }

  /** Writes a MessagePack timestamp, with nanoseconds and seconds, in the shortest form. */
  private date(at: number): void {
    this.reserve(15)
    const seconds = Math.floor(at / 1000)
    const nanoseconds = (at - seconds * 1000) * 1_000_000
    if (nanoseconds === 0 && seconds >= 0 && seconds < 2 ** 32) {
      this.bytes[this.at++] = 0xd6
      this.head(0xff, seconds, 4)
    } else if (seconds >= 0 && seconds < 2 ** 34) {
      this.bytes[this.at++] = 0xd7
      this.head(0xff, nanoseconds * 4 + Math.floor(seconds / 2 ** 32), 4)
      this.view.setUint32(this.at, seconds)
      this.at += 4
    } else {
      this.bytes[this.at++] = 0xc7
      this.bytes[this.at++] = 12
      this.head(0xff, nanoseconds, 4)
      this.view.setBigInt64(this.at, BigInt(seconds))
      this.at += 8
    }
  }
}

/** Bytes and dates keep their types, although they have a `toJSON` method. */
export function hasOwnEncoding(value: object): value is Uint8Array | Date {
  return isBytes(value) || types.isDate(value)
}

const pathCharactersMax = 120

/** Formats the keys that lead to a part of a value, as in `items[2].price`. */
export function pathText(path: readonly (string | number)[]): string {
  const steps = path.map((step) =>
    /^[a-z_$][\w$]*$/i.test(String(step)) ? `.${step}` : `[${JSON.stringify(step)}]`,
  )
  const text = steps.join('').replace(/^\./, '')
  return text.length > pathCharactersMax ? `${text.slice(0, pathCharactersMax)}...` : text
}

let idle: Packer | undefined

/** Encodes a value as MessagePack in a new buffer. Throws `value-invalid` or `value-too-large`. */
export function pack(value: unknown, bytesMax: number): Buffer {
  return Buffer.from(packTransient(value, bytesMax))
}

/** Like `pack`, but returns a view that is valid only until this thread encodes or decodes another value. */
export function packTransient(value: unknown, bytesMax: number, isStrict = false): Buffer {
  // A getter of the value may call `put`, which then needs a second packer.
  const packer = idle ?? new Packer()
  idle = undefined
  try {
    return packer.pack(value, bytesMax, isStrict)
  } finally {
    idle = packer
  }
}
