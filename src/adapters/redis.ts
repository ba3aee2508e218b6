// The `ringspun/redis` entry point, which uses Redis or Valkey as the tier behind a cache. Through it,
// several hosts share their loaded values and receive each other's changes.
//
// Invariant: a loaded value is written only if its key has not changed since the load started. A change is
// therefore never overwritten by a value that was read from the origin before it.

import { createHash, randomBytes } from 'node:crypto'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import { checkInteger, invalidOption } from '../client/arguments/option-checks.js'
import type { Tier, TierChange, TierEntry, TierSetOptions } from '../client/cache/api/api.js'
import { encodeValue } from '../client/values/codec.js'
import { now } from '../runtime/threads/clock.js'
import { commandsOf, type RedisClient, type RedisCommands } from './redis-tier/client.js'
import { InvalidationLog } from './redis-tier/invalidation-log.js'
import { decodeRecord, encodeRecord, versionBytes } from './redis-tier/record.js'
import { restrictionWarnings } from './redis-tier/restrictions.js'
import { type SharedClient, sharedClientOf } from './redis-tier/shared-client.js'
import { Watcher } from './redis-tier/watcher.js'
import { tierTimeoutMsDefault, withTimeout } from './redis-tier/with-timeout.js'
import { isOutOfMemory, ValueWriter, writeTombstone } from './redis-tier/writes.js'

export type { RedisClient }

/** Options for `redisTier`. */
export interface RedisTierOptions {
  /**
   * The prefix of this cache's keys in Redis, such as `'users:'`. Each cache needs its own, and no prefix may
   * start with another cache's prefix.
   */
  readonly prefix: string
  /**
   * How long the cache waits for a reply from Redis, in milliseconds, from 1 to 3,600,000.
   * @defaultValue 1000
   */
  readonly timeout?: Millis | undefined
}

/**
 * Creates a Redis tier for one cache. `client` is an ioredis or node-redis client, for a single server or a
 * cluster. The tier opens one additional connection per thread and server, on which it receives the changes
 * made by other hosts. The server must be Redis 6 or later, or Valkey.
 * @example cluster.cache('users', { tier: redisTier(new Redis(url), { prefix: 'users:' }) })
 */
export function redisTier<T>(client: RedisClient, options: RedisTierOptions): Tier<T> {
  const { prefix, timeout = tierTimeoutMsDefault } = options ?? {}
  if (typeof prefix !== 'string' || prefix === '')
    throw invalidOption('prefix', 'the string that prefixes all Redis keys of this cache', prefix)
  checkInteger('timeout', timeout, 1, limits.timeoutMsMax)
  return new RedisTier(commandsOf(client), sharedClientOf(client), prefix, timeout)
}

/** After a command times out, loads bypass the tier for this long. */
const pauseMs: Millis = 1_000
/**
 * The maximum time for which Redis keeps a value beyond its TTL. That lets a host that is reloading the key
 * detect whether another host has changed it.
 */
const spareMsMax: Millis = 30_000
/** The maximum number of loads in flight whose versions are remembered. */
const foundMax = 10_000

/** The state of a key in Redis before its loader ran. */
interface Found {
  readonly version: Buffer
  readonly epoch: bigint
}

class RedisTier<T> implements Tier<T> {
  private readonly prefix: Buffer
  private readonly logKey: Buffer
  /** Identifies this process. */
  private writer: Buffer = randomBytes(8)
  private log: InvalidationLog
  private watcher: Watcher | undefined
  private changed: ((what: TierChange) => void) | undefined
  private warn: ((text: string) => void) | undefined
  private readonly values: ValueWriter
  /** The state that each load in flight found in Redis, by key. */
  private readonly found = new Map<string, Found>()
  private pausedUntil: Millis = 0

  constructor(
    private readonly redis: RedisCommands,
    private readonly shared: SharedClient,
    prefix: string,
    private readonly timeout: Millis,
  ) {
    this.prefix = Buffer.from(redis.keyPrefix + prefix)
    // This cannot collide with a cache key, because a cache key that starts with NUL contains a second NUL.
    this.logKey = this.keyOf('\0invalidations')
    this.log = new InvalidationLog(redis, this.logKey, this.writer, timeout, () => {})
    this.values = new ValueWriter(redis, () => this.warn?.(restrictionWarnings.scripts))
  }

  /** Returns the Redis key for a cache key, which is a binary string with one character per byte. */
  private keyOf(key: string): Buffer {
    return Buffer.concat([this.prefix, Buffer.from(key, 'latin1')])
  }

  async get(key: string, signal: AbortSignal): Promise<TierEntry<T> | undefined> {
    const { log } = this
    this.found.delete(key)
    const [stored] = await this.load(signal, () => Promise.all([this.readRecord(key), log.read()]))
    this.found.set(key, { version: Buffer.from(stored?.subarray(0, versionBytes) ?? []), epoch: log.epoch })
    if (this.found.size > foundMax) this.found.delete(this.found.keys().next().value as string)
    const record = stored === null ? undefined : decodeRecord(stored)
    if (record === undefined || log.isVoid(record)) return undefined
    const { expiresAt, tags } = record
    return { value: record.value as T, expiresAt, tags }
  }

  /** Another program's hash, list or other value counts as absent, so a load replaces it. */
  private async readRecord(key: string): Promise<Buffer | null> {
    try {
      return (await this.redis.send(['GET'], this.keyOf(key))) as Buffer | null
    } catch (error) {
      if (String(error).includes('WRONGTYPE')) return null
      throw error
    }
  }

