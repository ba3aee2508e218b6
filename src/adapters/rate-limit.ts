// The `ringspun/rate-limit` entry point, which makes a bucket the store of express-rate-limit,
// @fastify/rate-limit and rate-limiter-flexible. All threads and processes that use the bucket share the
// counts.

import type { Millis } from '../base/units.js'
import type { BucketSource } from './checked-bucket.js'
import { type Count, hit, msLeft, RateCounts } from './rate-counts.js'

export type { BucketSource }

/** Options for a rate limit store. */
export interface RateLimitOptions {
  /** The prefix of the limiter's keys. Give each limiter its own prefix or its own bucket. */
  readonly prefix?: string | undefined
}

const windowMsDefault: Millis = 60_000

// -- express-rate-limit -----------------------------------------------------------------------------------

/** A client's request count, and the end of its current window. */
export interface Hits {
  totalHits: number
  resetTime: Date | undefined
}

/** The store interface that express-rate-limit calls. */
export interface ExpressRateLimitStore {
  readonly localKeys: false
  /**
   * Distinguishes this store's counts from those of other stores, so that express-rate-limit does not warn
   * about double counting.
   */
  readonly prefix: string
  init(options: { readonly windowMs: Millis }): void
  get(key: string): Promise<Hits | undefined>
  increment(key: string): Promise<Hits>
  decrement(key: string): Promise<void>
  resetKey(key: string): Promise<void>
  resetAll(): Promise<void>
}

function hitsOf({ hits, endsAt }: Count): Hits {
  return { totalHits: hits, resetTime: endsAt === 0 ? undefined : new Date(endsAt) }
}

/**
 * Creates a store for express-rate-limit: `rateLimit({ windowMs: 60_000, limit: 100, store:
 * expressRateLimitStore(cluster.bucket('limits')) })`. A client's window starts with its first request.
 */
export function expressRateLimitStore(
  bucket: BucketSource,
  options?: RateLimitOptions,
): ExpressRateLimitStore {
  const prefix = options?.prefix ?? ''
  const counts = new RateCounts(bucket, 'expressRateLimitStore', prefix)
  let windowMs = windowMsDefault
  return {
    localKeys: false,
    get prefix() {
      return `${counts.bucketName ?? ''}:${prefix}`
    },
    init: (limiter) => {
      windowMs = limiter.windowMs
    },
    get: async (key) => {
      const count = await counts.get(key)
      return count && hitsOf(count)
    },
    increment: async (key) => hitsOf(await counts.shorten(key, await hit(counts, key, windowMs), windowMs)),
    decrement: async (key) => {
      await counts.takeBack(key)
    },
    resetKey: async (key) => {
      await counts.remove(key)
    },
    resetAll: () => counts.clear(),
  }
}

// -- @fastify/rate-limit ----------------------------------------------------------------------------------

// biome-ignore lint/suspicious/noExplicitAny: the types of @fastify/rate-limit are wider than what it passes.
type Any = any

/** The callback through which `@fastify/rate-limit` receives a count. */
export type Answer = (error: Error | null, result?: { current: number; ttl: Millis }) => void

/** The settings that @fastify/rate-limit gives its store, for the limiter or a route with its own limit. */
interface Parameters {
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly routeInfo?: { readonly method?: unknown; readonly url?: string }
}

/** The store interface that `@fastify/rate-limit` calls. */
export interface FastifyRateLimitStore {
  incr(key: string, answer: Answer, timeWindow?: Millis, max?: number): void
  read(key: string, answer: Answer): void
  decr(key: string, answer: Answer): void
  child(parameters: Any): Any
}

const nothing: Count = { hits: 0, endsAt: 0 }

class FastifyStore implements FastifyRateLimitStore {
  /** The number of limits created so far for each route. Limits without a route count under ''. */
  private readonly children = new Map<string, number>()

  constructor(
    private readonly counts: RateCounts,
    private readonly parameters: Parameters,
    private readonly prefix: string,
  ) {}

  incr(key: string, answer: Answer, timeWindow = windowMsDefault, max = Number.POSITIVE_INFINITY): void {
    reply(this.count(this.prefix + key, timeWindow, max), answer)
  }

  private async count(key: string, windowMs: Millis, max: number): Promise<Count> {
    const { continueExceeding, exponentialBackoff } = this.parameters
    const count = await hit(this.counts, key, windowMs)
    const beyond = count.hits - max
    if (beyond <= 0 || !(continueExceeding || exponentialBackoff))
      return this.counts.shorten(key, count, windowMs)
    if (continueExceeding) return this.counts.extend(key, count.hits, windowMs)
    return this.counts.extend(key, count.hits, windowMs * 2 ** (beyond - 1))
  }

