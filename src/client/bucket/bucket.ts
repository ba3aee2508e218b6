// A bucket of the application: turns keys, values and options into requests, and answers into results. Reads use shared memory
// where it can answer, and messages otherwise.

import { Malformed } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import { absent } from '../../buffer/reader.js'
import type { Get, GetAnswered } from '../../protocol/read.js'
import type { Put, PutAnswered } from '../../protocol/write.js'
import type { KeyWords } from '../../ring/hash.js'
import { wall } from '../../runtime/threads/clock.js'
import { encodeContext } from '../../versions/context-codec.js'
import { findOnly, ValuePlace } from '../../versions/encoded-object.js'
import { mergeAll } from '../../versions/merge-function.js'
import type { Context, StoredObject } from '../../versions/object.js'
import { liveSiblings } from '../../versions/read.js'
import type {
  Bucket,
  BucketOptions,
  BucketProperties,
  ContextToken,
  DeleteOptions,
  GetResult,
  KeyInput,
  KeyTypes,
  ListedEntry,
  PageOptions,
  PrefixOptions,
  PutEntry,
  PutOptions,
  ReadOptions,
  ScanOptions,
  ScanPage,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
} from '../api.js'
import type { BucketEvent, WatchedKeys, WatchOptions } from '../api-events.js'
import type { RangeBounds, RangeOptions, RangeResult } from '../api-listings.js'
import { copyKey, copyKeys } from '../call-arguments.js'
import type { ClusterCore } from '../core.js'
import { observe } from '../diagnostics.js'
import { askedOr, HomedSource, isForHome, valueBytesMaxOf, withHome } from '../home/homed-requests.js'
import { checkIndexes, type Indexes } from '../indexes.js'
import { describe, keyText } from '../keys.js'
import { checkOptions, copyWaitOptions, noOptions, timeoutOf } from '../option-checks.js'
import { checkPr, readQuorum } from '../options.js'
import { type GroupedGet, groupMax } from '../requests/read-group.js'
import type { Answer } from '../requests/requests.js'
import type { Counter, DataMap, DataSet } from '../types/api.js'
import { CounterHandle, MapHandle, plainValues, SetHandle } from '../types/handles.js'
import { TypedKeys } from '../types/typed-keys.js'
import { decodeBytes, type EncodedValue, encodeValue, isRaw } from '../values/codec.js'
import { watchBucket } from '../watch/messaging.js'
import { checkBatch, clear, windowMax, writeAll } from './batch.js'
import { BucketKeys } from './bucket-keys.js'
import { type Change, deleteManyShape, deletion, entryOptions, touch, valueChange } from './change.js'
import { makePut, sendPut } from './make-put.js'
import { countOf, rangeOf } from './range.js'
import { readContext } from './read-object.js'
import {
  ObjectResult,
  PutResult,
  printed,
  type ResultSource,
  SingleValueResult,
  writeToken,
} from './results.js'
import { scanPage } from './scan.js'
import { update } from './update.js'
import { walkEntries, walkKeys } from './walk.js'

export class ClusterBucket<T> implements Bucket<T> {
  readonly name: string
  private readonly core: ClusterCore
  readonly internalKeys: BucketKeys
  private readonly merge: ((a: T, b: T) => T) | undefined
  private readonly codec: 'auto' | 'bytes'
  private readonly place = new ValuePlace()
  readonly declared: Indexes
  readonly types: TypedKeys
  private readonly toGetResult: (answer: Answer, message: Get) => GetResult<T>
  private readonly toWriteResult: (answer: Answer, message: Put) => WriteResult<T>

