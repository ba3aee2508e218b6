// What the package exports as `ringspun/undici`: a bucket as the store of undici's cache of HTTP responses.
//
// The key of an address has the names of the headers by which its responses vary. Each variant, of a method and the values of these headers,
// has a key of its own, so that those which are stored at the same time stay apart.
//
// Invariant: the keys of variants begin with an id that the address has. So its deletion removes them all, as RFC 9111 wants it after a POST.

import { createHash, randomUUID } from 'node:crypto'
import { Writable } from 'node:stream'
import type { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { AdapterBucket } from './awaited-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, expiryAfter, warnOnce } from './checked-bucket.js'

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
type Answer = object | undefined
type RequestHeaders = Readonly<Record<string, string | string[] | null>>

/** What the bucket has under an address. */
interface Address {
  readonly id: string
  /** The names of the headers by which a response varies, with commas between them; one text for each combination, the last one first. */
  readonly varies: readonly string[]
  readonly expiresAt: Millis
}

/** Combinations of an address. Most have one. */
const variesMax = 16

/** What this thread has changed of an address, and the nodes have not acknowledged. */
interface Unacknowledged {
  readonly written: Set<Variant>
  /** Whatever the bucket has is older. */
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
  const responses = new Responses(of)
  const { bodyBytesMax = 1_000_000 } = options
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
  /** An earlier version kept all variants of an address in one value. */
  private readonly addresses: AdapterBucket<Address | readonly Variant[]>
  private readonly variants: AdapterBucket<Variant>
  private readonly unacknowledged = new Map<string, Unacknowledged>()

  constructor(bucket: BucketSource) {
    this.addresses = checkedBucket(bucket, 'undiciStore')
    this.variants = checkedBucket(bucket, 'undiciStore')
  }

  /** Answers at once where memory can. */
  find(request: UndiciCacheKey): Answer | Promise<Answer> {
    const key = keyOf(request)
    const own = this.unacknowledged.get(key)
    const written = own && [...own.written].reverse().filter((variant) => isFor(variant, request))
    if (own?.removal !== undefined || written?.some(isOfUse)) return newest(written ?? [])
    try {
      const address = this.addresses.getSync(key) ?? this.addresses.get(key)
      const found = whenKnown(address, ({ value }) => whenKnown(this.variantsOf(value, request), newest))
      return found instanceof Promise ? found.catch(goOn) : found
    } catch (error) {
      return goOn(error)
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
      // It may have been removed or have expired meanwhile.
      if (address === undefined || !own.written.has(variant)) return
      const expiresAt = expiryAfter(timeLeft(variant))
      await this.variants.put(variantKey(address, method, varies, vary), variant, { expiresAt })
    } catch (error) {
      // A cluster that was closed behind the last responses keeps them no more, and that is no news.
      if ((error as Partial<RingspunError>).code !== 'closed') goOn(error)
    } finally {
      own.written.delete(variant)
      this.forget(key, own)
    }
  }

  /** The address, which has these names of headers and outlives the variant. Undefined for a variant that is of no use any more. */
  private async addressFor(key: string, varies: string, variant: Variant): Promise<Address | undefined> {
    const lifeMs = timeLeft(variant)
    if (lifeMs <= 0) return undefined
    const until = expiryAfter(lifeMs)
    // Later than it must be, so that few responses have to change the address.
    const expiresAt = expiryAfter(2 * lifeMs)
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
    const removal = this.addresses.delete(key).then(() => {}, goOn)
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

function goOn(error: unknown): undefined {
  return warnOnce('undiciStore', error)
}

/** Uses a value at once unless it is a promise. */
function whenKnown<V, R>(value: V | Promise<V>, use: (value: V) => R | Promise<R>): R | Promise<R> {
  return value instanceof Promise ? value.then(use) : use(value)
}

function keyOf({ origin, path }: UndiciCacheKey): string {
  return boundedKey(origin + path)
}

/** Hashed, because headers may be long or secret. */
function variantKey({ id }: Address, method: string, varies: string, headers: RequestHeaders = {}): string {
  const values = varies.split(',').map((name) => headers[name] ?? null)
  return `${id}:${createHash('sha256')
    .update(JSON.stringify([method, varies, values]))
    .digest('base64url')}`
}

function timeLeft({ deleteAt }: Variant): Millis {
  return deleteAt - Date.now()
}

function isOfUse(variant: Variant | undefined): variant is Variant {
  return variant !== undefined && timeLeft(variant) > 0
}

/** The first of the newest ones that are of use. */
function newest(variants: Found): Answer {
  const [first, ...others] = variants.filter(isOfUse)
  if (first === undefined) return undefined
  const found = others.reduce((last, each) => (each.cachedAt > last.cachedAt ? each : last), first)
  const { method: _, body, ...value } = found
  return { ...value, body: [body] }
}

/** Whether the request has the headers with which the response was made, as far as the response varies by them. */
function isFor({ method, vary = {} }: Variant, request: UndiciCacheKey): boolean {
  const isEqual = ([name, value]: [string, unknown]) =>
    JSON.stringify(request.headers?.[name] ?? null) === JSON.stringify(value ?? null)
  return method === request.method && Object.entries(vary).every(isEqual)
}
