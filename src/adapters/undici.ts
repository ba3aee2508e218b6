// The `ringspun/undici` entry point, which makes a bucket the store of undici's HTTP cache.
//
// The key for a URL (an address) lists the headers by which its responses vary. Each variant, meaning a
// method and the values of those headers, has its own key, so that variants stored concurrently do not
// overwrite each other.
//
// Invariant: the keys of the variants start with an ID that is stored under the address. Deleting the address
// therefore invalidates them all, as RFC 9111 requires after a POST.

import { createHash, randomUUID } from 'node:crypto'
import { Writable } from 'node:stream'
import type { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import type { Bucket } from '../client/api/api.js'
import { warnOnce } from './adapter-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, expiryAfter } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'

export type { BucketSource }

/** HTTP headers by name. */
export type Headers = Record<string, string | string[]>

/** The request for which undici looks up a response. */
export interface UndiciCacheKey {
  readonly origin: string
  readonly method: string
  readonly path: string
  readonly headers?: Headers
}

/** A response without its body. Times are in milliseconds since 1970. */
export interface UndiciCacheValue {
  readonly statusCode: number
  readonly statusMessage: string
  readonly headers: Headers
  readonly vary?: Record<string, string | string[] | null>
  readonly etag?: string
  readonly cacheControlDirectives?: Record<string, unknown>
  readonly cachedAt: Millis
  readonly staleAt: Millis
  readonly deleteAt: Millis
}

/** The cache store interface that undici calls. */
export interface UndiciStore {
  // biome-ignore lint/suspicious/noExplicitAny: the types of undici 7 and 8 differ in details.
  get(key: UndiciCacheKey): any
  createWriteStream(key: UndiciCacheKey, value: UndiciCacheValue): Writable | undefined
  delete(key: UndiciCacheKey): Promise<void>
}

type Variant = UndiciCacheValue & { readonly method: string; readonly body: Uint8Array }
type Found = readonly (Variant | undefined)[]
type CachedResponse = object | undefined
type RequestHeaders = Readonly<Record<string, string | string[] | null>>

/** The value stored under a URL's key. */
interface Address {
  readonly id: string
  /**
   * The combinations of header names by which the responses vary, most recent first. Each is a
   * comma-separated string.
   */
  readonly varies: readonly string[]
  readonly expiresAt: Millis
}

/** The array is the format of an earlier version, which kept all variants of a URL in one value. */
type StoredAddress = Address | readonly Variant[] | undefined

/** The maximum number of header combinations per URL. Most URLs have one. */
const variesMax = 16

/** Options for `undiciStore`. */
export interface UndiciStoreOptions {
  /**
   * The size of the largest response body that is cached, in bytes. To raise it, also open the cluster with a
   * larger `valueBytesMax`.
   * @defaultValue 1000000
   */
  readonly bodyBytesMax?: number
}

/**
 * Creates an HTTP cache store: `interceptors.cache({ store: undiciStore(cluster.bucket('http')) })`.
 * Responses are read synchronously from memory when possible, and expire when undici can no longer use them.
 */
export function undiciStore(of: BucketSource, options: UndiciStoreOptions = {}): UndiciStore {
  checkPeerVersion('undici')
  const responses = checkedBucket(of, 'undiciStore')
  const bodyBytesMax = options?.bodyBytesMax ?? limits.httpBodyBytesMaxDefault
  /** The latest change in flight for each URL. It serves requests that would wait for a slow bucket. */
  const inFlight = new Map<string, { readonly variant: Variant | undefined }>()
  /** Stores the variant, or deletes all variants of the URL if none is given. */
  const write = async (key: string, variant?: Variant) => {
    const change = { variant }
    inFlight.set(key, change)
    const apply = (bucket: Bucket<unknown>): Promise<unknown> =>
      (variant ? store(bucket, key, variant) : bucket.delete(key)).catch(unlessClosed)
    await responses.write([key], apply).catch(warnAndContinue)
    if (inFlight.get(key) === change) inFlight.delete(key)
  }
  return {
    get(request) {
      const key = keyOf(request)
      const change = inFlight.get(key)
      if (change && (!change.variant || isFor(change.variant, request))) return newest([change.variant])
      try {
        const found = responses.read([key], (bucket) => find(bucket, key, request))
        return found instanceof Promise ? found.catch(warnAndContinue) : found
      } catch (error) {
        return warnAndContinue(error)
      }
    },
    createWriteStream(request, value) {
      const chunks: Buffer[] = []
      let bytes = 0
      return new Writable({
        write(chunk: Buffer, _encoding, done) {
          bytes += chunk.length
          if (bytes > bodyBytesMax) this.destroy()
          else chunks.push(chunk)
          done()
        },
        final(done) {
          const variant = { ...value, method: request.method, body: Buffer.concat(chunks) }
          void write(keyOf(request), variant)
          done()
        },
      })
    },
    delete: (request) => write(keyOf(request)),
  }
}

/** Looks up a response, synchronously if it is in memory. */
function find(
  bucket: Bucket<unknown>,
  key: string,
  request: UndiciCacheKey,
): CachedResponse | Promise<CachedResponse> {
  return whenKnown(bucket.getSync(key) ?? bucket.get(key), ({ value }) =>
    whenKnown(variantsOf(bucket as Bucket<Variant>, value as StoredAddress, request), newest),
  )
}

function variantsOf(
  bucket: Bucket<Variant>,
  address: StoredAddress,
  request: UndiciCacheKey,
): Found | Promise<Found> {
  if (address === undefined) return []
  if (!('id' in address)) return address.filter((variant) => isFor(variant, request))
  const reads = address.varies.map((varies) => {
    const key = variantKey(address, request.method, varies, request.headers)
    return whenKnown(bucket.getSync(key) ?? bucket.get(key), ({ value }) => value)
  })
  const isKnown = (read: Found[0] | Promise<Found[0]>): read is Found[0] => !(read instanceof Promise)
  return reads.every(isKnown) ? reads : Promise.all(reads)
}

async function store(bucket: Bucket<unknown>, key: string, variant: Variant): Promise<void> {
  const { method, vary = {} } = variant
  const varies = Object.keys(vary).sort().join()
  const address = await addressFor(bucket as Bucket<StoredAddress>, key, varies, variant)
  if (address === undefined) return
  const expiresAt = expiryAfter(timeLeft(variant))
  await bucket.put(variantKey(address, method, varies, vary), variant, { expiresAt })
}

/**
 * Returns the URL's record, updated so that it lists these header names and outlives the variant. Returns
 * undefined if the variant has already expired.
 */
async function addressFor(
  bucket: Bucket<StoredAddress>,
  key: string,
  varies: string,
  variant: Variant,
): Promise<Address | undefined> {
  const lifetimeMs = timeLeft(variant)
  if (lifetimeMs <= 0) return undefined
  const until = expiryAfter(lifetimeMs)
  // Expire later than necessary, so that few responses have to update the record.
  const expiresAt = expiryAfter(2 * lifetimeMs)
  const change = (stored: StoredAddress) => {
    const known = stored !== undefined && 'id' in stored ? stored : undefined
    const others = known?.varies ?? []
    if (known !== undefined && others.includes(varies) && known.expiresAt >= until) return undefined
    return {
      id: known?.id ?? randomUUID(),
      varies: [varies, ...others.filter((other) => other !== varies)].slice(0, variesMax),
      expiresAt: Math.max(expiresAt, known?.expiresAt ?? 0),
    }
  }
  const { value } = await bucket.update(key, change, { expiresAt })
  return value as Address
}

/** It is normal for the cluster to close right after the last responses, so that needs no warning. */
function unlessClosed(error: Partial<RingspunError>): void {
  if (error.code !== 'closed') throw error
}

function warnAndContinue(error: unknown): undefined {
  return warnOnce('undiciStore', error)
}

/** Calls `use` with the value, synchronously unless it is a promise. */
function whenKnown<V, R>(value: V | Promise<V>, use: (value: V) => R | Promise<R>): R | Promise<R> {
  return value instanceof Promise ? value.then(use) : use(value)
}

function keyOf({ origin, path }: UndiciCacheKey): string {
  return boundedKey(origin + path)
}

/** The key is hashed, because headers may be long or secret. */
function variantKey({ id }: Address, method: string, varies: string, headers: RequestHeaders = {}): string {
  const values = varies.split(',').map((name) => headers[name] ?? null)
  return `${id}:${createHash('sha256')
    .update(JSON.stringify([method, varies, values]))
    .digest('base64url')}`
}

function timeLeft({ deleteAt }: Variant): Millis {
  return deleteAt - Date.now()
}

function isUnexpired(variant: Variant | undefined): variant is Variant {
  return variant !== undefined && timeLeft(variant) > 0
}

/** Returns the newest unexpired variant. On a tie, the first one wins. */
function newest(variants: Found): CachedResponse {
  const [first, ...others] = variants.filter(isUnexpired)
  if (first === undefined) return undefined
  const found = others.reduce((last, each) => (each.cachedAt > last.cachedAt ? each : last), first)
  const { method: _, body, ...value } = found
  return { ...value, body: [body] }
}

/** Whether the variant matches the request's method, and the request headers by which the response varies. */
function isFor({ method, vary = {} }: Variant, request: UndiciCacheKey): boolean {
  const isEqual = ([name, value]: [string, unknown]) =>
    JSON.stringify(request.headers?.[name] ?? null) === JSON.stringify(value ?? null)
  return method === request.method && Object.entries(vary).every(isEqual)
}
