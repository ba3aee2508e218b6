// Passes a loader's error to calls in other threads, as a copy of its name, message and code.

import { isErrorCode, RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { type EncodedValue, encodings } from '../values/codec.js'

const charactersMax = 10_000

interface PlainError {
  readonly name: string
  readonly message: string
  readonly code?: string | number | undefined
}

export function encodeFailure(error: unknown): EncodedValue {
  return { encoding: encodings.text, bytes: Buffer.from(JSON.stringify(plainOf(error))) }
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
    }
  } catch {
    return { name: 'Error', message: 'the loader failed with an error that cannot be read' }
  }
}

export function decodeFailure(text: string): Error {
  const { name, message, code } = JSON.parse(text) as PlainError
  if (name === 'RingspunError' && typeof code === 'string' && isErrorCode(code))
    return new RingspunError(code, message)
  const error = new Error(message)
  // As in Node's own errors, `name` is not enumerable.
  Object.defineProperty(error, 'name', { value: name, configurable: true, writable: true })
  return code === undefined ? error : Object.assign(error, { code })
}

const keyExcerptMax = 60
const excerptOf = (key: string) => JSON.stringify(key.slice(0, keyExcerptMax))

export function loaderTimeout(key: string, timeout: Millis): RingspunError {
  const reason = `the loader of ${excerptOf(key)} took longer than ${timeout} ms`
  return new RingspunError('loader-timeout', reason, { timeout })
}

export function loaderEmpty(key: string): RingspunError {
  return new RingspunError('loader-empty', `the loader returned no value for ${excerptOf(key)}`)
}
