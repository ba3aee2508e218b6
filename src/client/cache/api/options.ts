// Validates the options of caches, with the checks from ../option-checks.ts.

import { RingspunError } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import { describe } from '../../arguments/keys.js'
import {
  abortSignal,
  callable,
  checkFlag,
  checkNames,
  checkOptions,
  integer,
  nonEmptyString,
  noOptions,
  numberIn,
  oneOf,
  type Shape,
  satisfying,
  unsupported,
} from '../../arguments/option-checks.js'
import { checkMemory } from '../../catalog/bucket-memory.js'
import type {
  CachedOptions,
  CacheGetOptions,
  CacheOptions,
  CacheSetOptions,
  KeepOptions,
  Lifetime,
} from './api.js'

/** The lowest `disk` budget. A smaller one would have the stores compact for every few entries. */
export const diskBytesMin = 1024 * 1024

const time = satisfying(
  'a number of milliseconds from 0, or Infinity',
  (value) => typeof value === 'number' && value >= 0,
)
const lifetimeShape: Shape<Lifetime> = { ttl: time, stale: time, grace: time }

export const cacheShape: Shape<CacheOptions<never>> = {
  ...lifetimeShape,
  memory: (_name, value) => checkMemory(value),
  disk: satisfying(
    `a number of bytes from ${diskBytesMin}, or 0 for no budget`,
    (bytes) => bytes === 0 || (Number.isSafeInteger(bytes) && (bytes as number) >= diskBytesMin),
  ),
  jitter: numberIn(0, 1),
  patience: time,
  timeout: integer(1, limits.timeoutMsMax),
  retryAfter: time,
  keep: oneOf('process', 'restart'),
  codec: oneOf('auto', 'bytes'),
  tier: satisfying(
    'an object with a get method',
    (tier) => typeof (tier as CacheOptions<never>['tier'])?.get === 'function',
  ),
  home: oneOf('all', 'none'),
  uncacheable: oneOf('throw', 'return'),
  values: oneOf('own', 'shared'),
}

export const setShape: Shape<CacheSetOptions> = { ...lifetimeShape, tags: (_name, tags) => checkTags(tags) }
export const keepShape: Shape<KeepOptions> = { ...setShape, store: checkFlag }
export const getShape: Shape<CacheGetOptions> = {
  ...setShape,
  signal: abortSignal,
  mode: oneOf('normal', 'load', 'bypass'),
  explain: callable('a function that receives the explanation'),
}

const cachedShape: Shape<CachedOptions<never>> = {
  ...getShape,
  explain: unsupported,
  name: nonEmptyString('a string that identifies the function within the cache'),
  key: callable('a function that computes a key from the arguments'),
}

/** Like `checkOptions`, but reads options by name, as a loop over the shape would make a hit 40% slower. */
export function checkGetOptions(options: CacheGetOptions): void {
  if (options === noOptions) return
  checkNames(options, getShape, 'getOrSet')
  const { ttl, stale, grace, tags, signal, mode, explain } = options
  if (ttl !== undefined) getShape.ttl('ttl', ttl)
  if (stale !== undefined) getShape.stale('stale', stale)
  if (grace !== undefined) getShape.grace('grace', grace)
  if (tags !== undefined) getShape.tags('tags', tags)
  if (signal !== undefined) getShape.signal('signal', signal)
  if (mode !== undefined) getShape.mode('mode', mode)
  if (explain !== undefined) getShape.explain('explain', explain)
}

export function checkTags(tags: unknown): readonly string[] {
  if (tags === undefined) return []
  const isList = Array.isArray(tags) && tags.every((tag) => typeof tag === 'string')
  if (isList && tags.length <= limits.tagsMax) return tags
  const wrong = Array.isArray(tags) ? tags.find((tag) => typeof tag !== 'string') : tags
  const got = isList ? `${tags.length}` : Array.isArray(tags) ? `one with ${describe(wrong)}` : describe(tags)
  const reason = `tags must be an array of at most ${limits.tagsMax} strings, got ${got}`
  throw new RingspunError('option-invalid', reason, { option: 'tags' })
}

export function checkCachedOptions(options: unknown): void {
  if (typeof options !== 'object' || options === null) {
    const reason = `cached needs a name for the function, as in cached(run, { name: 'findUser' }); got ${describe(options)}`
    throw new RingspunError('option-invalid', reason, { option: 'name' })
  }
  checkOptions(options, cachedShape, 'cached')
  cachedShape.name('name', (options as Partial<CachedOptions<never>>).name)
}
