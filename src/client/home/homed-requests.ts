// What buckets with a home do more than others. Their contexts are valid on all hosts, a value must fit the home, and a request with
// `home: true` waits for the home.
//
// Invariant: a write that fails as `home-pending` has happened on this host, and is carried to the home later.

import { crc32 } from '../../base/crc.js'
import { RingspunError } from '../../base/errors.js'
import { withoutGeneration } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { encodeContext, isContextOfHome } from '../../versions/context-codec.js'
import type { Context, StoredObject } from '../../versions/object.js'
import type { BucketProperties, ContextToken, KeyInput, RequestOptions } from '../api.js'
import { type ResultSource, readToken, writeToken } from '../bucket/results.js'
import { copyKey } from '../call-arguments.js'
import type { ClusterCore } from '../core.js'
import { observe } from '../diagnostics.js'
import { type ExplainedBucket, explainOr } from '../explain.js'
import { keyText } from '../keys.js'
import { checkFlag, timeoutOf } from '../option-checks.js'
import type { HomeLink } from './home-link.js'
import { waitForHome } from './settings.js'

/** Of an object in the home beside its key and value: clock, dots, stamps. */
const headBytesMax = 4 * 1024
/** Concurrent values of a key travel together. */
const siblingsWithRoom = 4

/** The longest value that a bucket takes. */
export function valueBytesMaxOf({ valueBytesMax, home, propertiesOf }: ClusterCore, bucket: string): number {
  if (home === undefined || home.entryBytesMax === 0) return valueBytesMax
  const { home: record, conflicts } = propertiesOf(bucket)
  if (record !== 'all') return valueBytesMax
  const room = home.entryBytesMax - limits.keyBytesMax - headBytesMax
  const each = Math.floor(conflicts === 'siblings' ? room / siblingsWithRoom : room)
  return Math.min(valueBytesMax, Math.max(1, each))
}

// Contexts of a bucket with a home have the secret of the home, and a hash of the key that all hosts have.

const sharedHash = (key: Key) => crc32(Buffer.from(withoutGeneration(key), 'latin1'))

/** The source of results whose contexts are valid on all hosts. */
export class HomedSource<T> implements ResultSource<T> {
  private readonly bucket: ResultSource<T>
  private readonly core: ClusterCore
  private readonly key: Key

  constructor(bucket: ResultSource<T>, core: ClusterCore, key: Key) {
    this.bucket = bucket
    this.core = core
    this.key = key
  }

  valuesOf(object: StoredObject | undefined, owned?: boolean): T[] {
    return this.bucket.valuesOf(object, owned)
  }

  token(context: Context, _hash: number, coordinator: NodeId): ContextToken {
    const { secret } = this.core.home as HomeLink
    return writeToken(encodeContext(context, sharedHash(this.key), secret, true), coordinator)
  }
}

/** Reads the context of a write. One of this host alone counts too: the key had it before its bucket had a home. */
export function readSeen(
  { home, secret }: ClusterCore,
  key: Key,
  hash: number,
  token: ContextToken | undefined,
): ReturnType<typeof readToken> {
  return home !== undefined && typeof token === 'string' && isContextOfHome(token)
    ? readToken(token, sharedHash(key), home.secret)
    : readToken(token, hash, secret)
}

// The option `home` fails the check of options, as `explain` does. Only then is it looked at, so that other requests pay nothing.

interface HomedBucket extends ExplainedBucket {
  readonly properties: BucketProperties
}

interface HomeOption extends RequestOptions {
  readonly home?: boolean | undefined
}

export function isForHome(core: ClusterCore, options: unknown): boolean {
  return core.home !== undefined && typeof options === 'object' && options !== null && 'home' in options
}

/** Makes a request anew whose options were refused for `home` or `explain`. Rejects with any other error. */
export function askedOr<B extends HomedBucket, O extends RequestOptions, R extends object>(
  error: unknown,
  bucket: B,
  operation: string,
  key: KeyInput,
  options: O,
  run: (bucket: B, options: O, key: KeyInput) => Promise<R>,
): Promise<R> {
  if (!isForHome(bucket.types.core, options))
    return explainOr(error, bucket, operation, key, options, (own, plain) => run(own, plain, key))
  return withHome(bucket, operation === 'get', [key], options, ([own = key], plain) =>
    run(bucket, plain, own),
  )
}

/**
 * Makes a request without its option `home`. If that is true, a read begins when this host has what the home has, and a write ends when the
 * home has it.
 */
export async function withHome<O extends HomeOption, R>(
  { name, properties, types }: HomedBucket,
  isRead: boolean,
  keys: readonly KeyInput[],
  { home, ...others }: O,
  run: (keys: readonly KeyInput[], options: O) => Promise<R>,
): Promise<R> {
  const options = others as unknown as O
  if (!checkFlag('home', home)) return run(keys, options)
  if (properties.home !== 'all') {
    const reason = `bucket ${name} has no home: give it one by cluster.bucket('${name}', { home: 'all' })`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }
  const waits = new HomeWaits(name, types.core)
  const own = keys.map(copyKey)
  return isRead
    ? waits.refreshFromHome(own, options, (left) => run(own, left))
    : waits.carryToHome(own, options, run(keys, options))
}

class HomeWaits {
  readonly name: string
  private readonly core: ClusterCore

  constructor(name: string, core: ClusterCore) {
    this.name = name
    this.core = core
  }

  private ask(what: 'refresh' | 'carried', keys: readonly KeyInput[]): Promise<unknown>[] {
    const home = this.core.home as HomeLink
    return keys.map((key) => home[what](`${this.name}\0${keyText(key)}`))
  }

  async refreshFromHome<O extends RequestOptions, R>(
    keys: readonly KeyInput[],
    options: O,
    read: (options: O) => Promise<R>,
  ): Promise<R> {
    const timeout = timeoutOf(options)
    const until = now() + timeout
    this.core.requests.check(options.signal)
    await waitForHome(() => this.ask('refresh', keys), timeout, options.signal, {
      failed: (why, cause) => {
        const reason = `the home did not say what it has: ${why}. Without home: true the read tells what this host has`
        return new RingspunError('unavailable', reason, {}, cause)
      },
      aborted: () => new RingspunError('aborted', 'the signal was aborted before the home had answered'),
    })
    return read({ ...options, timeout: timeLeft(until) })
  }

  /** Resolves when the home has what was written. */
  async carryToHome<R>(keys: readonly KeyInput[], options: RequestOptions, sent: Promise<R>): Promise<R> {
    const begunAt = now()
    const result = await sent
    const { signal } = options
    const until = begunAt + timeoutOf(options)
    await waitForHome(() => this.ask('carried', keys), timeLeft(until), signal, {
      failed: (why, cause) => {
        const reason = `this host has the write, and the home does not have it yet: ${why}`
        return new RingspunError('home-pending', reason, {}, cause)
      },
      aborted: () => {
        const reason = 'the signal was aborted when this host had the write, and before the home had it'
        return new RingspunError('aborted-in-flight', reason)
      },
    })
    return result
  }
}

observe(HomeWaits, 'homed')

function timeLeft(until: Millis): Millis {
  return Math.max(1, Math.ceil(until - now()))
}
