// The tags that a memoized function (cached-function.ts) adds to its entries. Their names are printable,
// because a tier may store them as text. They do not count toward the limit on tags.
//
// Invariant: a call with `plainTag` uses no value or failure that lacks this tag. Version 0.4.0 stores the
// results for class instances under the keys of their plain data, without the tag.

import { inertSlot, tagSlot } from '../../../runtime/shared/invalidations.js'
import { cacheWall } from '../../../runtime/threads/clock.js'
import type { CacheGetOptions } from '../api/api.js'
import type { CacheEntry } from '../store/entry.js'
import { plainTag } from '../store/key-space.js'
import type { CacheTables } from '../thread/tables.js'
import type { ResultToken } from './result-token.js'

export const internalTag: unique symbol = Symbol('internal tag')
export const resultToken: unique symbol = Symbol('result token')

export interface InternalOptions extends CacheGetOptions {
  readonly [internalTag]?: string
  readonly [resultToken]?: ResultToken
}

/** No entry has this tag. Unless its slot has been raised, version 0.5.0 invalidates no data tag. */
const flagTag = '@ringspun:instances'

/**
 * Returns the tag of the token (instance-tokens.ts) for the data of this stored key. Only version 0.5.0
 * invalidates it, which is how its `delete` reaches the results for class instances.
 */
export function dataTag(key: string): string {
  return `@ringspun:data:${Buffer.from(key).toString('base64url')}`
}

export function slotOfTag(cache: string, name: string): number {
  return name === plainTag ? inertSlot : tagSlot(`${cache}\0${Buffer.from(name).toString('latin1')}`)
}

export function internalTagsOf({ [internalTag]: tag }: InternalOptions): string[] {
  return tag === undefined ? [] : [tag]
}

export function needsPlainTag(options: InternalOptions): boolean {
  return options[internalTag] === plainTag
}

export function isTokenLoad(options: InternalOptions): boolean {
  return options[internalTag] !== undefined && !needsPlainTag(options)
}

/** Returns the token that the call's result must carry, if its arguments include class instances. */
export function tokenOf(options: InternalOptions): ResultToken | undefined {
  return options[resultToken]
}

/** Returns the entry, unless it has another token than the call, or may be the result for other arguments. */
export function entryFor(options: InternalOptions, entry: CacheEntry | undefined): CacheEntry | undefined {
  if (entry !== undefined && tokenOf(options)?.isAmong(entry.slots) === false) return undefined
  return needsPlainTag(options) && entry?.hasSlot(inertSlot) === false ? undefined : entry
}

/** Must be called before a load takes its lease, so that a concurrent `delete` invalidates the data tag. */
export function announceDataTag(
  options: InternalOptions,
  { name, tables }: { readonly name: string; readonly tables: CacheTables },
): void {
  if (!isTokenLoad(options)) return
  const slot = slotOfTag(name, flagTag)
  if (!tables.invalidations.isVoid(slot, 0)) tables.invalidations.raise([slot], 'stale', cacheWall())
}
