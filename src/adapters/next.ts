// The `ringspun/next` entry point, which backs the caches of Next.js with buckets: `cacheHandlers` for 'use
// cache', and `cacheHandler` for rendered routes and fetched data.

import type { Millis } from '../base/units.js'
import type { Bucket } from '../client/api/api.js'
import { warnOnce } from './adapter-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, lifetime } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'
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
  checkPeerVersion('next')
  const bucket = checkedBucket<StoredEntry>(of, 'nextCacheHandler')
  const tags = new RevalidatedTags(checkedBucket(of, 'nextCacheHandler'))

  // A get waits for this write, even while Next.js is still generating the entry.
  const store = (key: string, pending: Promise<NextCacheEntry>) =>
    bucket.write([key], async (opened) => {
      const { value, ...entry } = await pending
      const body = new Uint8Array(await new Response(value).arrayBuffer())
      // Next.js regenerates an entry that expires immediately on every request, so it is not stored.
      if (entry.expire > 0) await replace(opened, key, { ...entry, value: body }, entry.expire)
      else await opened.delete(key)
    })

  const read = async (key: string, softTags: string[]) => {
    const { value: entry } = await bucket.get(key)
    if (entry === undefined) return undefined
    const state = await tags.stateOf([...entry.tags, ...softTags], entry.timestamp)
    if (state === 'expired') return undefined
    // A negative value makes Next.js serve the stale entry while it regenerates it.
    const revalidate = state === 'stale' ? -1 : entry.revalidate
    return { ...entry, revalidate, value: new Blob([entry.value as Uint8Array<ArrayBuffer>]).stream() }
  }

  return {
    get: (name, softTags) =>
      read(entryKey(name), softTags).catch((error) => warnOnce('nextCacheHandler', error)),
    set(name, pending) {
      // The entry may fail before the bucket is open.
      Promise.resolve(pending).catch(() => {})
      return store(entryKey(name), pending).catch((error) => warnOnce('nextCacheHandler', error))
    },
    refreshTags: async () => {},
    // Infinity makes Next.js pass these tags to `get` instead.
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
  checkPeerVersion('next')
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
    /** When this request first asked for each entry. Entries it generates reflect no later revalidation. */
    private readonly requestedAt = new Map<string, Millis>()

    constructor({ fs, serverDistDir }: Any = {}) {
      this.build = serverDistDir === undefined ? '' : buildOf(fs, serverDistDir)
    }

    async get(key: string, context: Any) {
      const storedKey = this.keyOf(key, context.kind === 'FETCH')
      if (!this.requestedAt.has(storedKey)) this.requestedAt.set(storedKey, nextTime())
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
        begunAt: this.requestedAt.get(storedKey) ?? this.createdAt,
        cacheControl,
        tags: [...tags, ...(data?.tags ?? []), ...(typeof header === 'string' ? header.split(',') : [])],
        // A bucket cannot store a Map.
        value: data?.segmentData ? { ...data, segmentData: [...data.segmentData] } : data,
      }
      await bucket
        .write([storedKey], (opened) => replace(opened, storedKey, entry, cacheControl?.expire))
        .catch((error) => warnOnce('nextIncrementalCacheHandler', error))
    }

    async revalidateTag(tags: string | string[], durations?: Durations) {
      await revalidated.revalidate([tags].flat(), durations)
    }

    resetRequestCache() {}

    /** Routes are keyed by build, as they refer to that build's scripts. Fetched data outlives builds. */
    private keyOf(key: string, isFetched: boolean): string {
      return entryKey(isFetched || this.build === '' ? key : `${this.build}:${key}`)
    }
  }
}

function entryKey(key: string): string {
  return boundedKey(`entry:${key}`)
}

/** Stores an entry. On failure, deletes the old one, which Next.js would otherwise serve until it expires. */
async function replace<T>(bucket: Bucket<T>, key: string, entry: T, expire = 0): Promise<void> {
  try {
    await bucket.put(key, entry, lifetime(expire * 1000))
  } catch (error) {
    await bucket.delete(key)
    throw error
  }
}

/**
 * Marks an entry as stale. Next.js judges staleness by age, so the entry is backdated to an age at which it
 * is served while being regenerated. Since Next.js 16.4, whose route keys start with `/route-cache/`, the
 * lifetime is part of the entry. Earlier versions use a time of -1 instead, although in 16.3 that makes
 * visitors wait.
 */
function asStale(entry: Any, key: string, { kind, revalidate }: Any): Any {
  const agedBy = (seconds: number) => Math.min(entry.lastModified, nextTime() - seconds * 1000 - 1)
  if (kind === 'FETCH') return { ...entry, lastModified: agedBy(revalidate || entry.value.revalidate || 0) }
  if (!key.startsWith('/route-cache/')) return { ...entry, lastModified: -1 }
  return { ...entry, lastModified: agedBy(1), cacheControl: { ...entry.cacheControl, revalidate: 1 } }
}

const builds = new Map<string, string>()

/**
 * Returns the ID of the build that this server runs, or '' in `next dev`. The first ID is cached, because the
 * next build may be created while the server runs.
 */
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
