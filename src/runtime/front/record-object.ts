// Encodes a record of the cache front as the object that its node stores.

import { withMode } from '../../core/versions/mode.js'
import type { Timestamp } from '../../core/versions/object.js'
import { encodeFresh } from '../../core/versions/object-codec.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import type { FrontRecord } from './slots.js'

/** Raw bytes, with one replica in memory. */
const encoding = withMode(0, 'last-write-wins', true, 1)
const nothing = Buffer.alloc(0)

/** Encodes a record as a last-write-wins object. */
export function objectOf(
  { hash, value, expires }: Pick<FrontRecord, 'hash' | 'value' | 'expires'>,
  stamp: Timestamp,
): Uint8Array {
  // The timestamps of a key are unique. Unlike a counter, they also give every dot the same size.
  const dot = { actor: stamp, counter: 1 }
  const sibling = { dot, stamp, expires, deleted: value === undefined, encoding, value: value ?? nothing }
  return encodeFresh(sibling, timestampSeconds(stamp), hash)
}

/** The size of an empty object, without and with an expiry. */
let emptyBytes: number[] | undefined

export function objectBytesOf({ value, expires }: FrontRecord): number {
  emptyBytes ??= [0, 1].map((at) => objectOf({ hash: 0, value: nothing, expires: at }, 1).length)
  return (emptyBytes[expires === 0 ? 0 : 1] as number) + (value?.length ?? 0)
}