  constructor(core: ClusterCore, name: string, options: BucketOptions<T>) {
    this.core = core
    this.name = name
    this.internalKeys = new BucketKeys(core, name)
    this.merge = options.merge
    this.codec = options.codec ?? 'auto'
    this.declared = checkIndexes(options.indexes ?? {})
    this.types = new TypedKeys(core, name, this.codec)
    if (options.merge !== undefined && this.properties.conflicts === 'last-write-wins') {
      const reason = `merge needs siblings, and bucket ${name} keeps the last write: set conflicts 'siblings' too`
      throw new RingspunError('option-invalid', reason, { option: 'merge' })
    }
    this.toGetResult = (answer, message) => {
      const { object, fastest } = answer as GetAnswered
      const latest = core.shared?.withOwnWrites(message, this.properties.w, object) ?? object
      this.core.meter.countValues(this.internalKeys.counts, valuesIn(latest))
      return new ObjectResult(this.sourceOf(message.key), latest, message.hash, fastest, false)
    }
    this.toWriteResult = (answer, { key, hash }) => {
      this.core.meter.countWrite(this.internalKeys.counts)
      return new PutResult(this.sourceOf(key), answer as PutAnswered, hash)
    }
  }

  get prefix(): string {
    return this.internalKeys.prefix
  }

  get properties(): BucketProperties {
    return this.core.propertiesOf(this.name)
  }

  [printed](): object {
    return { name: this.name, properties: this.properties }
  }

  get(key: KeyInput, options: ReadOptions = noOptions): Promise<GetResult<T>> {
    try {
      const { properties } = this
      const r = readQuorum(options, properties)
      const { core, internalKeys } = this
      const text = internalKeys.prepare(key)
      const keyWords = internalKeys.words
      if (properties.exact === true)
        return this.requestGet(text, keyWords.hash, properties, r, options, properties.w)
      const get = core.group?.join() as GroupedGet<T> | undefined
      if (get !== undefined) return this.joinGroup(get, text, properties, r, options)
      const begunAt = this.core.meter.beginGets()
      const found = this.readShared(text, keyWords, properties, r, options.signal, false)
      this.core.meter.endGets(begunAt)
      return found === undefined
        ? this.requestGet(text, keyWords.hash, properties, r, options)
        : core.pace.resolve(found)
    } catch (error) {
      return askedOr(error, this, 'get', key, options, (own, plain, k) => get.call(own, k, plain))
    }
  }

  /** Has the get read together with others: `readGrouped` answers it. */
  private joinGroup(
    get: GroupedGet<T>,
    text: string,
    properties: BucketProperties,
    r: number,
    { pr, timeout, signal }: ReadOptions,
  ): Promise<GetResult<T>> {
    get.keyWords.copyFrom(this.internalKeys.words)
    get.reader = this
    get.properties = properties
    get.text = text
    get.r = r
    get.pr = pr
    get.timeout = timeout
    get.signal = signal
    const promise = new Promise<GetResult<T>>((resolve) => {
      get.resolve = resolve
    })
    this.core.group?.placeFilled()
    return promise
  }

  /** Answers a get of a group, whose memory is loaded. */
  readGrouped(get: GroupedGet<T>): GetResult<T> | Promise<GetResult<T>> {
    const { keyWords, text, r } = get
    const properties = get.properties as BucketProperties
    return (
      this.readShared(text, keyWords, properties, r, get.signal, true) ??
      this.requestGet(text, keyWords.hash, properties, r, get)
    )
  }

  getSync(key: KeyInput, options: ReadOptions = noOptions): GetResult<T> | undefined {
    const begunAt = this.core.meter.beginGets()
    const { properties } = this
    const r = readQuorum(options, properties)
    const text = this.internalKeys.prepare(key)
    this.core.requests.check(options.signal)
    const found = this.readShared(text, this.internalKeys.words, properties, r, options.signal, false)
    this.core.meter.endGets(begunAt)
    return found
  }

