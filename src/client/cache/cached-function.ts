// Memoizes a function in a cache, with one entry per argument list. Arguments from which no key can be
// derived bypass the cache.
//
// Invariant: a lookup distinguishes the classes of the arguments, whereas `delete` removes the results for
// all arguments with equal data. Plain data keeps the key of earlier releases, so their deletes reach it.

import { RingspunError } from '../../base/errors.js'
import { describe } from '../arguments/keys.js'
import { pace } from '../requests/pace.js'
import type { Cache, CachedFunction, CachedOptions } from './api.js'
import { type ArgumentKey, keyOfArguments } from './argument-key.js'
import { dataTag, type InternalOptions, internalTag } from './internal-tags.js'
import { plainTag } from './key-space.js'
import { checkCachedOptions } from './options.js'
import type { LoadContext } from './outcome.js'

interface MemoizingCache<T> extends Pick<Cache<T>, 'delete'> {
  readonly context: LoadContext<T>
  getOrSet(key: string, load: () => T | Promise<T>, options: InternalOptions): Promise<T>
  invalidateDataTag(tag: string): Promise<void>
}

export function cachedFunction<T, A extends readonly unknown[], R extends T>(
  cache: MemoizingCache<T>,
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
  const plainOptions: InternalOptions = { ...others, [internalTag]: plainTag }
  const derive = (args: A, namesAllClasses = false): ArgumentKey | undefined => {
    try {
      return keyOfArguments(args, namesAllClasses)
    } catch (error) {
      return void warnOfBypass(cache.context, name, error)
    }
  }
  const keyOf = (data: string | number | bigint): string => `${name}(${data})`
  // A tier without `invalidate` may not store tags, so even plain data needs a key that 0.4.0 never writes.
  const entryKeyOf = ({ data, classes }: ArgumentKey): string =>
    classes === '' && !hasTaglessTier() ? keyOf(data) : `${keyOf(data)}#${classes}`
  const hasTaglessTier = (): boolean => cache.context.ownTier()?.canInvalidate === false
  const tagOf = ({ data }: ArgumentKey): string => dataTag(cache.context.keys.prefix + keyOf(data))
  const optionsOf = (derived: ArgumentKey): InternalOptions => {
    if (derived.classes !== '') return { ...others, [internalTag]: tagOf(derived) }
    return hasTaglessTier() ? others : plainOptions
  }
  const lookUp = (args: A): Promise<T> => {
    const load = () => run(...args)
    if (key !== undefined) return cache.getOrSet(keyOf(checkedKey(key(...args))), load, others)
    const derived = derive(args)
    if (derived === undefined) return cache.getOrSet(name, load, { ...others, mode: 'bypass' })
    return cache.getOrSet(entryKeyOf(derived), load, optionsOf(derived))
  }
  const find = (...args: A): Promise<R> => {
    try {
      return lookUp(args) as Promise<R>
    } catch (error) {
      return pace.reject(error)
    }
  }
  const remove = async (args: A): Promise<boolean> => {
    if (key !== undefined) return cache.delete(keyOf(checkedKey(key(...args))))
    const derived = derive(args)
    if (derived === undefined) return false
    // Processes of versions 0.4.0 and 0.3.0 may share the cache.
    const earlier = [derived, derive(args, true) ?? derived].map(({ data }) => keyOf(data))
    const keys = new Set([entryKeyOf(derived), entryKeyOf({ ...derived, classes: '' }), ...earlier])
    const removals = [...keys].map((each) => cache.delete(each))
    return (await Promise.all([...removals, cache.invalidateDataTag(tagOf(derived))])).includes(true)
  }
  return Object.assign(find, {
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
