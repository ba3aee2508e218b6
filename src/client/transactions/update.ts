// Implements `cluster.update`: it validates the call, converts between the application's values and stored
// ones, and runs the transaction (transactions/transaction.ts).
//
// Invariant: the function gets private copies of the values, so whatever it does to them has no effect unless
// it returns them.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import type { StoredObject } from '../../core/versions/object.js'
import { wall } from '../../runtime/threads/clock.js'
import { holdsDataType, isLive, type Value, valueIn } from '../../transactions/exact-keys.js'
import type { Writes } from '../../transactions/records.js'
import type { TransactionCall, TransactionOutcome, Versions } from '../../transactions/transaction.js'
import type { KeyInput, PutOptions } from '../api/api.js'
import { copyKey } from '../arguments/call-arguments.js'
import { describe, keyText } from '../arguments/keys.js'
import {
  callable,
  checkFlag,
  checkOptions,
  noOptions,
  requestShape,
  satisfying,
} from '../arguments/option-checks.js'
import { ClusterBucket } from '../bucket/bucket.js'
import { expiryShape, modification } from '../bucket/change.js'
import type { ClusterCore } from '../cluster/core.js'
import { explainTransaction } from '../requests/explain.js'
import { keyFailure } from '../requests/failure.js'
import type { CallDeadline } from '../requests/window/deadline.js'
import { decodeValue, encodeValue } from '../values/codec.js'
import type { TransactionOptions, TransactionResult, TransactionWrite, TransactionWrites } from './api.js'
import { type ClientTransaction, runTransaction } from './run.js'

export type TransactionBody = (values: unknown[], writes: TransactionWrites) => unknown

const idLengthMax = 256
const transactionShape = {
  ...requestShape,
  explain: checkFlag,
  id: satisfying(
    `a string of 1 to ${idLengthMax} characters`,
    (id) => typeof id === 'string' && id !== '' && id.length <= idLengthMax && id.isWellFormed(),
  ),
}

class SpecialWrite<T> implements TransactionWrite<T> {
  readonly kind = 'ringspun-write'

  constructor(
    readonly value: T | undefined,
    /** Undefined for a deletion. */
    readonly expiry: PutOptions | undefined,
  ) {}

  /** The encoder calls this if the write is nested in a value, where it would be stored as plain data. */
  toJSON(): never {
    throw new TypeError('remove() and expiring() apply to a whole key, and cannot be part of a value')
  }
}

const specialWrites: TransactionWrites = Object.freeze({
  remove: () => new SpecialWrite<never>(undefined, undefined),
  expiring: <T>(value: T, expiry: PutOptions) => {
    checkOptions(expiry, expiryShape, 'expiring')
    return new SpecialWrite(value, { ...expiry })
  },
})

interface Member {
  readonly bucket: ClusterBucket<unknown>
  readonly key: KeyInput
  /** The key as a binary string. */
  readonly text: string
}

export async function updateKeys(
  core: ClusterCore,
  keys: unknown,
  change: TransactionBody,
  options: TransactionOptions,
): Promise<TransactionResult<unknown[]>> {
  const members = membersOf(core, keys)
  callable()('change', change)
  checkOptions(options, transactionShape, 'update')
  const update = new Update(core, members, change, options)
  const [{ bucket, key }] = members as [Member]
  if (options.explain !== true) return update.run(undefined)
  return explainTransaction(core, bucket.name, key, (note) => update.run(note))
}

function membersOf(core: ClusterCore, keys: unknown): Member[] {
  if (!Array.isArray(keys) || keys.length === 0)
    throw invalid(`a transaction needs an array of at least one [bucket, key], got ${describe(keys)}`)
  checkLimit('keys', keys.length, limits.transactionKeysMax)
  const names = new Set<string>()
  let bytes = 0
  const members = Array.from(keys, (entry: unknown): Member => {
    if (!Array.isArray(entry) || entry.length !== 2)
      throw invalid(`a key of a transaction must be [bucket, key], got ${describe(entry)}`)
    const [bucket, key] = entry as [unknown, KeyInput]
    if (!(bucket instanceof ClusterBucket) || !bucket.belongsTo(core))
      throw invalid(`a transaction needs buckets from this cluster object, got ${describe(bucket)}`)
    checkBucket(bucket)
    const text = keyText(key)
    const name = `${bucket.name}\0${text}`
    if (names.has(name)) throw invalid(`key ${describe(key)} of bucket ${bucket.name} is listed twice`)
    names.add(name)
    bytes += text.length
    return { bucket, key: copyKey(key), text }
  })
  checkLimit('bytes of keys', bytes, limits.transactionKeyBytesMax)
  return members
}

function checkBucket({ identity, name }: ClusterBucket<unknown>): void {
  const { exact, home } = identity.checkWritable()
  if (exact !== true)
    throw invalid(
      `bucket ${name} is not exact: a transaction needs exact buckets, so convert it with cluster.admin.makeExact`,
    )
  if (home === 'all')
    throw invalid(
      `bucket ${name} has a home, and transactions do not span hosts: keep the values under one key and use bucket.update, or use cluster.lock with home: 'all'`,
    )
}

function invalid(reason: string): RingspunError {
  return new RingspunError('option-invalid', reason, { option: 'keys' })
}