  read(key: string, answer: Answer): void {
    reply(this.counts.get(this.prefix + key), answer)
  }

  decr(key: string, answer: Answer): void {
    reply(this.counts.takeBack(this.prefix + key), answer)
  }

  /**
   * Creates a store with separate counts for another limit. Processes that run the same application create
   * their limits in the same order, and therefore share the counts.
   */
  child(parameters: Parameters): FastifyStore {
    const { method = '', url = '' } = parameters.routeInfo ?? {}
    const name = String(method) + url
    const number = (this.children.get(name) ?? 0) + 1
    this.children.set(name, number)
    const prefix = `${this.prefix}${name}${number === 1 ? '' : ` ${number}`}-`
    return new FastifyStore(this.counts, parameters, prefix)
  }
}

/** Calls back outside the promise chain, so an application exception is not mistaken for a store failure. */
function reply(counted: Promise<Count | undefined>, answer: Answer): void {
  counted.then(
    (count = nothing) =>
      process.nextTick(answer, null, { current: count.hits, ttl: Math.max(0, msLeft(count)) }),
    (error: Error) => process.nextTick(answer, error),
  )
}

/**
 * Creates the store class that `@fastify/rate-limit` instantiates: `app.register(rateLimit, { max: 100,
 * timeWindow: 60_000, store: fastifyRateLimitStore(bucket) })`.
 */
export function fastifyRateLimitStore(
  bucket: BucketSource,
  options?: RateLimitOptions,
): new (
  parameters: Any,
) => FastifyRateLimitStore {
  const counts = new RateCounts(bucket, 'fastifyRateLimitStore', options?.prefix ?? '')
  return class extends FastifyStore {
    constructor(parameters: Parameters) {
      super(counts, parameters, '')
    }
  }
}

// -- rate-limiter-flexible --------------------------------------------------------------------------------

/** The subset of an ioredis client that rate-limiter-flexible's `RateLimiterRedis` calls. */
export interface RateLimiterClient {
  readonly status: 'ready'
  defineCommand(): void
  rlflxIncr(call: readonly string[]): Promise<[consumed: number, msLeft: Millis]>
  multi(): RateLimiterBatch
  del(key: string): Promise<number>
}

/** A batch of commands for one key. */
export interface RateLimiterBatch {
  set(key: string, points: number, unit?: 'EX', seconds?: number): this
  incrby(key: string, points: number): this
  get(key: string): this
  pttl(key: string): this
  exec(): Promise<[error: null, result: unknown][]>
}

class Batch implements RateLimiterBatch {
  private counted: Promise<Count | undefined> = Promise.resolve(undefined)

  constructor(private readonly counts: RateCounts) {}

  set(key: string, points: number, _unit?: 'EX', seconds = 0): this {
    this.counted = this.counts.set(key, Number(points), seconds * 1_000)
    return this
  }

  incrby(key: string, points: number): this {
    this.counted = this.counts.add(key, Number(points), 0)
    return this
  }

  get(key: string): this {
    this.counted = this.counts.get(key)
    return this
  }

  /** Does nothing, because `exec` always returns the remaining time. */
  pttl(): this {
    return this
  }

  async exec(): Promise<[error: null, result: unknown][]> {
    const count = await this.counted
    return [
      [null, count?.hits ?? null],
      [null, count === undefined ? -2 : msLeft(count)],
    ]
  }
}

/**
 * Creates a client for rate-limiter-flexible: `new RateLimiterRedis({ storeClient: rateLimiterClient(bucket),
 * points: 5, duration: 1 })`. The counts are stored in the bucket, and no Redis server is involved.
 */
export function rateLimiterClient(bucket: BucketSource): RateLimiterClient {
  const counts = new RateCounts(bucket, 'rateLimiterClient')
  return {
    status: 'ready',
    // The limiter would define `rlflxIncr` as a Lua script, which is implemented directly below.
    defineCommand: () => {},
    rlflxIncr: async ([key = '', points, seconds]) => {
      const count = await counts.add(key, Number(points), Number(seconds) * 1_000)
      return [count.hits, msLeft(count)]
    },
    multi: () => new Batch(counts),
    del: async (key) => ((await counts.remove(key)) ? 1 : 0),
  }
}
