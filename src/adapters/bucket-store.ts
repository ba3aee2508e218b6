// One namespace of a bucket, as the store of a cache library. The namespace is a prefix of the keys.

import type { Millis } from '../base/units.js'
import type { AdapterBucket } from './adapter-bucket.js'
import { lifetime } from './checked-bucket.js'
import type { Library, Store, StoreEntry } from './store.js'

export class BucketStore<T> implements Store<T> {
  private readonly prefix: string

  constructor(
    private readonly bucket: AdapterBucket<T>,
    private readonly library: Library,
    namespace: string,
  ) {
    this.prefix = namespace && namespace + library.separator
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

  set(key: string, value: T, ttl: Millis | undefined): Promise<unknown> {
    const stored = this.prefix + key
    if (this.library.isStorage)
      return this.bucket.write([stored], (opened) =>
        opened.put(stored, value, ttl === undefined ? {} : { ttl }),
      )
    return this.bucket.replace([stored], (opened) => opened.put(stored, value, lifetime(ttl)))
  }

  setMany(entries: readonly StoreEntry<T>[]): Promise<unknown> {
    const puts = entries.map(({ key, value, ttl }) => [this.prefix + key, value, lifetime(ttl)] as const)
    const keys = puts.map(([key]) => key)
    return this.bucket.replace(keys, (opened) => opened.putMany(puts))
  }

  delete(key: string): Promise<boolean> {
    return this.bucket.delete(this.prefix + key)
  }

  deleteMany(keys: readonly string[]): Promise<boolean> {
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
