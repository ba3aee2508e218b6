// Memoizes a function in a cache, with one entry per argument list. Arguments from which no key can be
// derived bypass the cache.

import { RingspunError } from '../../base/errors.js'
import { describe } from '../arguments/keys.js'
import { pace } from '../requests/pace.js'
import type { Cache, CachedFunction, CachedOptions } from './api.js'
import { keyOfArguments } from './argument-key.js'
import { checkCachedOptions } from './options.js'
import type { LoadContext } from './outcome.js'

export function cachedFunction<T, A extends readonly unknown[], R extends T>(
  cache: Pick<Cache<T>, 'getOrSet' | 'delete'> & { readonly context: LoadContext<T> },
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
  const { name, key, ...others } = options
  const keyOf = (args: A, namesAllClasses = false): string | undefined => {
    if (key !== undefined) return `${name}(${checkedKey(key(...args))})`
    try {
      return `${name}(${keyOfArguments(args, namesAllClasses)})`
    } catch (error) {
      return void warnOfBypass(cache.context, name, error)
    }
  }
  const find = async (args: A) => {
    const found = keyOf(args)
    const call = found === undefined ? { ...others, mode: 'bypass' as const } : others
    return (await cache.getOrSet(found ?? name, () => run(...args), call)) as R
  }
  const remove = async (args: A) => {
    // A process of version 0.3.0 may share the cache, and has other keys for some instances.
    const keys = new Set([keyOf(args), key === undefined ? keyOf(args, true) : undefined])
    const removals = [...keys].map((each) => each !== undefined && cache.delete(each))
    return (await Promise.all(removals)).includes(true)
  }
  return Object.assign((...args: A) => pace.follow(find(args)), {
    delete: (...args: A) => pace.follow(remove(args)),
  })
}

function warnOfBypass<T>({ name, tables }: LoadContext<T>, functionName: string, error: unknown): void {
  const subject = `the function ${functionName} of the cache ${name}`
  if (tables.warned.has(subject)) return
  tables.warned.add(subject)
  tables.warn(
    `${subject} runs uncached when no key can be derived from its arguments: ${error instanceof Error ? error.message : describe(error)}. Pass plain data, give the class a toJSON method, or give cached() an option such as { key: (user) => user.id }`,
  )
}

/** Refuses other results, such as undefined or a promise, which would give all arguments the same key. */
function checkedKey(key: string | number | bigint): string | number | bigint {
  if (typeof key === 'string' || typeof key === 'bigint' || Number.isFinite(key)) return key
  const reason = `the key function of a cached function must return a string or a number, got ${describe(key)}`
  throw new RingspunError('option-invalid', reason, { option: 'key' })
}
