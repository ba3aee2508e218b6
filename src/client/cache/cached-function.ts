// Memoizes a function in a cache, with one entry per argument list.

import { RingspunError } from '../../base/errors.js'
import { describe } from '../arguments/keys.js'
import { pace } from '../requests/pace.js'
import type { Cache, CachedFunction, CachedOptions } from './api.js'
import { keyOfArguments } from './argument-key.js'
import { checkCachedOptions } from './options.js'

export function cachedFunction<T, A extends readonly unknown[], R extends T>(
  cache: Pick<Cache<T>, 'name' | 'getOrSet' | 'delete'>,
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
  const { name, key = (...args: A) => keyOfArguments(args, cache.name, name), ...others } = options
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