  /**
   * Reads a key from the shared memory of r replicas, without a message. Undefined when only messages can answer. `isLoaded`: the
   * memory was prefetched. See runtime/shared/shared-reads.ts.
   */
  private readShared(
    text: string,
    keyWords: KeyWords,
    { n, w, conflicts, home }: BucketProperties,
    r: number,
    signal: AbortSignal | undefined,
    isLoaded: boolean,
  ): GetResult<T> | undefined {
    const { shared, requests } = this.core
    if (shared === undefined || requests.refuses(signal)) return undefined
    const found = shared.read(keyWords, n, r, isLoaded)
    if (found === undefined) return undefined
    const { hash } = keyWords
    const { copy, firstNode: first } = shared
    const { bytes, valueStart, valueEnd } = copy
    const source = home === 'all' ? this.sourceOf(this.internalKeys.internal(text)) : this
    const isEnough = shared.isEnough(hash, n, r, w)
    if (found === absent && isEnough) {
      this.core.meter.countSharedGet(this.internalKeys.counts, 0)
      return new ObjectResult(source, undefined, hash, first, true)
    }
    if (isEnough && shared.isVerified(hash, r) && findOnly(bytes, valueStart, valueEnd, this.place)) {
      const { encoding, start, end } = this.place
      const value = isRaw(encoding, this.codec)
        ? copy.aligned(start, end)
        : decodeBytes(bytes, start, end, encoding)
      this.core.meter.countSharedGet(this.internalKeys.counts, 1)
      return new SingleValueResult(source, value as T, hash, first, copy)
    }
    try {
      const object = shared.object(found, keyWords, n, conflicts, isEnough)
      this.core.meter.countSharedGet(this.internalKeys.counts, valuesIn(object))
      return new ObjectResult(source, object, hash, first, true)
    } catch (error) {
      // The checksum is wrong. A read by messages repairs this copy.
      if (error instanceof Malformed) return undefined
      throw error
    }
  }

  /** Reads by messages. Only here the internal key is made, of prefix and text. `exactW`: the w of an exact read. */
  private requestGet(
    text: string,
    hash: number,
    { n, conflicts }: BucketProperties,
    r: number,
    options: ReadOptions,
    exactW?: number,
  ): Promise<GetResult<T>> {
    const pr = options.pr === undefined ? 0 : checkPr(options.pr, r)
    const key = this.internalKeys.internal(text)
    const plain: Get = { type: 'get', key, hash, conflicts, n, r, pr }
    const message = exactW === undefined ? plain : { ...plain, w: exactW }
    return this.core.requests.sendFor(message, timeoutOf(options), options.signal, this.toGetResult)
  }

  async has(key: KeyInput, options: ReadOptions = noOptions): Promise<boolean> {
    return (await this.get(key, options)).values.length > 0
  }

  put(key: KeyInput, value: T, options: PutOptions = noOptions): Promise<WriteResult<T>> {
    try {
      const change = valueChange(value, options, this.properties.ttl)
      return this.sendPut(this.makePut(key, options, change), options)
    } catch (error) {
      return askedOr(error, this, 'put', key, options, (own, plain) => put.call(own, key, value, plain))
    }
  }

  update(
    key: KeyInput,
    change: (value: T | undefined) => T | undefined | Promise<T | undefined>,
    options: UpdateOptions = noOptions,
  ): Promise<UpdateResult<T>> {
    return update(this, this.core, key, change, options)
  }

  delete(key: KeyInput, options: DeleteOptions = noOptions): Promise<WriteResult<T>> {
    try {
      const change = deletion(options)
      const { context, condition } = options
      if (this.properties.conflicts === 'siblings' && context === undefined && condition === undefined)
        return this.readAndDelete(key, options, change)
      return this.sendPut(this.makePut(key, options, change), options)
    } catch (error) {
      return askedOr(error, this, 'delete', key, options, (own, plain) => remove.call(own, key, plain))
    }
  }

  /** Deletes the siblings that a read returns. A value that another writer adds meanwhile stays. */
  private async readAndDelete(key: KeyInput, options: WriteOptions, change: Change): Promise<WriteResult<T>> {
    const { w, dw, pw } = options
    const own = copyKey(key)
    const waits = copyWaitOptions(options, 'write')
    const { core, properties } = this
    const { internalKeys } = this
    const internal = internalKeys.internal(internalKeys.prepare(own))
    const context = await readContext(this, core, properties, internalKeys.words, internal, waits)
    return this.sendPut(this.makePut(own, { w, dw, pw, context }, change), waits)
  }

