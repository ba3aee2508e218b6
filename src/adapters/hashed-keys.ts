// Lets a store take any string as a key. Libraries build keys from search terms and lists of ids, which may
// be empty, too long, or cut inside a surrogate pair. Such a key is stored as its head and its digest. The
// head keeps it under its prefixes, and its value carries the whole key for listings.
//
// Invariant: distinct keys stay distinct, and a key that the store accepts is stored as it is, unless it
// looks like a hashed one.

import type { Millis } from '../base/units.js'
import { digestOf } from './checked-bucket.js'
import type { GivenTtl, LimitedStore, Store, StoreEntry } from './store.js'

type Hashed<T> = readonly [key: string, value: T]
export type Stored<T> = T | Hashed<T>

const headLengthMax = 4_096
/** Unicode reserves this noncharacter for a program's internal use. */
const marker = '\uffff'
const hashedForm = /\uffff[0-9a-f]{64}$/
const loneSurrogates = /\p{Surrogate}/gu

export class HashedKeys<T> implements Store<T> {
  constructor(private readonly store: LimitedStore<Stored<T>>) {}

  private isOrdinary(key: string): boolean {
    const { min, max } = this.store.keyBytes
    const fits = key.length >= min && (3 * key.length <= max || Buffer.byteLength(key) <= max)
    return fits && key.isWellFormed() && !isHashed(key)
  }

  private storedKey(key: string): string {
    return this.isOrdinary(key) ? key : headOf(key) + marker + digestOf(key)
  }

  get(key: string): Promise<T | undefined> {
    if (this.isOrdinary(key)) return this.store.get(key) as Promise<T | undefined>
    return this.store.get(this.storedKey(key)).then((stored) => this.unwrap(key, stored))
  }

  async getMany(keys: readonly string[]): Promise<(T | undefined)[]> {
    const stored = await this.store.getMany(keys.map((key) => this.storedKey(key)))
    return keys.map((key, at) => this.unwrap(key, stored[at]))
  }

  has(key: string): Promise<boolean> {
    return this.store.has(this.storedKey(key))
  }

  set(key: string, value: T, ttl: GivenTtl): Promise<boolean> {
    return this.store.set(this.storedKey(key), this.wrap(key, value), ttl)
  }

  setMany(entries: readonly StoreEntry<T>[]): Promise<boolean[]> {
    return this.store.setMany(
      entries.map(({ key, value, ttl }) => ({ key: this.storedKey(key), value: this.wrap(key, value), ttl })),
    )
  }

  async getOrAdd(key: string, value: T, ttl: Millis): Promise<T> {
    return this.unwrap(key, await this.store.getOrAdd(this.storedKey(key), this.wrap(key, value), ttl)) as T
  }

  delete(key: string): Promise<boolean> {
    return this.store.delete(this.storedKey(key))
  }

  deleteMany(keys: readonly string[]): Promise<boolean[]> {
    return this.store.deleteMany(keys.map((key) => this.storedKey(key)))
  }

  async pull(key: string): Promise<T | undefined> {
    return this.unwrap(key, await this.store.pull(this.storedKey(key)))
  }

  clear(prefix: string): Promise<unknown> {
    if (prefix.length <= headLengthMax) return this.store.clear(headOf(prefix))
    return this.keys(prefix).then((keys) => this.deleteMany(keys))
  }

  async keys(prefix: string): Promise<string[]> {
    // The cut must not fall inside a surrogate pair, which the stored form of an ordinary key has intact.
    const stored = await this.store.keys(
      headOf(prefix.slice(0, headLengthMax).replace(/[\ud800-\udbff]$/, '')),
    )
    const keys = stored.filter((key) => !isHashed(key))
    for (const hashed of stored.filter(isHashed)) {
      const entry = (await this.store.get(hashed)) as Hashed<T> | undefined
      if (entry !== undefined) keys.push(keyIn(entry))
    }
    return keys.filter((key) => key.startsWith(prefix))
  }

  async entries(): Promise<AsyncIterable<[key: string, value: T | undefined]>> {
    const listed = await this.store.entries()
    return {
      async *[Symbol.asyncIterator]() {
        for await (const [key, stored] of listed)
          yield isHashed(key) ? [keyIn(stored as Hashed<T>), (stored as Hashed<T>)[1]] : [key, stored as T]
      },
    }
  }

  mayEvict(): Promise<boolean> {
    return this.store.mayEvict()
  }

  /** JSON escapes lone surrogates, which a stored string must not contain. */
  private wrap(key: string, value: T): Stored<T> {
    return this.isOrdinary(key) ? value : [JSON.stringify(key), value]
  }

  private unwrap(key: string, stored: Stored<T> | undefined): T | undefined {
    return this.isOrdinary(key) ? (stored as T | undefined) : (stored as Hashed<T> | undefined)?.[1]
  }
}

function isHashed(key: string): boolean {
  return key.at(-65) === marker && hashedForm.test(key)
}

function keyIn([json]: Hashed<unknown>): string {
  return JSON.parse(json)
}

/** Returns the start of a key, with its lone surrogates escaped. */
function headOf(key: string): string {
  return key
    .slice(0, headLengthMax)
    .replace(loneSurrogates, (half) => marker + half.charCodeAt(0).toString(16))
}
