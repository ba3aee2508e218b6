// Seeded random numbers for everything that must be reproducible. The generator is xoshiro128** (Blackman and
// Vigna), which uses only integer arithmetic, so a seed gives the same numbers on every engine. It is not
// cryptographically secure.

/** Returns numbers in [0, 1). Pure code has a generator injected, and never calls `Math.random`. */
export type Random = () => number

/** Mixes a seed and a stream number into 32 bits (the finalizer of MurmurHash3, public domain). */
function mix(seed: number, stream: number): number {
  let h = (seed ^ Math.imul(stream, 0x9e3779b1)) >>> 0
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
  return (h ^ (h >>> 16)) >>> 0
}

/** Creates a generator. A seed's streams are independent, so removing one does not affect the others. */
export function seededRandom(seed: number, stream = 0): Random {
  let a = mix(seed, stream * 4 + 1) | 1
  let b = mix(seed, stream * 4 + 2)
  let c = mix(seed, stream * 4 + 3)
  let d = mix(seed, stream * 4 + 4)
  return () => {
    const scrambled = Math.imul(rotate(Math.imul(b, 5), 7), 9) >>> 0
    const shifted = b << 9
    c ^= a
    d ^= b
    b ^= c
    a ^= d
    c ^= shifted
    d = rotate(d, 11)
    return scrambled / 0x1_0000_0000
  }
}

function rotate(value: number, by: number): number {
  return (value << by) | (value >>> (32 - by))
}

/** Returns an integer in [0, below). */
export function randomBelow(random: Random, below: number): number {
  return Math.floor(random() * below)
}

/** Returns a uniformly shuffled copy. */
export function shuffled<T>(items: readonly T[], random: Random): T[] {
  const mixed = [...items]
  for (let i = mixed.length - 1; i > 0; i--) {
    const j = randomBelow(random, i + 1)
    const item = mixed[i] as T
    mixed[i] = mixed[j] as T
    mixed[j] = item
  }
  return mixed
}