  async set(
    key: string,
    value: T,
    { expiresAt, tags, isLoaded }: TierSetOptions,
    signal?: AbortSignal,
  ): Promise<void> {
    const encoded = encodeValue(value, 'auto', Number.POSITIVE_INFINITY)
    const writeAt = (epoch: bigint) => ({
      record: encodeRecord({ writer: this.writer, expiresAt, tags, epoch }, encoded),
      keptMs: keptMsOf(expiresAt),
    })
    const redisKey = this.keyOf(key)
    if (!isLoaded) {
      await this.request(async (deadline) => {
        const { log } = this
        // Update the epoch first, because the value is newer than all invalidations so far.
        await log.read()
        signal?.throwIfAborted()
        try {
          await this.values.store(redisKey, writeAt(log.epoch), deadline)
        } catch (error) {
          // A full server has no room for the new value, but must not keep the old one.
          if (isOutOfMemory(error) && now() < deadline) await this.writeTombstone(key)
          throw error
        }
      })
      return
    }
    const found = this.found.get(key)
    this.found.delete(key)
    // Without a version, the load bypassed the tier, which may have a newer value.
    if (found === undefined) return
    const write = { ...writeAt(found.epoch), version: found.version }
    await this.load(undefined, (deadline) => this.values.store(redisKey, write, deadline))
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    await this.remove({ keys: [key] }, signal, () => this.writeTombstone(key))
  }

  private writeTombstone(key: string): Promise<void> {
    const record = encodeRecord({
      writer: this.writer,
      expiresAt: undefined,
      tags: [],
      epoch: this.log.epoch,
    })
    return writeTombstone(this.redis, this.keyOf(key), record)
  }

  async invalidate(
    tags: readonly string[] | undefined,
    how: 'stale' | 'gone',
    signal?: AbortSignal,
  ): Promise<void> {
    await this.remove({ tags: tags ?? 'all', how }, signal, () => this.log.append({ tags, how }))
  }

  /**
   * Sends a removal. The watcher ignores this process's own writes, so a removal that ends after its call has
   * failed is reported to the cache from here. An abort does not end a command that has been sent,
   * because the cache would then free the key.
   */
  private async remove(
    change: TierChange,
    signal: AbortSignal | undefined,
    send: () => Promise<void>,
  ): Promise<void> {
    let hasFailed = false
    const reportIfLate = () => (hasFailed || signal?.aborted) && this.changed?.(change)
    try {
      await this.request(() => {
        signal?.throwIfAborted()
        return send().finally(reportIfLate)
      })
    } catch (error) {
      hasFailed = true
      throw error
    }
  }

  watch(
    changed: (what: TierChange) => void,
    lost: () => void,
    process: string,
    warn?: (text: string) => void,
  ): () => void {
    if (this.watcher !== undefined) {
      const reason = 'this tier belongs to another cache: create one per cache, each with its own prefix'
      throw new RingspunError('option-invalid', reason, { option: 'tier' })
    }
    const { shared: redis, prefix, timeout, logKey } = this
    const writer = createHash('sha256').update(process).digest().subarray(0, 8)
    const log = new InvalidationLog(redis, logKey, writer, timeout, (entry) => {
      if (entry === undefined) lost()
      else changed({ tags: entry.tags ?? 'all', how: entry.how })
    })
    const refused = () => warn?.(restrictionWarnings.tracking)
    const watcher = new Watcher({ redis, prefix, timeout, log, logKey, writer }, changed, lost, refused)
    const unschedule = redis.schedule(watcher)
    Object.assign(this, { writer, log, watcher, changed, warn })
    return () => {
      watcher.close()
      unschedule()
      if (this.watcher === watcher) Object.assign(this, { watcher: undefined, changed: undefined })
    }
  }

  /** Runs a request for a load, which can do without the tier. Fails fast if the server just timed out. */
  private async load<R>(signal: AbortSignal | undefined, work: (deadline: Millis) => Promise<R>): Promise<R> {
    if (now() < this.pausedUntil) throw new RingspunError('tier-failed', 'Redis timed out a moment ago')
    // A primary that has been replaced may still return values that were deleted on its successor.
    if (this.watcher?.isInDoubt)
      throw new RingspunError('tier-failed', 'the primaries of the Redis Cluster could not be confirmed')
    const onLate = () => {
      this.pausedUntil = now() + pauseMs
    }
    return this.request(work, { signal, onLate })
  }

  /**
   * Runs `work` once the watcher is receiving changes, unless the request has failed by then. The timeout
   * includes that wait, and ends at the deadline that `work` receives.
   */
  private async request<R>(
    work: (deadline: Millis) => Promise<R>,
    load?: { readonly signal: AbortSignal | undefined; readonly onLate: () => void },
  ): Promise<R> {
    const { watcher, timeout } = this
    this.shared.markUsed()
    const deadline = now() + timeout
    let hasFailed = false
    const whenReady = async () => {
      await (load === undefined ? watcher?.readyForChange() : watcher?.ready())
      if (hasFailed) throw new RingspunError('tier-failed', 'the request has already failed')
      return work(deadline)
    }
    try {
      return await withTimeout(timeout, whenReady, load?.signal, load?.onLate)
    } catch (error) {
      hasFailed = true
      watcher?.requestFailed()
      throw error
    }
  }
}

/** Returns how long Redis keeps a value, or undefined if the value never expires. */
function keptMsOf(expiresAt: Millis | undefined): Millis | undefined {
  if (expiresAt === undefined) return undefined
  const lifetimeMs = Math.max(1, Math.ceil(expiresAt - Date.now()))
  return lifetimeMs + Math.min(lifetimeMs, spareMsMax)
}
