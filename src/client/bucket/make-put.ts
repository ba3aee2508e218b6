// Builds the put request of a write, for buckets and data types.

import { crc32 } from '../../base/crc.js'
import { RingspunError } from '../../base/errors.js'
import { isOfCache } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { ClientPut, type Put } from '../../core/protocol/write.js'
import type { BucketProperties, KeyInput, WriteOptions } from '../api/api.js'
import { splitKey } from '../arguments/keys.js'
import { timeoutMsDefault } from '../arguments/option-checks.js'
import { checkExactWrite, checkQuorum } from '../arguments/options.js'
import type { BackgroundCore, ClusterCore } from '../cluster/core.js'
import { readContext } from '../home/homed-contexts.js'
import { checkKeyFits } from '../home/value-limit.js'
import type { EncodedValue } from '../values/codec.js'
import type { BucketKeys } from './bucket-keys.js'
import { type PutIntent, plainChange } from './change.js'

/** Builds a put. It validates the quorums, the key, the value and the context, in that order. */
export function makePut<W extends PutIntent>(
  core: ClusterCore,
  internalKeys: BucketKeys,
  properties: BucketProperties,
  key: KeyInput,
  options: WriteOptions,
  intent: W,
  encode: (intent: W) => EncodedValue,
): Put {
  const { n, r, conflicts, durability, clockEntries, exact = false } = properties
  const w = options.w === undefined ? properties.w : checkQuorum('w', options.w, n)
  const dw = options.dw === undefined ? Math.min(properties.dw, w) : checkQuorum('dw', options.dw, w)
  const given = options.pw === undefined ? 0 : checkQuorum('pw', options.pw, w)
  const pw = exact ? checkExactWrite(w, dw, properties) : given
  const internal = internalKeys.internal(internalKeys.prepare(key))
  const { hash } = internalKeys.words
  const { encoding, bytes: value } = encodeFor(internal, intent, encode)
  const checksum = crc32(value, hash)
  const seen = readContext(core, internal, hash, options.context)
  // A cache's clear removes the entries that the thread has set before it, awaited or not.
  const followsClear = !isOfCache(internal)
  const needs = {
    exact,
    conflicts,
    n,
    r,
    w,
    dw,
    pw,
    level: durability,
    clockEntriesMax: clockEntries,
    followsClear,
  }
  const put = new ClientPut({ key: internal, hash }, intent, { value, encoding, checksum }, seen, needs)
  if (properties.home === 'all') checkKeyFits(core, put)
  return put
}

/** The encoder's frames fill the stack trace, so its errors get the bucket and the key as details. */
function encodeFor<W>(internal: Key, intent: W, encode: (intent: W) => EncodedValue): EncodedValue {
  try {
    return encode(intent)
  } catch (error) {
    const { bucket, key } = splitKey(internal)
    if (error instanceof RingspunError)
      Object.assign(error.details, { bucket, key: Buffer.from(key).toString() })
    throw error
  }
}

export function withValue(put: Put, value: Uint8Array): Put {
  return new ClientPut(put, put, { value, encoding: 0, checksum: crc32(value, put.hash) }, put, put)
}

const merging: PutIntent = { ...plainChange, change: 'merge' }

type MergeNeeds = Pick<Put, 'conflicts' | 'n' | 'r' | 'w' | 'dw' | 'pw' | 'level' | 'clockEntriesMax'>

export function mergingPut(key: Pick<Put, 'key' | 'hash'>, value: Uint8Array, needs: MergeNeeds): Put {
  const encoded = { value, encoding: 0, checksum: crc32(value, key.hash) }
  const seen = { context: undefined, coordinator: 0 }
  return new ClientPut(key, merging, encoded, seen, { ...needs, exact: false })
}

/** Asks the replicas to merge an encoded object into theirs, keeping its versions and emitting no event. */
export function mergeObject(
  core: BackgroundCore,
  key: Pick<Put, 'key' | 'hash'>,
  value: Uint8Array,
  needs: Omit<MergeNeeds, 'pw'>,
): Promise<void> {
  const put = mergingPut(key, value, { ...needs, pw: 0 })
  // Merges commute, so they bypass the key's write queue.
  const timeoutMs = Math.max(timeoutMsDefault, core.current.timeoutMs)
  return core.current.requests.sendFor(put, timeoutMs, undefined, () => undefined)
}
