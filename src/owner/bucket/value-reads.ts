// The fast path for the Redis server's GET. It reads values from shared memory like a bucket's `getSync`, but
// allocates no result object. It only handles last-write-wins values, which nearly all keys of a database
// have.

import { BucketKeys } from '../../client/bucket/bucket-keys.js'
import { readValue } from '../../client/bucket/read-object.js'
import type { ClusterCore } from '../../client/cluster/core.js'
import { isCatchingUp } from '../../client/home/catching-up.js'
import { isDecidedByHome } from '../../client/home/exact/route.js'
import { isRaw } from '../../client/values/codec.js'
import { KeyWords } from '../../core/ring/key-words.js'
import { expiryOfLatest, findLatest, ValuePlace } from '../../core/versions/encoded-object.js'
import { wall } from '../../runtime/threads/clock.js'
import type { ObjectCopy } from '../../storage/buffer/object-copy.js'
import { absent } from '../../storage/buffer/reader.js'

/** Longer keys are not prefetched, because their packed words would be retained. */
const expectedBytesMax = 256

/** A key that is about to be read. */
class ExpectedKey {
  /** Undefined if the key has been read, or is too long. */
  key: Uint8Array | undefined
  readonly words = new KeyWords()
}

export class ValueReads {
  private readonly keys: BucketKeys
  /** The location of the value that was last read. */
  private readonly place = new ValuePlace()
  private readonly expected: ExpectedKey[] = []
  private next = 0
  /** The value of `Generations.changes` for which the words of the expected keys are valid. */
  private changes = 0

  constructor(
    private readonly core: ClusterCore,
    private readonly name: string,
  ) {
    this.keys = new BucketKeys(core, name)
  }

  /**
   * Prefetches the memory that `read` will use for these keys, in the order in which they will be read. An
   * individual read spends most of its time waiting for main memory.
   */
  expect(keys: readonly Uint8Array[]): void {
    const { core } = this
    const { shared, generations } = core.current
    const { n, r, exact } = core.current.propertiesOf(this.name)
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
      shared.expect(place.words.hash, exact === true ? n : r)
    }
    shared.load()
  }

  private takeExpected(key: Uint8Array): KeyWords | undefined {
    const place = this.expected[this.next]
    if (place?.key !== key || this.changes !== this.core.current.generations.changes) return undefined
    this.next++
    place.key = undefined
    return place.words
  }

  /**
   * Returns the value, null if the key has none, or undefined if the caller must use the bucket. Throws if
   * the key is invalid.
   */
  read(key: Uint8Array): Uint8Array | null | undefined {
    const { core, keys } = this
    const { meter, shared, requests } = core.current
    const properties = core.current.propertiesOf(this.name)
    if (shared === undefined || requests.refuses(undefined) || isDecidedByHome(properties)) return undefined
    if (isCatchingUp(core.current, this.name)) return undefined
    const begunAt = meter.beginGets()
    const expected = this.takeExpected(key)
    if (expected === undefined) keys.prepare(key)
    // The GET may have waited for an earlier write since its memory was prefetched.
    else shared.checkView()
    const words = expected ?? keys.words
    const found = readValue(shared, properties, words, properties.r, expected !== undefined)
    if (found === undefined) return undefined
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
  const expiresAt = expiryOfLatest(bytes, valueStart, place)
  if (expiresAt !== 0 && expiresAt <= wall()) return null
  return isRaw(place.encoding, 'bytes') ? copy.view(place.start, place.end) : undefined
}
