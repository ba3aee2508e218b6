// The results of gets, listings and writes. A context and previous values are decoded only when the application reads them. Other fields
// are private, so that results are printed, compared and serialised as plain data, without the bucket and its cluster.

import { isDeepStrictEqual } from 'node:util'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ObjectCopy } from '../../buffer/object-copy.js'
import type { PutAnswered } from '../../protocol/write.js'
import { wall } from '../../runtime/threads/clock.js'
import { decodeContext } from '../../versions/context-codec.js'
import type { Context, Stamp, StoredObject } from '../../versions/object.js'
import { decodeObject, decodeVerified } from '../../versions/object-codec.js'
import { contextOf, earliestExpiry } from '../../versions/read.js'
import type { ContextToken, GetResult, KeyTypes, ListedEntry, WriteResult } from '../api.js'
import { describe } from '../keys.js'

/** The bucket of a result. */
export interface ResultSource<T> {
  valuesOf(object: StoredObject | undefined, owned?: boolean): T[]
  token(context: Context, hash: number, coordinator: NodeId): ContextToken
}

/** `console.log` calls the method of this name. */
export const printed = Symbol.for('nodejs.util.inspect.custom')

export function plainGetResult<T>({ values, expiresAt, context }: GetResult<T>): object {
  return { values, expiresAt, context }
}

export function plainWriteResult<T>({ w, dw, level, existed, context, previous }: WriteResult<T>): object {
  return { w, dw, level, existed, context, ...(previous.length > 0 && { previous }) }
}

/** Siblings with equal values count as one. Undefined for none. */
function onlyValue<T>(values: readonly T[]): T | undefined {
  const [first] = values
  if (values.length > 1 && values.some((value) => !isDeepStrictEqual(value, first))) {
    const reason = `the key has ${values.length} values, of concurrent writes or of puts without a context: read them with .values, or give the bucket a merge function`
    throw new RingspunError('too-many-siblings', reason, { siblings: values.length })
  }
  return first
}

/** Not enumerable, so that an entry is printed, compared and serialised as its key and values. */
const valueOfEntry = {
  configurable: true,
  get(this: { readonly values: readonly unknown[] }): unknown {
    return onlyValue(this.values)
  },
}

/** An entry of a listing. */
export function listedEntry<T, K extends keyof KeyTypes>(
  key: KeyTypes[K],
  values: readonly T[],
): ListedEntry<T, K> {
  return Object.defineProperty({ key, values }, 'value', valueOfEntry) as ListedEntry<T, K>
}

/** The result of a get, of any object: absent, or with one sibling or several. */
export class ObjectResult<T> implements GetResult<T> {
  readonly values: readonly T[]
  readonly expiresAt: Millis
  readonly #bucket: ResultSource<T>
  readonly #object: StoredObject | undefined
  readonly #hash: number
  readonly #fastest: NodeId

  /** `owned`: no other object uses the same bytes. */
  constructor(
    bucket: ResultSource<T>,
    object: StoredObject | undefined,
    hash: number,
    fastest: NodeId,
    owned: boolean,
  ) {
    this.#bucket = bucket
    this.#object = object
    this.#hash = hash
    this.#fastest = fastest
    this.values = bucket.valuesOf(object, owned)
    this.expiresAt = object === undefined ? 0 : earliestExpiry(object, wall())
  }

  get value(): T | undefined {
    return onlyValue(this.values)
  }

  get context(): ContextToken | undefined {
    return this.#object && this.#bucket.token(contextOf(this.#object), this.#hash, this.#fastest)
  }

  toJSON(): object {
    return plainGetResult(this)
  }

  [printed](): object {
    return plainGetResult(this)
  }
}

/** Not an array literal: V8 would allocate those in old space after a getMany with many results (docs/internals/hot-path.md). */
function listOf<T>(...values: T[]): T[] {
  return values
}

/**
 * The result of a get from shared memory, of an object with one value and no expiry. The object is decoded only for its context.
 */
export class SingleValueResult<T> implements GetResult<T> {
  readonly values: readonly T[]
  readonly expiresAt: Millis
  readonly #bucket: ResultSource<T>
  readonly #hash: number
  readonly #first: NodeId
  readonly #bytes: Buffer
  readonly #start: number
  readonly #end: number

  constructor(bucket: ResultSource<T>, value: T, hash: number, first: NodeId, copy: ObjectCopy) {
    this.#bucket = bucket
    this.values = listOf(value)
    this.expiresAt = 0
    this.#hash = hash
    this.#first = first
    this.#bytes = copy.bytes
    this.#start = copy.valueStart
    this.#end = copy.valueEnd
  }

  get value(): T {
    return this.values[0] as T
  }

  get context(): ContextToken {
    // `decodeVerified` skips the checksum: the caller may have changed the value, which is a part of these bytes.
    const object = decodeVerified(this.#bytes.subarray(this.#start, this.#end))
    return this.#bucket.token(contextOf(object), this.#hash, this.#first)
  }

  toJSON(): object {
    return plainGetResult(this)
  }

  [printed](): object {
    return plainGetResult(this)
  }
}

export class PutResult<T> implements WriteResult<T> {
  readonly w: number
  readonly dw: number
  readonly level: PutAnswered['level']
  readonly existed: boolean
  readonly #bucket: ResultSource<T>
  readonly #answer: PutAnswered
  readonly #hash: number

  constructor(bucket: ResultSource<T>, answer: PutAnswered, hash: number) {
    this.#bucket = bucket
    this.#answer = answer
    this.#hash = hash
    this.w = answer.stored
    this.dw = answer.durable
    this.level = answer.level
    this.existed = answer.existed
  }

  get context(): ContextToken {
    return this.#bucket.token(this.#answer.context, this.#hash, 0)
  }

  /** Of the new version, for the Redis server. */
  get stamp(): Stamp {
    return this.#answer.context.stamp
  }

  get previous(): readonly T[] {
    const { previous } = this.#answer
    return previous === undefined ? [] : this.#bucket.valuesOf(decodeObject(previous, this.#hash))
  }

  toJSON(): object {
    return plainWriteResult(this)
  }

  [printed](): object {
    return plainWriteResult(this)
  }
}

// The context token: an encoded context (versions/context-codec.ts), a dot, and the node that answered the read first. The next
// write prefers that node as its coordinator (Dynamo 5). The node may be wrong.

export type Secret = readonly [number, number]

export function writeToken(context: string, coordinator: NodeId): ContextToken {
  return coordinator === 0 ? context : `${context}.${coordinator.toString(36)}`
}

export function readToken(
  token: ContextToken | undefined,
  hash: number,
  secret: Secret,
): { readonly context: Context | undefined; readonly coordinator: NodeId } {
  if (token === undefined) return { context: undefined, coordinator: 0 }
  if (typeof token !== 'string')
    throw new RingspunError('context-invalid', `a context must be text, got ${describe(token)}`)
  const dot = token.lastIndexOf('.')
  if (dot < 0) return { context: decodeContext(token, hash, secret), coordinator: 0 }
  const text = token.slice(dot + 1)
  const coordinator = Number.parseInt(text, 36)
  // parseInt ignores characters behind a number, so the text is compared.
  const isKnown = coordinator > 0 && coordinator <= limits.nodesMax && coordinator.toString(36) === text
  if (!isKnown) throw new RingspunError('context-invalid', 'this text is not a context')
  return { context: decodeContext(token.slice(0, dot), hash, secret), coordinator }
}
