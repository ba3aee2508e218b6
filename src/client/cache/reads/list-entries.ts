// Lists the entries of a cache or namespace for the adapters, with a scan of the cache's bucket.
//
// Invariant: only entries that `get` would return are listed, and none of a nested namespace. A listing does
// not count as a read.

import { cacheWall } from '../../../runtime/threads/clock.js'
import { type CacheContext, isUsable, stateOf } from '../loading/context.js'
import { CacheEntry } from '../store/entry.js'

export async function* listEntries<T>(
  cache: { readonly context: CacheContext<T> },
  prefix: string,
): AsyncGenerator<[key: string, value: T]> {
  await cache.context.numbers()?.restored
  const { entries, keys } = cache.context
  for await (const { key, value } of entries.valuePath.bucket.scanEntries<'bytes'>({
    prefix: keys.storedKey(prefix),
  })) {
    const parsed = keys.parse(key)
    if (parsed === undefined || !('key' in parsed) || value === undefined) continue
    const { context } = cache
    const entry = new CacheEntry(value)
    if (isUsable(stateOf(context, entry, cacheWall())) && !context.entries.isFenced(key, entry))
      yield [Buffer.from(parsed.key).toString(), entry.value as T]
  }
}
