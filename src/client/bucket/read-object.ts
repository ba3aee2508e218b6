// Reads the stored object of a key, for parts of the client that need more than its values: a delete without a context, and the data
// types. From shared memory where that can answer, else by messages.
//
// Invariant: the read does not count as a get of the bucket. A caller that stands for a get counts it.

import { float64At, onlyMalformed } from '../../base/bytes.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Get, GetAnswered } from '../../core/protocol/read.js'
import { KeyWords } from '../../core/ring/hash.js'
import { findLatest, ValuePlace } from '../../core/versions/encoded-object.js'
import type { StoredObject } from '../../core/versions/object.js'
import { expiresFlag } from '../../core/versions/object-layout.js'
import { liveSiblings } from '../../core/versions/read.js'
import { wall } from '../../runtime/threads/clock.js'
import type { ObjectCopy } from '../../storage/buffer/object-copy.js'
import { absent } from '../../storage/buffer/reader.js'
import type { BucketProperties, KeyInput, RequestOptions } from '../api.js'
import type { ClusterCore } from '../core.js'
import { timeoutOf } from '../option-checks.js'
import { isRaw } from '../values/codec.js'
import { BucketKeys } from './bucket-keys.js'

export interface FoundObject {
  /** Undefined: the key does not exist. */
  readonly object: StoredObject | undefined
  readonly fastest: NodeId
}

/** The number of values that a get returns before a merge function reduces them to one. */
export function valuesIn(object: StoredObject | undefined): number {
  return object === undefined ? 0 : liveSiblings(object, wall()).length
}

/** Reads by messages. */
export function readObject(
  {
    requests,
    shared,
  }: Pick<ClusterCore, 'shared'> & { readonly requests: ClusterCore['requests']['admitted'] },
  { n, r, w, conflicts, exact }: BucketProperties,
  hash: number,
  key: Key,
  options: RequestOptions,
): Promise<FoundObject> {
  const plain: Get = { type: 'get', key, hash, conflicts, n, r, pr: 0 }
  const message = exact === true ? { ...plain, w } : plain
  return requests.sendFor(message, timeoutOf(options), options.signal, (answer) => {
    const { object, fastest } = answer as GetAnswered
    return { object: shared?.withOwnWrites(message, w, object) ?? object, fastest }
  })
}

/**
 * Returns undefined if only messages can answer, as is always the case in an exact bucket. `isLoaded` means
 * that the memory has been prefetched.
 */
export function readShared(
  core: ClusterCore,
  properties: BucketProperties,
  sought: KeyWords,
  isLoaded = false,
): FoundObject | undefined {
  return properties.exact === true ? undefined : readUnconfirmed(core, properties, sought, isLoaded)
}

/** Reads shared memory, even for an exact bucket, where it may hold a write that is not acknowledged yet. */
export function readUnconfirmed(
  { shared }: ClusterCore,
  { n, r, w, conflicts }: BucketProperties,
  sought: KeyWords,
  isLoaded = false,
): FoundObject | undefined {
  const found = shared?.read(sought, n, r, isLoaded)
  if (shared === undefined || found === undefined) return undefined
  const isEnough = shared.isEnough(sought.hash, n, r, w)
  try {
    return { object: shared.object(found, sought, n, conflicts, isEnough), fastest: shared.firstNode }
  } catch (error) {
    // The checksum is wrong. A read by messages repairs this copy.
    onlyMalformed(error)
    return undefined
  }
}

// Reads values from shared memory for GET of the Redis server: as `getSync` of a bucket does, without an object for the result. It
// answers only for last-write-wins values, which nearly all keys of a database have.

/** Longer keys are not expected, since their words are kept. */
const expectedBytesMax = 256

/** A key that will be read soon. */
class ExpectedKey {
  /** Undefined when it was read, or is too long. */
  key: Uint8Array | undefined
  readonly words = new KeyWords()
}