function checkLimit(what: string, size: number, limit: number): void {
  if (size <= limit) return
  const reason = `the transaction has ${size} ${what}, the limit is ${limit}`
  throw new RingspunError('transaction-too-large', reason, { size, limit })
}

class Update {
  private readonly id: string | undefined
  private readonly deadline: CallDeadline
  private readonly signal: AbortSignal | undefined
  /** The time by which the expiry of all values was judged when the function last ran. */
  private readAt: Millis = 0
  /** The keys and the writes of the function's last run. */
  private keys: readonly Key[] = []
  private writes: Writes | undefined

  constructor(
    private readonly core: ClusterCore,
    private readonly members: readonly Member[],
    private readonly change: TransactionBody,
    options: TransactionOptions,
  ) {
    this.id = options.id === undefined ? undefined : keyText(options.id)
    this.deadline = core.current.requests.deadlineOf(options, core.current)
    this.signal = options.signal
  }

  async run(note: TransactionCall['note']): Promise<TransactionResult<unknown[]>> {
    const { core, members, id } = this
    this.deadline.restart()
    const { begunAt } = this.deadline
    const call: ClientTransaction = {
      keys: () => members.map(({ bucket, text }) => (bucket.prefix + text) as Key),
      checkBuckets: () => {
        for (const { bucket } of members) checkBucket(bucket)
      },
      change: (versions, keys) => this.invoke(versions, keys),
      deadline: this.deadline,
      id,
      note,
    }
    // Gets that were called before this transaction must not see it.
    core.current.pausedReads.finish()
    const outcome = await runTransaction(core, call, this.signal).catch((error: unknown) => {
      const isInDoubt = error instanceof RingspunError && error.outcome === 'indeterminate'
      core.current.meter.transactionEnded(isInDoubt ? 'indeterminate' : 'refused', begunAt)
      throw error
    })
    core.current.meter.transactionEnded(outcome.result, begunAt)
    return this.resultOf(outcome)
  }

  private invoke(versions: Versions, keys: readonly Key[]): Writes | undefined | Promise<Writes | undefined> {
    const readAt = wall()
    this.readAt = readAt
    const values = this.members.map(({ bucket }, at) => {
      if (!holdsDataType(versions[at], readAt))
        return bucket.valuesOf(versions[at], false, undefined, readAt)[0]
      const reason = 'it holds a counter, map or set, and a transaction supports only plain values'
      throw keyFailure('update', keys[at] as Key, 'type-mismatch', {}, reason)
    })
    const { change } = this
    const returned = change(values, specialWrites)
    const take = (changes: unknown) => {
      this.keys = keys
      this.writes = this.writesOf(changes, versions, keys)
      return this.writes
    }
    const isAsync = typeof (returned as Promise<unknown> | undefined)?.then === 'function'
    return isAsync ? Promise.resolve(returned).then(take) : take(returned)
  }

  private writesOf(changes: unknown, versions: Versions, keys: readonly Key[]): Writes | undefined {
    if (changes === undefined) return undefined
    if (!Array.isArray(changes) || changes.length !== keys.length) {
      const got = Array.isArray(changes) ? `an array of ${changes.length}` : describe(changes)
      const reason = `the function of a transaction must return undefined or an array of ${keys.length}, one entry per key, got ${got}`
      throw new RingspunError('value-invalid', reason)
    }
    const writes = new Map<Key, Value | undefined>()
    // Keys with the same `ttl` must expire together.
    const writtenAt = wall()
    let bytes = 0
    for (const [at, { bucket }] of this.members.entries()) {
      if (changes[at] === undefined) continue
      const value = this.encode(bucket, changes[at], versions[at], writtenAt)
      writes.set(keys[at] as Key, value)
      bytes += value?.bytes.length ?? 0
      checkLimit('or more bytes of new values', bytes, this.core.current.valueBytesMax)
    }
    return writes
  }

  private encode(
    bucket: ClusterBucket<unknown>,
    given: unknown,
    old: StoredObject | undefined,
    writtenAt: Millis,
  ): Value | undefined {
    const { ttl } = bucket.identity.checkWritable()
    const { value, expiry } = given instanceof SpecialWrite ? given : { value: given, expiry: noOptions }
    if (expiry === undefined) return undefined
    const before = valueIn(old)
    const current = isLive(before, this.readAt) ? before.expires : 0
    const { expires } = modification(value, expiry, ttl, current, writtenAt)
    return { ...encodeValue(value, bucket.codec, this.core.current.valueBytesMax), expires }
  }

  private resultOf({ result, versions, tries }: TransactionOutcome): TransactionResult<unknown[]> {
    const writes = result === 'committed' ? this.writes : undefined
    const readAt = result === 'replayed' ? wall() : this.readAt
    const values = this.members.map(({ bucket }, at) => {
      const key = this.keys[at] as Key
      if (writes?.has(key) !== true) return bucket.valuesOf(versions[at], false, undefined, readAt)[0]
      this.core.current.meter.countWrite(bucket.internalKeys.counts)
      const value = writes.get(key)
      return value && decodeValue({ value: value.bytes, encoding: value.encoding }, bucket.codec)
    })
    return { written: result !== 'read', replayed: result === 'replayed', values, tries }
  }
}
