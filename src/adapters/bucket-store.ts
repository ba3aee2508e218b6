// One namespace of a bucket, as the store of a cache library. The namespace is a prefix of the keys.

import type { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import type { Bucket } from '../client/api/api.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { type AdapterBucket, isTooLarge, warnOnce } from './adapter-bucket.js'
import { lifetime } from './checked-bucket.js'
import { type GivenTtl, type Library, type LimitedStore, outcomesOf, type StoreEntry } from './store.js'

export class BucketStore<T> implements LimitedStore<T> {
  readonly keyBytes: LimitedStore<T>['keyBytes']
  private readonly prefix: string

  constructor(
    private readonly bucket: AdapterBucket<T>,
    private readonly library: Library,
    namespace: string,
  ) {
    this.prefix = namespace && namespace + library.separator
    this.keyBytes = {
      min: namespace === '' ? 1 : 0,
      max: limits.keyBytesMax - Buffer.byteLength(this.prefix),
    }
  }

  async get(key: string): Promise<T | undefined> {
    return (await this.bucket.get(this.prefix + key)).value
  }

  async getMany(keys: readonly string[]): Promise<(T | undefined)[]> {
    return (await this.bucket.getMany(keys.map((key) => this.prefix + key))).map(({ value }) => value)
  }

  has(key: string): Promise<boolean> {
    return this.bucket.has(this.prefix + key)
  }

  set(key: string, value: T, ttl: GivenTtl): Promise<boolean> {
    const entry = { key: this.prefix + key, value, ttl }
    return this.bucket.write([entry.key], (opened, isLatest) => this.put(opened, entry, isLatest))
  }

  /** A bucket refuses a whole batch for one of its entries, so the others are then written one by one. */
  setMany(given: readonly StoreEntry<T>[]): Promise<boolean[]> {
    const entries = given.map((entry) => ({ ...entry, key: this.prefix + entry.key }))
    const putAll = async (opened: Bucket<T>) =>
      opened.putMany(entries.map(({ key, value, ttl }) => [key, value, lifetime(ttl)] as const))
    const keys = entries.map(({ key }) => key)
    return this.bucket.write(keys, (opened, isLatest) =>
      putAll(opened).then(
        () => entries.map(() => true),
        (error: Partial<RingspunError>) => {
          const isPartial = error.code === 'batch-incomplete'
          const written = isPartial ? Number(error.details?.['index']) : 0
          const isRefused =
            ((isPartial ? error.cause : error) as Partial<RingspunError>).outcome === 'refused'
          const outcomeOf = async (entry: StoreEntry<T>, at: number) => {
            if (at < written) return true
            if (isRefused) return !isLatest(entry.key) || this.put(opened, entry, isLatest)
            throw error
          }
          this.warn(error)
          return outcomesOf(entries.map(outcomeOf))
        },
      ),
    )
  }

  /** A cache drops the old value of a refused write, which it would otherwise keep serving. */
  private put(
    bucket: Bucket<T>,
    { key, value, ttl }: StoreEntry<T>,
    isLatest: (key: string) => boolean,
  ): Promise<boolean> {
    const put = async () => bucket.put(key, value, lifetime(ttl))
    return put().then(
      () => true,
      async (error: Partial<RingspunError>) => {
        if (!this.dropsOldValue(bucket, error)) throw error
        const [removal] = await Promise.allSettled(isLatest(key) ? [bucket.delete(key)] : [])
        if (!isTooLarge(error) || removal?.status === 'rejected') throw error
        this.warn(error)
        return false
      },
    )
  }

  private dropsOldValue(bucket: Bucket<T>, error: Partial<RingspunError>): boolean {
    const { role } = this.library
    if (role === 'storage' || error.outcome !== 'refused') return false
    if (bucket.properties.durability === 'memory') return true
    // An application's wrapper gives no access to the cluster.
    const isDiskless = Boolean((bucket as Partial<ClusterBucket<T>>).types?.core.current.diskless)
    return isTooLarge(error) && (role === 'cache' || isDiskless)
  }

  private warn(error: unknown): void {
    warnOnce(this.library.adapter, error, 'could not write to its bucket')
  }

  async getOrAdd(key: string, value: T, ttl: Millis): Promise<T> {
    const stored = this.prefix + key
    const add = (old: T | undefined) => (old === undefined ? value : undefined)
    return (await this.bucket.write([stored], (opened) => opened.update(stored, add, { ttl }))).value ?? value
  }

  async mayEvict(): Promise<boolean> {
    return this.bucket.read([], (opened) => opened.properties.durability === 'memory')
  }

  delete(key: string): Promise<boolean> {
    return this.bucket.delete(this.prefix + key)
  }

  deleteMany(keys: readonly string[]): Promise<boolean[]> {
    return this.bucket.deleteMany(keys.map((key) => this.prefix + key))
  }

  async pull(key: string): Promise<T | undefined> {
    const stored = this.prefix + key
    const deleted = await this.bucket.write([stored], (opened) =>
      opened.delete(stored, { returnPrevious: true }),
    )
    return deleted.previous[0]
  }

  clear(prefix: string): Promise<unknown> {
    return this.bucket.clear(this.prefix + prefix)
  }

  async keys(prefix: string): Promise<string[]> {
    const scope = { prefix: this.prefix + prefix }
    const listed = await this.bucket.read(scope, (opened) => opened.keys({ ...scope, keyType: 'text' }))
    const keys: string[] = []
    for await (const key of listed) keys.push(key.slice(this.prefix.length))
    return keys
  }

  async entries(): Promise<AsyncIterable<[key: string, value: T | undefined]>> {
    const { prefix } = this
    const listed = await this.bucket.read({ prefix }, (opened) => opened.entries({ prefix, keyType: 'text' }))
    return {
      async *[Symbol.asyncIterator]() {
        for await (const { key, values } of listed) yield [key.slice(prefix.length), values.at(-1)]
      },
    }
  }
}