  expire(
    key: KeyInput,
    expiresAt: Millis,
    options: WriteOptions & { readonly returnPrevious?: boolean | undefined } = noOptions,
  ): Promise<WriteResult<T>> {
    try {
      return this.sendPut(this.makePut(key, options, touch(expiresAt, options)), options)
    } catch (error) {
      return askedOr(error, this, 'expire', key, options, (own, plain) =>
        expire.call(own, key, expiresAt, plain),
      )
    }
  }

  private makePut(key: KeyInput, options: WriteOptions, wanted: Change): Put {
    return makePut(this.core, this.internalKeys, this.properties, key, options, wanted, this.encode)
  }

  private sendPut(put: Put, options: WriteOptions): Promise<WriteResult<T>> {
    return sendPut(this.core, put, options, this.toWriteResult)
  }

  private readonly encode = (wanted: Change): EncodedValue => {
    if (wanted.change !== 'value') return { encoding: 0, bytes: noBytes }
    return encodeValue(wanted.value, this.codec, valueBytesMaxOf(this.core, this.name))
  }

  async getMany(keys: readonly KeyInput[], options: ReadOptions = noOptions): Promise<GetResult<T>[]> {
    checkBatch(keys)
    if (isForHome(this.core, options))
      return withHome(this, true, keys, options, (own, plain) => getMany.call(this, own, plain))
    const own = copyKeys(keys)
    const { properties } = this
    const r = readQuorum(options, properties)
    const { pr, timeout, signal } = options
    const wanted = { properties, r, pr, timeout, signal }
    const results = new Array<GetResult<T>>(own.length)
    for (let start = 0; start < own.length; start += windowMax) {
      const requested: Promise<unknown>[] = []
      const end = Math.min(own.length, start + windowMax)
      try {
        for (let at = start; at < end; at += groupMax) {
          this.readTogether(own, at, Math.min(end, at + groupMax), wanted, results, requested)
        }
      } catch (error) {
        // The results of the other reads are not needed any more.
        void Promise.allSettled(requested)
        throw error
      }
      if (requested.length > 0) await Promise.all(requested)
      else if (end < own.length) await this.core.pace.yield()
    }
    return results
  }

  /** Reads keys together: from shared memory into `results`, the others by messages, whose promises go into `requested`. */
  private readTogether(
    keys: readonly KeyInput[],
    start: number,
    end: number,
    options: ReadOptions & { readonly r: number; readonly properties: BucketProperties },
    results: GetResult<T>[],
    requested: Promise<unknown>[],
  ): void {
    const { shared } = this.core
    const { properties, r } = options
    const begunAt = this.core.meter.beginGets()
    for (let at = start; at < end; at++) {
      this.internalKeys.prepare(keys[at] as KeyInput)
      shared?.expect(this.internalKeys.words.hash, r)
    }
    shared?.load()
    for (let at = start; at < end; at++) {
      const text = this.internalKeys.prepare(keys[at] as KeyInput)
      const keyWords = this.internalKeys.words
      const { hash } = keyWords
      const found = this.readShared(text, keyWords, properties, r, options.signal, true)
      if (found !== undefined) results[at] = found
      else
        requested.push(
          this.requestGet(text, hash, properties, r, options).then((result) => (results[at] = result)),
        )
    }
    this.core.meter.endGets(begunAt)
  }

