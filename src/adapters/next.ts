// What the package exports as `ringspun/next`: buckets behind the caches of Next.js: `cacheHandlers` for 'use cache', and `cacheHandler`
// for rendered routes and fetched data.

import type { Millis } from '../base/units.js'
import type { AdapterBucket } from './awaited-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, lifetime, warnOnce } from './checked-bucket.js'
import { nextTime, RevalidatedTags } from './revalidated-tags.js'

export type { BucketSource }

/** How long a revalidated tag may still be served, in seconds. */
export type Durations = { readonly expire?: number }

/** An entry of 'use cache'. `timestamp` is in milliseconds, the other times are in seconds. */
export interface NextCacheEntry {
  value: ReadableStream<Uint8Array>
  tags: string[]
  stale: number
  timestamp: number
  expire: number
  revalidate: number
}

/** The handler interface that Next.js calls for 'use cache'. */
export interface NextCacheHandler {
  get(key: string, softTags: string[]): Promise<NextCacheEntry | undefined>
  set(key: string, pending: Promise<NextCacheEntry>): Promise<void>
  refreshTags(): Promise<void>
  getExpiration(tags: string[]): Promise<number>
  updateTags(tags: string[], durations?: Durations): Promise<void>
  /** Called by Next.js 15 instead of `updateTags`. */
  expireTags(...tags: string[]): Promise<void>
}

type StoredEntry = Omit<NextCacheEntry, 'value'> & { readonly value: Uint8Array }

/**
 * Creates the handler for 'use cache'. Make it the default export of a file that `cacheHandlers` in
 * next.config lists as `default` or `remote`.
 */
export function nextCacheHandler(of: BucketSource): NextCacheHandler {
  const bucket = checkedBucket<StoredEntry>(of, 'nextCacheHandler')
  const tags = new RevalidatedTags(checkedBucket(of, 'nextCacheHandler'))
  /** Entries that Next.js is still making. A get waits for them. */
  const pendingSets = new Map<string, Promise<void>>()

  const store = async (key: string, pending: Promise<NextCacheEntry>) => {
    const { value, ...entry } = await pending
    const body = new Uint8Array(await new Response(value).arrayBuffer())
    // Next.js makes an entry that expires at once anew for each request.
    if (entry.expire > 0) await replace(bucket, key, { ...entry, value: body }, entry.expire)
    else await bucket.delete(key)
  }

  const read = async (key: string, softTags: string[]) => {
    await pendingSets.get(key)
    const { value: entry } = await bucket.get(key)
    if (entry === undefined) return undefined
    const state = await tags.stateOf([...entry.tags, ...softTags], entry.timestamp)
    if (state === 'expired') return undefined
    // A negative time has Next.js serve the entry once more while it makes a new one.
    const revalidate = state === 'stale' ? -1 : entry.revalidate
    return { ...entry, revalidate, value: new Blob([entry.value as Uint8Array<ArrayBuffer>]).stream() }
  }

  return {
    get: (name, softTags) =>
      read(entryKey(name), softTags).catch((error) => warnOnce('nextCacheHandler', error)),
    async set(name, pending) {
      const key = entryKey(name)
      const done = store(key, pending).catch((error) => warnOnce('nextCacheHandler', error))
      pendingSets.set(key, done)
      await done
      if (pendingSets.get(key) === done) pendingSets.delete(key)
    },
    refreshTags: async () => {},
    // Next.js then passes these tags to `get`.
    getExpiration: async () => Number.POSITIVE_INFINITY,
    updateTags: (names, durations) => tags.revalidate(names, durations),
    expireTags: (...names) => tags.revalidate(names),
  }
}

// biome-ignore lint/suspicious/noExplicitAny: Next.js does not export the types of these values.
type Any = any

/** The handler that Next.js instantiates for each request. */
export interface NextIncrementalCacheHandler {
  get(key: string, context: Any): Promise<Any>
  set(key: string, data: Any, context: Any): Promise<void>
  revalidateTag(tags: string | string[], durations?: Durations): Promise<void>
  resetRequestCache(): void
}

/**
 * Creates the handler class for rendered routes and fetched data. Make it the default export of the file that
 * `cacheHandler` in next.config points to.
 */
