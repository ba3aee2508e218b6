// A fast checksum over words in memory. It takes a third of the time of a table-driven CRC-32, whose tables
// must also be in the CPU's L1 cache. It detects words that have changed since it was computed. Use `crc32`
// for data on disk or from another thread.
//
// Each word is mixed in with invertible steps (xor, rotation, odd factor), so a change within one word always
// changes the sum, and other changes do so with a probability of 1 - 2^-32. There are four lanes, because
// each step depends on the previous one in its lane.

/** 2^32 / golden ratio, odd. */
const factor = 0x9e3779b1

export function wordSum(words: Int32Array, start: number, end: number): number {
  let a = end - start
  let b = 1
  let c = 2
  let d = 3
  let at = start
  for (; at + 3 < end; at += 4) {
    a = Math.imul(((a << 5) | (a >>> 27)) ^ (words[at] as number), factor)
    b = Math.imul(((b << 5) | (b >>> 27)) ^ (words[at + 1] as number), factor)
    c = Math.imul(((c << 5) | (c >>> 27)) ^ (words[at + 2] as number), factor)
    d = Math.imul(((d << 5) | (d >>> 27)) ^ (words[at + 3] as number), factor)
  }
  for (; at < end; at++) a = Math.imul(((a << 5) | (a >>> 27)) ^ (words[at] as number), factor)
  return a ^ ((b << 8) | (b >>> 24)) ^ ((c << 16) | (c >>> 16)) ^ ((d << 24) | (d >>> 8))
}
