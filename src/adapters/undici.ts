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
import type { AdapterBucket } from './awaited-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, expiryAfter, warnOnce } from './checked-bucket.js'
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

/** The maximum number of header combinations per URL. Most URLs have one. */
const variesMax = 16

/** This thread's changes to a URL that the nodes have not yet acknowledged. */
interface Unacknowledged {
  readonly written: Set<Variant>
  /** A deletion in flight. While it is set, everything in the bucket for this URL is outdated. */
  removal: Promise<void> | undefined
}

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
  const responses = new Responses(of)
  const bodyBytesMax = options?.bodyBytesMax ?? limits.httpBodyBytesMaxDefault
  return {
    get: (request) => responses.find(request),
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
          void responses.write(request, { ...value, method: request.method, body: Buffer.concat(chunks) })
          done()
        },
      })
    },
    delete: (request) => responses.remove(request),
  }
}

class Responses {
  /** The array is the format of an earlier version, which kept all variants of a URL in one value. */
  private readonly addresses: AdapterBucket<Address | readonly Variant[]>
  private readonly variants: AdapterBucket<Variant>
  private readonly unacknowledged = new Map<string, Unacknowledged>()

  constructor(bucket: BucketSource) {
    this.addresses = checkedBucket(bucket, 'undiciStore')
    this.variants = checkedBucket(bucket, 'undiciStore')
  }

  /** Looks up a response, synchronously if it is in memory. */
  find(request: UndiciCacheKey): CachedResponse | Promise<CachedResponse> {
    const key = keyOf(request)
    const own = this.unacknowledged.get(key)
    const written = own && [...own.written].reverse().filter((variant) => isFor(variant, request))
    if (own?.removal !== undefined || written?.some(isUnexpired)) return newest(written ?? [])
    try {
      const address = this.addresses.getSync(key) ?? this.addresses.get(key)
      const found = whenKnown(address, ({ value }) => whenKnown(this.variantsOf(value, request), newest))
      return found instanceof Promise ? found.catch(warnAndContinue) : found
    } catch (error) {
      return warnAndContinue(error)
    }
  }

  private variantsOf(
    address: Address | readonly Variant[] | undefined,
    request: UndiciCacheKey,
  ): Found | Promise<Found> {
    if (address === undefined) return []
    if (!('id' in address)) return address.filter((variant) => isFor(variant, request))
    const reads = address.varies.map((varies) => {
      const key = variantKey(address, request.method, varies, request.headers)
      return whenKnown(this.variants.getSync(key) ?? this.variants.get(key), ({ value }) => value)
    })
    const isKnown = (read: Found[0] | Promise<Found[0]>): read is Found[0] => !(read instanceof Promise)
    return reads.every(isKnown) ? reads : Promise.all(reads)
  }

  async write(request: UndiciCacheKey, variant: Variant): Promise<void> {
    const key = keyOf(request)
    const own = this.ownOf(key)
    own.written.add(variant)
    try {
      await own.removal
      const { method, vary = {} } = variant
      const varies = Object.keys(vary).sort().join()
      const address = await this.addressFor(key, varies, variant)
      // The variant may have been removed or have expired in the meantime.
      if (address === undefined || !own.written.has(variant)) return
      const expiresAt = expiryAfter(timeLeft(variant))
      await this.variants.put(variantKey(address, method, varies, vary), variant, { expiresAt })
    } catch (error) {
      // It is normal for the cluster to close right after the last responses, so that needs no warning.
      if ((error as Partial<RingspunError>).code !== 'closed') warnAndContinue(error)
    } finally {
      own.written.delete(variant)
      this.forget(key, own)
    }
  }

  /**
   * Returns the URL's record, updated so that it lists these header names and outlives the variant. Returns
   * undefined if the variant has already expired.
   */
  private async addressFor(key: string, varies: string, variant: Variant): Promise<Address | undefined> {
    const lifetimeMs = timeLeft(variant)
    if (lifetimeMs <= 0) return undefined
    const until = expiryAfter(lifetimeMs)
    // Expire later than necessary, so that few responses have to update the record.
    const expiresAt = expiryAfter(2 * lifetimeMs)
    const change = (stored: Address | readonly Variant[] | undefined) => {
      const known = stored !== undefined && 'id' in stored ? stored : undefined
      const others = known?.varies ?? []
      if (known !== undefined && others.includes(varies) && known.expiresAt >= until) return undefined
      return {
        id: known?.id ?? randomUUID(),
        varies: [varies, ...others.filter((other) => other !== varies)].slice(0, variesMax),
        expiresAt: Math.max(expiresAt, known?.expiresAt ?? 0),
      }
    }
    const { value } = await this.addresses.update(key, change, { expiresAt })
    return value as Address
  }

  async remove(request: UndiciCacheKey): Promise<void> {
    const key = keyOf(request)
    const own = this.ownOf(key)
    own.written.clear()
    const removal = this.addresses.delete(key).then(() => {}, warnAndContinue)
    own.removal = removal
    await removal
    if (own.removal === removal) own.removal = undefined
    this.forget(key, own)
  }

  private ownOf(key: string): Unacknowledged {
    const own = this.unacknowledged.get(key) ?? { written: new Set(), removal: undefined }
    this.unacknowledged.set(key, own)
    return own
  }

  private forget(key: string, { written, removal }: Unacknowledged): void {
    if (written.size === 0 && removal === undefined) this.unacknowledged.delete(key)
  }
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