export function nextIncrementalCacheHandler(
  of: BucketSource,
): new (
  context?: Any,
) => NextIncrementalCacheHandler {
  const bucket = checkedBucket<Any>(of, 'nextIncrementalCacheHandler')
  const revalidated = new RevalidatedTags(checkedBucket(of, 'nextIncrementalCacheHandler'))
  const read = async (storedKey: string, key: string, context: Any) => {
    const { value: entry } = await bucket.get(storedKey)
    if (entry === undefined) return null
    const { tags = [], softTags = [] } = context
    const all = [...tags, ...softTags, ...entry.tags]
    const state = await revalidated.stateOf(all, entry.begunAt ?? entry.lastModified)
    if (state === 'expired') return null
    const { segmentData } = entry.value ?? {}
    const found = segmentData
      ? { ...entry, value: { ...entry.value, segmentData: new Map(segmentData) } }
      : entry
    return state === 'stale' ? asStale(found, key, context) : found
  }
  return class {
    private readonly build: string
    private readonly createdAt = nextTime()
    /** When this request asked for which entry: what it then makes has seen no later revalidation. */
    private readonly askedAt = new Map<string, Millis>()

    constructor({ fs, serverDistDir }: Any = {}) {
      this.build = serverDistDir === undefined ? '' : buildOf(fs, serverDistDir)
    }

    async get(key: string, context: Any) {
      const storedKey = this.keyOf(key, context.kind === 'FETCH')
      if (!this.askedAt.has(storedKey)) this.askedAt.set(storedKey, nextTime())
      try {
        return await read(storedKey, key, context)
      } catch (error) {
        warnOnce('nextIncrementalCacheHandler', error)
        return null
      }
    }

    async set(key: string, data: Any, { tags = [], cacheControl, fetchCache }: Any) {
      const storedKey = this.keyOf(key, fetchCache === true)
      const header = data?.headers?.['x-next-cache-tags']
      const entry = {
        lastModified: nextTime(),
        begunAt: this.askedAt.get(storedKey) ?? this.createdAt,
        cacheControl,
        tags: [...tags, ...(data?.tags ?? []), ...(typeof header === 'string' ? header.split(',') : [])],
        // A bucket takes no Map.
        value: data?.segmentData ? { ...data, segmentData: [...data.segmentData] } : data,
      }
      await replace(bucket, storedKey, entry, cacheControl?.expire).catch((error) =>
        warnOnce('nextIncrementalCacheHandler', error),
      )
    }

    async revalidateTag(tags: string | string[], durations?: Durations) {
      await revalidated.revalidate([tags].flat(), durations)
    }

    resetRequestCache() {}

    /** Routes belong to one build, because they name its scripts. Fetched data outlives it. */
    private keyOf(key: string, isFetched: boolean): string {
      return entryKey(isFetched || this.build === '' ? key : `${this.build}:${key}`)
    }
  }
}

function entryKey(key: string): string {
  return boundedKey(`entry:${key}`)
}

/** Stores an entry. One that cannot be kept takes the earlier one with it, which Next.js would serve for as long as `expire` allows. */
async function replace<T>(bucket: AdapterBucket<T>, key: string, entry: T, expire = 0): Promise<void> {
  try {
    await bucket.put(key, entry, lifetime(expire * 1000))
  } catch (error) {
    await bucket.delete(key)
    throw error
  }
}

/**
 * Next.js goes by ages: this entry has one at which it is served while a new one is made. Since Next.js 16.4, whose keys of routes begin
 * with `/route-cache/`, the lifetime comes with the entry. Before, a time of -1 said the same (in 16.3 it has visitors wait).
 */
function asStale(entry: Any, key: string, { kind, revalidate }: Any): Any {
  const agedBy = (seconds: number) => Math.min(entry.lastModified, nextTime() - seconds * 1000 - 1)
  if (kind === 'FETCH') return { ...entry, lastModified: agedBy(revalidate || entry.value.revalidate || 0) }
  if (!key.startsWith('/route-cache/')) return { ...entry, lastModified: -1 }
  return { ...entry, lastModified: agedBy(1), cacheControl: { ...entry.cacheControl, revalidate: 1 } }
}

const builds = new Map<string, string>()

/** The build that this server runs: the first that is seen, because the next one may be made while it runs. Without one in `next dev`. */
function buildOf(fs: Any, serverDistDir: string): string {
  const known = builds.get(serverDistDir)
  if (known !== undefined) return known
  let build = ''
  try {
    build = fs.readFileSync(`${serverDistDir}/../BUILD_ID`, 'utf8').trim()
  } catch {}
  builds.set(serverDistDir, build)
  return build
}
