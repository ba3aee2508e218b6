// The tags that a memoized function (cached-function.ts) adds to its entries. Their names are printable,
// because a tier may store them as text. They do not count toward the limit on tags.
//
// Invariant: a call with `plainTag` uses no value or failure that lacks this tag. Version 0.4.0 stores the
// results for class instances under the keys of their plain data, without the tag.

import { inertSlot, tagSlot } from '../../runtime/shared/invalidations.js'
import { cacheWall } from '../../runtime/threads/clock.js'
import type { CacheGetOptions } from './api.js'
import type { CacheEntry } from './entry.js'
import { plainTag } from './key-space.js'
import type { LoadContext } from './outcome.js'
import type { TierLink } from './tier-link.js'

export const internalTag: unique symbol = Symbol('internal tag')

export interface InternalOptions extends CacheGetOptions {
  readonly [internalTag]?: string
}

/** No entry has this tag. Its slot is a flag, raised once the cache has loaded an entry with a data tag. */
const flagTag = '@ringspun:instances'

/** Returns the tag of the results for all class instances that have the data of this stored key. */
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

function hasDataTag(options: InternalOptions): boolean {
  return options[internalTag] !== undefined && !needsPlainTag(options)
}

/** Returns the entry, unless it may be the result for other arguments than those of this call. */
export function entryFor(options: InternalOptions, entry: CacheEntry | undefined): CacheEntry | undefined {
  return needsPlainTag(options) && entry?.hasSlot(inertSlot) === false ? undefined : entry
}

/** Returns this thread's tier, unless that tier would be unable to remove the result of this call. */
export function tierFor<T>(options: InternalOptions, context: LoadContext<T>): TierLink<T> | undefined {
  const tier = context.ownTier()
  return hasDataTag(options) && tier?.canInvalidate === false ? undefined : tier
}

/** Must be called before a load takes its lease, so that a concurrent `delete` invalidates the data tag. */
export function announceDataTag<T>(options: InternalOptions, context: LoadContext<T>): void {
  if (hasDataTag(options) && !hasLoadedDataTags(context))
    context.tables.invalidations.raise(context.slotsOf([flagTag]), 'stale', cacheWall())
}

/** If false, no thread has loaded an entry with a data tag into the memory of these nodes. */
export function hasLoadedDataTags<T>({ name, tables }: LoadContext<T>): boolean {
  return tables.invalidations.isVoid(slotOfTag(name, flagTag), 0)
}
