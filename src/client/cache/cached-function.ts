// Makes a function whose results a cache keeps, with one entry for each list of arguments.

import { createHash } from 'node:crypto'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { isPlainObject } from '../call-arguments.js'
import { describe } from '../keys.js'
import { pack } from '../values/pack.js'
import type { Cache, CachedFunction, CachedOptions } from './api.js'
import { checkCachedOptions } from './options.js'

/** Longer lists of arguments are hashed. */
const packedBytesMax = 256
const argumentsBytesMax = 16 * 1024 * 1024

export function cachedFunction<T, A extends readonly unknown[], R extends T>(
  cache: Pick<Cache<T>, 'getOrSet' | 'delete'>,
  run: (...args: A) => R | Promise<R>,
  options: CachedOptions<A>,
): CachedFunction<A, R> {
  checkCachedOptions(options)
  if (typeof run !== 'function') {
    throw new RingspunError('option-invalid', `cached takes a function, got ${describe(run)}`)
  }
  const { name, key = keyOfArguments, ...others } = options
  const keyOf = (args: A) => `${name}(${checkedKey(key(...args))})`
  const cached = async (...args: A) => (await cache.getOrSet(keyOf(args), () => run(...args), others)) as R
  return Object.assign(cached, { delete: async (...args: A) => cache.delete(keyOf(args)) })
}

/** Anything else, such as undefined or a promise, would be one text for all arguments. */
function checkedKey(key: string | number | bigint): string | number | bigint {
  if (typeof key === 'string' || typeof key === 'bigint' || Number.isFinite(key)) return key
  const reason = `the key function of a cached function must return a string or a number, got ${describe(key)}`
  throw new RingspunError('option-invalid', reason, { option: 'key' })
}

/** Different for all arguments that the codec tells apart, undefined and null included. */
function keyOfArguments(...args: readonly unknown[]): string {
  const packed = pack(
    args.map((each) => (each === undefined ? [] : [sorted(each, 0)])),
    argumentsBytesMax,
  )
  if (packed.length > packedBytesMax) return createHash('sha256').update(packed).digest('hex')
  return Buffer.from(packed).toString('base64url')
}

/** The same data with the properties of its objects in alphabetical order. */
function sorted(value: unknown, depth: number): unknown {
  // What is nested deeper is refused.
  if (depth > limits.nestingMax) return value
  if (Array.isArray(value)) return value.map((item) => sorted(item, depth + 1))
  if (!isPlainObject(value) || typeof value['toJSON'] === 'function') return value
  const names = Object.keys(value).sort()
  return Object.fromEntries(names.map((name) => [name, sorted(value[name], depth + 1)]))
}