  /** All entries are checked before the first is sent, so that a batch with a wrong entry has no effect. */
  async putMany(entries: readonly PutEntry<T>[], options: PutOptions = noOptions): Promise<WriteResult<T>[]> {
    checkBatch(entries)
    if (isForHome(this.core, options)) {
      const keys = entries.map((entry) => entry?.[0])
      return withHome(this, false, keys, options, (_keys, plain) => putMany.call(this, entries, plain))
    }
    const waits = copyWaitOptions(options, 'write')
    const { ttl } = this.properties
    const puts = Array.from(entries, (entry) => {
      if (!Array.isArray(entry)) {
        throw new RingspunError('option-invalid', `an entry must be [key, value], got ${describe(entry)}`)
      }
      const [key, value, own] = entry as readonly [KeyInput, T, PutOptions | undefined]
      const all = entryOptions(own, options)
      return this.makePut(key, all, valueChange(value, all, ttl))
    })
    return writeAll(puts, (put) => this.sendPut(put, waits))
  }

  /** All keys are checked before the first is deleted. */
  async deleteMany(
    keys: readonly KeyInput[],
    options: Omit<WriteOptions, 'context'> & { readonly returnPrevious?: boolean | undefined } = noOptions,
  ): Promise<WriteResult<T>[]> {
    checkBatch(keys)
    if (isForHome(this.core, options))
      return withHome(this, false, keys, options, (own, plain) => deleteMany.call(this, own, plain))
    const own = copyKeys(keys)
    for (const key of own) keyText(key)
    checkOptions(options, deleteManyShape, 'deleteMany')
    const all = { ...options }
    return writeAll(own, (key) => this.delete(key, all))
  }

  counter(key: KeyInput): Counter {
    return new CounterHandle(this.types, key)
  }

  map<F = T>(key: KeyInput): DataMap<F> {
    return new MapHandle(this.types, key)
  }

  set(key: KeyInput, ...more: readonly unknown[]): DataSet {
    return new SetHandle(this.types, key, more)
  }

  scan<K extends keyof KeyTypes = 'bytes'>(options: PageOptions<K> = {}): Promise<ScanPage<T, K>> {
    return scanPage(this, this.core, options, (object) => this.valuesOf(object))
  }

  keys<K extends keyof KeyTypes = 'bytes'>(options: ScanOptions<K> = {}): AsyncIterable<KeyTypes[K]> {
    return walkKeys(this, this.core, options)
  }

  entries<K extends keyof KeyTypes = 'bytes'>(
    options: ScanOptions<K> = {},
  ): AsyncIterable<ListedEntry<T, K>> {
    return walkEntries(this, this.core, options, (object) => this.valuesOf(object))
  }

  range<K extends keyof KeyTypes = 'bytes'>(options: RangeOptions<K> = {}): RangeResult<T, K> {
    return rangeOf(this, this.core, options)
  }

  count(options: RangeBounds = {}): Promise<number> {
    return countOf(this, this.core, options)
  }

  clear(options: PrefixOptions = {}): Promise<number> {
    return clear(this, this.core, options)
  }

  watch<K extends keyof WatchedKeys = 'bytes'>(
    options: WatchOptions<K> = {},
  ): AsyncIterableIterator<BucketEvent<WatchedKeys[K]>> {
    return watchBucket(this.core, this.name, options)
  }

  /** The live values of an object, the last written at the end. The bucket's merge function makes one value of several. */
  valuesOf(object: StoredObject | undefined, owned = false): T[] {
    if (object === undefined) return []
    const values = plainValues(object, this.codec, owned) as T[]
    const { merge } = this
    if (merge === undefined || values.length < 2) return values
    return [mergeAll(merge, values, this.name)]
  }

  /** Of the results for a key. */
  private sourceOf(key: Key): ResultSource<T> {
    return this.properties.home === 'all' ? new HomedSource(this, this.core, key) : this
  }

  token(context: Context, hash: number, coordinator: NodeId): ContextToken {
    return writeToken(encodeContext(context, hash, this.core.secret), coordinator)
  }
}

const { get, getMany, put, putMany, delete: remove, deleteMany, expire } = ClusterBucket.prototype
observe(ClusterBucket, 'bucket')

const noBytes = Buffer.alloc(0)

/** How many values a get returns before a merge function makes one of them. */
function valuesIn(object: StoredObject | undefined): number {
  return object === undefined ? 0 : liveSiblings(object, wall()).length
}
