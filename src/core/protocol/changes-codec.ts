// The encoding of the changes in a `changes` message. The first form is for clients that watch events, and
// the second for clients that watch copies.
//
//     u8 kind and flags, u8 replica, u8 copies, f64 timestamp, u32 high, u32 low, varint length, key
//     u8 flags, f64 timestamp, varint length, key

import { Malformed, Reader, type Writer } from '../../base/bytes.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Timestamp } from '../versions/object.js'

export type ChangeKind = 'put' | 'delete' | 'expire'

/**
 * Whether a write changed the values on the reporting replica. That is 'unknown' for a hint. A `put` with
 * 'sibling-expired' is not a write: one value has expired, and the key has others.
 */
export type ChangeEffect = 'changed' | 'unchanged' | 'unknown' | 'sibling-expired'

/** A change reported by one replica: this version of the key has been stored or has expired there. */
export interface ReportedChange {
  readonly kind: ChangeKind
  /** The default is 'changed'. */
  readonly effect?: ChangeEffect
  readonly key: Key
  /** The replica's node or, for a hint, its owner. */
  readonly replica: NodeId
  /** The object's replica count. */
  readonly copies: number
  /** Whether a repair or transfer delivered a version that was written long ago. */
  readonly isOld: boolean
  /** The timestamp of the latest version. */
  readonly stamp: Timestamp
  /** The signature of the stored object, which is equal on all replicas that hold the same object. */
  readonly high: number
  readonly low: number
}

const kinds: readonly ChangeKind[] = ['put', 'delete', 'expire']
const kindBits = 3
const oldFlag = 4
const copyFlags = 8
const effects: readonly ChangeEffect[] = ['changed', 'unchanged', 'unknown', 'sibling-expired']
const effectShift = 4

export function writeChange(writer: Writer, change: ReportedChange): void {
  const { kind, effect = 'changed', key, replica, copies, isOld, stamp, high, low } = change
  writer.u8(kinds.indexOf(kind) | (isOld ? oldFlag : 0) | (effects.indexOf(effect) << effectShift))
  writer.u8(replica)
  writer.u8(copies)
  writer.f64(stamp)
  writer.u32(high)
  writer.u32(low)
  writer.varint(key.length)
  writer.latin1(key)
}

export function writeCopy(writer: Writer, key: Key, stamp: Timestamp): void {
  writer.u8(copyFlags)
  writer.f64(stamp)
  writer.varint(key.length)
  writer.latin1(key)
}

/** Decodes the changes. Throws `Malformed` for bytes that `writeChange` and `writeCopy` did not produce. */
export function readChanges(
  bytes: Uint8Array,
  visit: (change: ReportedChange) => void,
  visitCopy: (key: Key, stamp: Timestamp) => void,
): void {
  const reader = new Reader(bytes)
  while (reader.rest > 0) {
    const flags = reader.u8()
    if (flags === copyFlags) {
      const stamp = reader.f64()
      visitCopy(reader.latin1(reader.varint()) as Key, stamp)
      continue
    }
    const kind = kinds[flags & kindBits]
    const effect = effects[flags >>> effectShift]
    if (kind === undefined || effect === undefined || (flags & copyFlags) !== 0)
      throw new Malformed('unknown kind of change')
    visit({
      kind,
      effect,
      isOld: (flags & oldFlag) !== 0,
      replica: reader.u8(),
      copies: reader.u8(),
      stamp: reader.f64(),
      high: reader.u32(),
      low: reader.u32(),
      key: reader.latin1(reader.varint()) as Key,
    })
  }
}
