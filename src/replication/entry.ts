// The format in which the home stores a key and its object:
//
//     u8 format, varint length, `bucket NUL key`, the object (core/versions/object-codec.ts)
//
// Hosts have different hash seeds, and may keep different numbers of replicas of a bucket. The object's
// checksum is therefore seeded with a hash that every host can compute, and its values are marked as having
// one replica, on disk. The receiving host applies its own mode.

import { hash } from 'node:crypto'
import { onlyMalformed, Reader, Writer } from '../base/bytes.js'
import { crc32 } from '../base/crc.js'
import type { Millis } from '../base/units.js'
import { withPlace } from '../core/versions/mode.js'
import type { Sibling, StoredObject, Timestamp } from '../core/versions/object.js'
import { decodeObject, encodeObject } from '../core/versions/object-codec.js'
import type { HomedKey, HomeKey } from './home.js'

const format = 1
const homeKeyBytes = 16
const scratchBytes = 4_096
const scratch = new Writer(scratchBytes)

export interface KeyedObject {
  readonly key: HomedKey
  readonly object: StoredObject
  /** The home stores this beside the entry's bytes (lifetime.ts). */
  readonly lastExpiry?: Millis | undefined
}

export function homeKeyOf(key: HomedKey): HomeKey {
  return hash('sha256', Buffer.from(key, 'latin1'), 'buffer').toString('base64url', 0, homeKeyBytes)
}

export function encodeEntry(key: HomedKey, object: StoredObject): Uint8Array {
  const name = Buffer.from(key, 'latin1')
  const sealed = encodeObject(withPlace(object, false, 1), crc32(name))
  scratch.shrink(scratchBytes)
  scratch.u8(format)
  scratch.varint(name.length)
  scratch.raw(name)
  scratch.raw(sealed)
  return scratch.copy()
}

/** Decodes an entry. Returns undefined if it is corrupt. */
export function readEntry(bytes: Uint8Array): KeyedObject | undefined {
  try {
    const reader = new Reader(bytes)
    if (reader.u8() !== format) return undefined
    const name = reader.raw(reader.varint())
    const key = name.toString('latin1')
    if (key.indexOf('\0') <= 0) return undefined
    const { clock, siblings } = decodeObject(reader.raw(reader.rest), crc32(name))
    // Drop the encoded form, because its checksum uses the home's seed.
    return { key, object: { clock, siblings } }
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
}

/** Returns the key of an entry, without decoding or verifying its object. */
export function keyOfEntry(bytes: Uint8Array): HomedKey | undefined {
  try {
    const reader = new Reader(bytes)
    return reader.u8() === format ? reader.raw(reader.varint()).toString('latin1') : undefined
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
}

/**
 * Returns a fingerprint of an object's versions: two objects with the same fingerprint have the same values.
 * Version clocks are left out, because each writer prunes them independently and two hosts' clocks may never
 * match.
 */
export function versionsOf({ siblings }: StoredObject): string {
  return siblings.length === 1 ? versionOf(siblings[0] as Sibling) : siblings.map(versionOf).join(' ')
}

function versionOf({ dot, stamp, expires, deleted, value }: Sibling): string {
  return `${dot.actor}.${dot.counter}.${stamp}.${expires}.${deleted ? 'd' : crc32(value)}`
}

export function leastTimestamp({ siblings }: StoredObject): Timestamp {
  return siblings.reduce((least, { stamp }) => Math.min(least, stamp), Number.POSITIVE_INFINITY)
}
