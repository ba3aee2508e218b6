// The signature of a stored object is the 64-bit hash that goes into its partition's tree. Dynamo 4.7 hashes
// values, but we hash versions, because equal versions imply equal objects and a version is only a few bytes.
// The signature mixes the object's checksum (which covers its clock, dots and value), the bytes that hold the
// newest timestamp or the first actor, the length, and the key's hash. That reads a dozen bytes, whatever the
// size of the value.
//
// Invariant: equal bytes under equal keys have equal signatures. Two different objects collide with a
// probability of about 2^-64, and at worst 2^-32. A read still detects such a difference.

import { int32At } from '../../base/bytes.js'

/** An object's signature. (0, 0) means that there is no object. */
export interface Signature {
  high: number
  low: number
}

/** A signature together with the object's replica count. */
export interface RowSignature extends Signature {
  replicaCount: number
}

const fewestBytes = 16

/** Writes the signature of an encoded object to `into`, or (0, 0) if there is no object. */
export function sign(encoded: Uint8Array | undefined, keyHash: number, into: Signature): void {
  if (encoded !== undefined) return signAt(encoded, 0, encoded.length, keyHash, into)
  into.high = 0
  into.low = 0
}

/** Like `sign`, for an object within a larger array. */
export function signAt(
  bytes: Uint8Array,
  start: number,
  end: number,
  keyHash: number,
  into: Signature,
): void {
  const length = end - start
  const sum = length >= 4 ? int32At(bytes, end - 4) : 0
  const early = length >= fewestBytes ? int32At(bytes, start + 4) : 0
  const later = length >= fewestBytes ? int32At(bytes, start + 8) : 0
  let high = mix(sum ^ 0x9e3779b9)
  high = mix(high ^ early)
  high = mix(high ^ keyHash)
  let low = mix(sum ^ 0x85ebca6b ^ length)
  low = mix(low ^ later)
  low = mix(low ^ Math.imul(keyHash, 0xcc9e2d51))
  into.high = high
  // (0, 0) is reserved.
  into.low = (low | Number((high | low) === 0)) >>> 0
}

/** The finalizer of MurmurHash3: each input bit flips half of the output bits on average. */
function mix(value: number): number {
  let x = value >>> 0
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b)
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35)
  return (x ^ (x >>> 16)) >>> 0
}
