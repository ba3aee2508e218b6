// The `ringspun/next` entry point, which backs the caches of Next.js with buckets: `cacheHandlers` for 'use
// cache', and `cacheHandler` for rendered routes and fetched data.

import type { Millis } from '../base/units.js'
import type { Bucket } from '../client/api/api.js'
import { type AdapterBucket, warnOnce } from './adapter-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, lifetime } from './checked-bucket.js'
import { NextBuild, tagsInHeaders } from './next-build.js'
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
  /** A get waits for the latest entry that Next.js is generating. An earlier one may never finish. */
  const generating = new Map<string, Promise<void>>()

  const store = async (key: string, pending: Promise<NextCacheEntry>) => {
    const { value, ...entry } = await pending
    const stored = { ...entry, value: new Uint8Array(await new Response(value).arrayBuffer()) }
    // Next.js regenerates an entry that expires immediately on every request, so it is not stored.
    if (entry.expire > 0) await bucket.write([key], (opened) => replace(opened, key, stored, entry.expire))
    else await bucket.delete(key)
  }

  const read = async (key: string, softTags: string[]) => {
    await generating.get(key)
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
    async set(name, pending) {
      const key = entryKey(name)
      const done = store(key, pending).catch((error) => warnOnce('nextCacheHandler', error))
      generating.set(key, done)
      await done
      if (generating.get(key) === done) generating.delete(key)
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

/** How long the bucket keeps a built route, so that the routes of earlier builds do not accumulate. */
const builtMs: Millis = 86_400_000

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
  const builds = new Map<string | undefined, NextBuild>()
  return class {
    private readonly build: NextBuild
    private readonly createdAt = nextTime()
    /** When this request first asked for each entry. Entries it generates reflect no later revalidation. */
    private readonly requestedAt = new Map<string, Millis>()

    constructor({ fs, serverDistDir, flushToDisk }: Any = {}) {
      this.build = builds.get(serverDistDir) ?? new NextBuild({ fs, serverDistDir, flushToDisk })
      builds.set(serverDistDir, this.build)
    }

    async get(key: string, context: Any) {
      const storedKey = this.keyOf(key, context.kind === 'FETCH')
      if (!this.requestedAt.has(storedKey)) this.requestedAt.set(storedKey, nextTime())
      return (await this.read(storedKey, key, context).catch(warnAndMiss)) ?? null
    }

    private async read(storedKey: string, key: string, context: Any) {
      const { build } = this
      const stored = await bucket.get(storedKey).catch(warnAndMiss)
      // If the bucket has failed, the files alone serve a prerendered route.
      const entry = stored?.value ?? (await readPrerendered(build, key, context, stored && bucket))
      if (entry === undefined) return null
      const tags = [...(context.tags ?? []), ...(context.softTags ?? []), ...entry.tags]
      const begunAt = entry.begunAt ?? entry.lastModified
      const state = stored === undefined ? 'fresh' : await revalidated.stateOf(tags, begunAt)
      const found = { ...entry, value: withSegments(entry.value, (segments) => new Map(segments)) }
      if (state === 'stale') return asStale(found, key, context)
      const isExpired =
        state === 'expired' || (entry !== stored?.value && (await build.isRevalidated(tags, begunAt)))
      if (!isExpired) return found
      // Next.js 15 responds to a miss of such a route with 404, and never regenerates it.
      return build.hasFixedParams(key) ? { ...found, lastModified: -1 } : null
    }

    async set(key: string, value: Any, { tags, cacheControl, fetchCache }: Any) {
      const storedKey = this.keyOf(key, fetchCache === true)
      const begunAt = this.requestedAt.get(storedKey) ?? this.createdAt
      const entry = storable({ lastModified: nextTime(), begunAt, cacheControl, value }, tags)
      if (this.build.hasRoute(key)) this.build.saveRegenerated(key, entry)
      await bucket
        .write([storedKey], (opened) => replace(opened, storedKey, entry, cacheControl?.expire))
        .catch(warnAndMiss)
    }

    async revalidateTag(tags: string | string[], durations?: Durations) {
      const saved = [tags].flat().map((tag) => this.build.saveRevalidated(tag))
      await Promise.all([...saved, revalidated.revalidate([tags].flat(), durations)])
    }

    resetRequestCache() {}

    /** Routes are keyed by build, as they refer to that build's scripts. Fetched data outlives builds. */
    private keyOf(key: string, isFetched: boolean): string {
      return entryKey(isFetched || this.build.id === '' ? key : `${this.build.id}:${key}`)
    }
  }
}

function warnAndMiss(error: unknown): undefined {
  return warnOnce('nextIncrementalCacheHandler', error)
}

/** Collects an entry's tags, and converts its segments, because a bucket cannot store a Map. */
function storable({ value, ...entry }: Any, tags: readonly string[] = []): object {
  return {
    ...entry,
    tags: [...tags, ...(value?.tags ?? []), ...tagsInHeaders(value?.headers)],
    value: withSegments(value, (segments) => [...segments]),
  }
}

function withSegments(value: Any, convert: (segments: Iterable<[string, Uint8Array]>) => unknown): Any {
  return value?.segmentData ? { ...value, segmentData: convert(value.segmentData) } : value
}

/** The bucket caches a built version under a key of its own, so that it never overwrites a newer version. */
async function readPrerendered(
  build: NextBuild,
  key: string,
  context: Any,
  bucket: AdapterBucket<Any> | undefined,
): Promise<Any> {
  if (!build.hasRoute(key) || !build.isCurrent) return undefined
  if (build.isRegenerated(key)) return build.readRegenerated(key)
  const builtKey = boundedKey(`built:${build.id}:${key}`)
  const cached = await bucket?.get(builtKey).catch(warnAndMiss)
  if (cached?.value !== undefined) return cached.value
  const built = await build.readBuilt(key, context)
  if (built === undefined) return undefined
  const entry = storable(built)
  void bucket?.write([builtKey], (opened) => opened.put(builtKey, entry, { ttl: builtMs })).catch(warnAndMiss)
  return entry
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
