// Memoizes a function in a cache, with one entry per argument list.

import { createHash } from 'node:crypto'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { isPlainObject } from '../arguments/call-arguments.js'
import { describe } from '../arguments/keys.js'
import { pace } from '../requests/pace.js'
import { pack } from '../values/pack.js'
import type { Cache, CachedFunction, CachedOptions } from './api.js'
import { checkCachedOptions } from './options.js'

/** Argument lists whose encoding is longer than this are hashed. */
const packedBytesMax = 256
const argumentsBytesMax = 16 * 1024 * 1024

export function cachedFunction<T, A extends readonly unknown[], R extends T>(
  cache: Pick<Cache<T>, 'getOrSet' | 'delete'>,
  run: (...args: A) => R | Promise<R>,
  options: CachedOptions<A>,
): CachedFunction<A, R> {
  checkCachedOptions(options)
  if (typeof run !== 'function') {
    throw new RingspunError(
      'option-invalid',
      `the first argument of cached must be a function, got ${describe(run)}`,
    )
  }
  const { name, key = keyOfArguments, ...others } = options
  const keyOf = (args: A) => `${name}(${checkedKey(key(...args))})`
  const find = async (args: A) => (await cache.getOrSet(keyOf(args), () => run(...args), others)) as R
  const remove = async (args: A) => cache.delete(keyOf(args))
  return Object.assign((...args: A) => pace.follow(find(args)), {
    delete: (...args: A) => pace.follow(remove(args)),
  })
}

/** Refuses other results, such as undefined or a promise, which would give all arguments the same key. */
function checkedKey(key: string | number | bigint): string | number | bigint {
  if (typeof key === 'string' || typeof key === 'bigint' || Number.isFinite(key)) return key
  const reason = `the key function of a cached function must return a string or a number, got ${describe(key)}`
  throw new RingspunError('option-invalid', reason, { option: 'key' })
}

/** Returns distinct keys for all arguments that the codec distinguishes, including undefined and null. */
function keyOfArguments(...args: readonly unknown[]): string {
  const packed = pack(
    args.map((each) => (each === undefined ? [] : [sorted(each, 0)])),
    argumentsBytesMax,
  )
  if (packed.length > packedBytesMax) return createHash('sha256').update(packed).digest('hex')
  return Buffer.from(packed).toString('base64url')
}

/** Returns a copy of the data in which the properties of every object are sorted by name. */
function sorted(value: unknown, depth: number): unknown {
  // `pack` refuses anything that is nested more deeply.
  if (depth > limits.nestingMax) return value
  if (Array.isArray(value)) return value.map((item) => sorted(item, depth + 1))
  if (!isPlainObject(value) || typeof value['toJSON'] === 'function') return value
  const names = Object.keys(value).sort()
  return Object.fromEntries(names.map((name) => [name, sorted(value[name], depth + 1)]))
}