export class ValueReads {
  private readonly core: ClusterCore
  private readonly name: string
  private readonly keys: BucketKeys
  /** In the order in which they will be read, from `next` on. */
  private readonly place = new ValuePlace()
  private readonly expected: ExpectedKey[] = []
  private next = 0
  /** The value of `Generations.changes` for which their words hold. */
  private changes = 0

  constructor(core: ClusterCore, name: string) {
    this.core = core
    this.name = name
    this.keys = new BucketKeys(core, name)
  }

  /** Loads the memory that `read` will use for these keys, all at once: a read alone mostly waits for main memory. */
  expect(keys: readonly Uint8Array[]): void {
    const { core } = this
    const { shared, generations } = core
    const { r } = core.propertiesOf(this.name)
    if (shared === undefined) return
    this.changes = generations.changes
    this.next = 0
    for (const [at, key] of keys.entries()) {
      this.expected[at] ??= new ExpectedKey()
      const place = this.expected[at]
      place.key = undefined
      if (key.length === 0 || key.length > expectedBytesMax) continue
      this.keys.prepare(key)
      place.key = key
      place.words.copyFrom(this.keys.words)
      shared.expect(place.words.hash, r)
    }
    shared.load()
  }

  private takeExpected(key: Uint8Array): KeyWords | undefined {
    const place = this.expected[this.next]
    if (place?.key !== key || this.changes !== this.core.generations.changes) return undefined
    this.next++
    place.key = undefined
    return place.words
  }

  /** Null: the key has no value. Undefined: only the bucket can tell. Throws for a wrong key. */
  read(key: Uint8Array): Uint8Array | null | undefined {
    const { core, keys } = this
    const { meter, shared, requests } = core
    const { n, r, w, exact } = core.propertiesOf(this.name)
    if (shared === undefined || requests.refuses(undefined) || exact === true) return undefined
    const begunAt = meter.beginGets()
    const expected = this.takeExpected(key)
    if (expected === undefined) keys.prepare(key)
    // Since its memory was loaded, the GET may have waited for a write in front of it.
    else shared.checkView()
    const words = expected ?? keys.words
    const found = shared.read(words, n, r, expected !== undefined)
    if (found === undefined || !shared.isEnough(words.hash, n, r, w)) return undefined
    if (found !== absent && !shared.isVerified(words.hash, r)) return undefined
    const value = found === absent ? null : valueIn(shared.copy, this.place)
    if (value === undefined) return undefined
    meter.countSharedGet(keys.counts, value === null ? 0 : 1)
    meter.endGets(begunAt)
    return value
  }
}

function valueIn(copy: ObjectCopy, place: ValuePlace): Uint8Array | null | undefined {
  const { bytes, valueStart, valueEnd } = copy
  const isFound = findLatest(bytes, valueStart, valueEnd, place)
  if (isFound !== true) return isFound === false ? null : undefined
  const hasExpiry = ((bytes[valueStart + 2] as number) & expiresFlag) !== 0
  // The expiry stands in front of the value.
  if (hasExpiry && float64At(bytes, place.start - 8) <= wall()) return null
  return isRaw(place.encoding, 'bytes') ? copy.view(place.start, place.end) : undefined
}

/**
 * For caches, whose buckets keep the last write: finds the stored bytes of a key in shared memory, and fills `place` with where they lie
 * in `shared.copy`. False: the key does not exist. Undefined: only `get` can tell.
 */
export function locate(
  { internalKeys, properties }: { readonly internalKeys: BucketKeys; readonly properties: BucketProperties },
  { shared, requests }: ClusterCore,
  key: KeyInput,
  place: ValuePlace,
): boolean | undefined {
  requests.check(undefined)
  internalKeys.prepare(key)
  if (shared === undefined) return undefined
  const { n, r, w } = properties
  const keyWords = internalKeys.words
  const found = shared.read(keyWords, n, r)
  if (found === undefined || !shared.isEnough(keyWords.hash, n, r, w)) return undefined
  if (found === absent) return false
  const { bytes, valueStart, valueEnd } = shared.copy
  return shared.isVerified(keyWords.hash, r) ? findLatest(bytes, valueStart, valueEnd, place) : undefined
}
