// The errors of loads, and their stored form. A stored failure is JSON, whose readers ignore unknown fields.

import { type ErrorDetails, isErrorCode, RingspunError, withRemedy } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { type EncodedValue, encodings } from '../../values/codec.js'
import { findOriginal } from './original-errors.js'

const charactersMax = 10_000
const standardNames: ReadonlySet<string> = new Set(['name', 'message', 'code', 'stack', '__proto__'])
/** Web frameworks read these properties, which http-errors and `Response` define on a prototype. */
const httpNames = ['status', 'statusCode', 'expose']

/** JSON has no bigints and no infinite numbers, so those are tagged strings. */
type Primitive = string | number | boolean | null | readonly ['bigint' | 'number', string]

interface PlainError {
  readonly name: string
  readonly message: string
  readonly code?: string | number | undefined
  /** The error's other primitive properties, or the details of a `RingspunError`. */
  readonly properties?: readonly (readonly [string, Primitive])[] | undefined
  /** The ID under which the loader's thread keeps the error. */
  readonly original?: string | undefined
}

export function encodeFailure(error: unknown, original?: string): EncodedValue {
  return { encoding: encodings.text, bytes: Buffer.from(JSON.stringify({ ...plainOf(error), original })) }
}

/** A loader can throw any value, including an object whose getters throw. */
function plainOf(error: unknown): PlainError {
  try {
    if (typeof error !== 'object' || error === null) return { name: 'Error', message: String(error) }
    const { name, message, code } = error as Partial<PlainError>
    const isCode = typeof code === 'string' || typeof code === 'number'
    return {
      name: String(name ?? 'Error').slice(0, charactersMax),
      message: String(message ?? '').slice(0, charactersMax),
      code: isCode ? code : undefined,
      properties: propertiesOf(error instanceof RingspunError ? error.details : error),
    }
  } catch {
    return { name: 'Error', message: 'the loader failed with an error that cannot be read' }
  }
}

/** Leaves out the properties that do not fit in `charactersMax`, such as the body of a response. */
function propertiesOf(error: object): PlainError['properties'] {
  const properties: [string, Primitive][] = []
  let room = charactersMax
  for (const name of new Set([...httpNames, ...Object.getOwnPropertyNames(error)])) {
    const value = standardNames.has(name) ? undefined : primitiveAt(error, name)
    const size = name.length + String(value).length
    if (value === undefined || size > room) continue
    room -= size
    properties.push([name, value])
  }
  return properties.length > 0 ? properties : undefined
}

function primitiveAt(error: object, name: string): Primitive | undefined {
  try {
    const value: unknown = Reflect.get(error, name)
    if (typeof value === 'bigint') return ['bigint', String(value)]
    if (typeof value === 'number') return Number.isFinite(value) ? value : ['number', String(value)]
    return value === null || typeof value === 'string' || typeof value === 'boolean' ? value : undefined
  } catch {
    return undefined
  }
}

function revive(value: Primitive): unknown {
  if (typeof value !== 'object' || value === null) return value
  return value[0] === 'bigint' ? BigInt(value[1]) : Number(value[1])
}

/** Returns the original error if this thread has it, and otherwise a copy. */
export function decodeFailure(text: string): unknown {
  const { name, message, code, properties = [], original = '' } = JSON.parse(text) as PlainError
  const kept = findOriginal(original)
  if (kept !== undefined) return kept.error
  const fields = Object.fromEntries(properties.map(([field, value]) => [field, revive(value)]))
  if (name === 'RingspunError' && typeof code === 'string' && isErrorCode(code))
    return withCacheRemedy(new RingspunError(code, message, fields as ErrorDetails))
  const error = new Error(message)
  // As in Node's own errors, `name` is not enumerable.
  Object.defineProperty(error, 'name', { value: name, configurable: true, writable: true })
  return Object.assign(error, fields, code === undefined ? {} : { code })
}

const keyExcerptMax = 60

function subjectOf(cache: string, key: string): string {
  return `${JSON.stringify(key.slice(0, keyExcerptMax))} in the cache ${cache}`
}

export function loaderTimeout(cache: string, key: string, timeout: Millis): RingspunError {
  const reason = `the loader of ${subjectOf(cache, key)} took longer than ${timeout} ms`
  return new RingspunError('loader-timeout', reason, { cache, key, timeout })
}

export function loaderEmpty(cache: string, key: string): RingspunError {
  const reason = `the loader returned no value for ${subjectOf(cache, key)}`
  return new RingspunError('loader-empty', reason, { cache, key })
}

/** Adds the cache and the key to an error of the encoder. */
export function withCacheKey(error: unknown, cache: string, key: string): unknown {
  if (!isUncacheable(error)) return error
  const reason = `cannot store ${subjectOf(cache, key)}: ${error.message}`
  return new RingspunError(error.code, reason, { ...error.details, cache, key }, error.cause)
}

/** Whether the error says that a value is too large or cannot be encoded. */
export function isUncacheable(error: unknown): error is RingspunError {
  return (
    error instanceof RingspunError && (error.code === 'value-too-large' || error.code === 'value-invalid')
  )
}

/** Names the option `uncacheable` in the remedy of an error that the option would prevent. */
export function withCacheRemedy(error: unknown): unknown {
  if (!isUncacheable(error)) return error
  return withRemedy(
    error,
    `${error.remedy}. To get such a result uncached, open the cache with \`uncacheable: 'return'\``,
  )
}
