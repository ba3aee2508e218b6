// Self-describing values for the tests of the object buffer. Each contains the key's number, a version, its
// length, a fill pattern and a checksum, so that a torn, misplaced or stale value is detected.

import { crc32 } from 'node:zlib'
import type { Key } from '../../../dist/base/units.js'
import { hashKey } from '../../../dist/core/ring/hash.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'

/** The minimum size of a value. */
export const valueBytesMin = 16

const keys = new Map<number, Key>()
const hashes = new Map<number, number>()

export function keyOf(number: number): Key {
  let key = keys.get(number)
  if (key === undefined) {
    key = makeKey(number)
    keys.set(number, key)
  }
  return key
}

function makeKey(number: number): Key {
  // Lengths of 8 to 23, and a few long ones.
  const tail = number % 13 === 0 ? 'x'.repeat(60 + (number % 200)) : 'x'.repeat(number % 16)
  return `b\0${String(number).padStart(6, '0')}${tail}` as Key
}

export function hashOf(number: number): number {
  let hash = hashes.get(number)
  if (hash === undefined) {
    hash = makeHash(number)
    hashes.set(number, hash)
  }
  return hash
}

function makeHash(number: number): number {
  // Every seventh key has the hash of another one.
  return hashKey([7, 9], keyOf(number % 7 === 0 ? 1_000_000 + (number % 3) : number))
}

/** Returns the key in the form that a reader takes. `cut` is the length of its head. */
export function soughtOf(number: number, cut = 2): KeyWords {
  const key = keyOf(number)
  const sought = new KeyWords(key.slice(0, cut))
  sought.pack(key.slice(cut))
  sought.hash = hashOf(number)
  return sought
}

export function makeValue(number: number, version: number, length: number): Buffer {
  const value = Buffer.alloc(Math.max(valueBytesMin, length), (number * 31 + version * 7) & 0xff)
  value.writeUInt32LE(number, 0)
  value.writeUInt32LE(version, 4)
  value.writeUInt32LE(value.length, 8)
  value.writeUInt32LE(checksum(value), 12)
  return value
}

function checksum(value: Buffer): number {
  return (crc32(value.subarray(0, 12)) ^ crc32(value.subarray(16))) >>> 0
}

/** Returns the version, or -1 if the bytes are not an intact value of this key. */
export function versionOf(number: number, bytes: Uint8Array): number {
  const value = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (value.length < valueBytesMin || value.readUInt32LE(8) !== value.length) return -1
  if (value.readUInt32LE(0) !== number || value.readUInt32LE(12) !== checksum(value)) return -1
  return value.readUInt32LE(4)
}

/** The check passed to `adopt`. Returns whether the value is intact and stored under its own key. */
export function isWhole(key: Key, hash: number, bytes: Uint8Array): boolean {
  const number = Number(key.slice(2, 8))
  return keyOf(number) === key && hashOf(number) === hash && versionOf(number, bytes) >= 0
}
