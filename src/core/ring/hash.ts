// Hashes a key to its position on the ring with HalfSipHash-2-4 (Aumasson and Bernstein's SipHash on 32-bit
// words), which has a 64-bit key and a 32-bit output. Dynamo 4.2 uses MD5 (see `md5Position`), but calling it
// from Node.js costs more than a whole read. The hash has a secret key, because a client could otherwise
// choose keys that all fall into one partition.
//
// Invariant: the hash depends only on the seed and the key. It is the same on every thread, engine and byte
// order.

import { createHash } from 'node:crypto'
import { KeyWords } from './key-words.js'

/**
 * The hash function's 64-bit key, as its low and high words. Each is an integer with 0 <= x < 2^32. The seed
 * is a cluster secret.
 */
export type HashSeed = readonly [number, number]

const scratch = new KeyWords()

/** Hashes a key that has one byte per character. 0 <= hash < 2^32. */
export function hashKey(seed: HashSeed, key: string): number {
  scratch.pack(key)
  return hashWords(seed, scratch)
}

/** Like `hashKey`, for a packed key. */
export function hashWords(seed: HashSeed, { words, length }: KeyWords): number {
  const last = length >>> 2
  let v0 = seed[0] | 0
  let v1 = seed[1] | 0
  let v2 = v0 ^ 0x6c796765
  let v3 = v1 ^ 0x74656462
  for (let at = 0; at <= last; at++) {
    // The last word holds the remaining bytes and, in its highest byte, the length.
    const word = at < last ? (words[at] as number) : (words[at] as number) | (length << 24)
    v3 ^= word
    // Two rounds, unrolled: a loop costs 5 to 8 percent more.
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
    v0 ^= word
  }
  v2 ^= 0xff
  for (let round = 0; round < 4; round++) {
    v0 = (v0 + v1) | 0
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
    v2 = (v2 + v3) | 0
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
    v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
    v2 = (v2 + v1) | 0
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
    v2 = (v2 << 16) | (v2 >>> 16)
  }
  return (v1 ^ v3) >>> 0
}

// The paper's hash: a key's position is the first 32 bits of its MD5 (Dynamo 4.1: "MD5 hashing on the key to
// generate a 128-bit identifier"). 32 bits are enough to distinguish 65,536 partitions.
//
// MD5 has no seed, so a client can choose keys that all fall into one partition. Use it to match the
// positions of another Dynamo, never with untrusted clients.

/** Returns the first four bytes, big-endian, of a one-byte-per-character key's MD5. 0 <= position < 2^32. */
export function md5Position(key: string): number {
  return createHash('md5').update(key, 'latin1').digest().readUInt32BE(0)
}
