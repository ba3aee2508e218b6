// Random distributions for key popularity and for sizes. The first table lists the ones that a workload
// parameter can select.

import type { Random } from '../../base/random.js'

/** Each function draws an index in `0 <= index < items`. `exponent` is the Zipf exponent. */
const draws = {
  'scrambled-zipf': scrambledZipf,
  zipf,
  uniform,
  'hot-spot': (random: Random, items: number) => hotSpot(random, items),
  exponential: (random: Random, items: number) => exponential(random, items),
  sequential: (_random: Random, items: number, _exponent: number, client: number, clients: number) =>
    sequential(items, client, clients),
} as const satisfies Record<
  string,
  (random: Random, items: number, exponent: number, client: number, clients: number) => Draw
>

export type Popularity = keyof typeof draws

export const popularities = Object.keys(draws) as readonly Popularity[]

export function popularityDraw(
  popularity: Popularity,
  random: Random,
  items: number,
  exponent: number,
  { client, clients } = { client: 0, clients: 1 },
): Draw {
  return draws[popularity](random, items, exponent, client, clients)
}

// A Draw returns the next random number on each call: the index of a key, or a size.

export type Draw = () => number

// The uniform distribution, in which every index is equally likely.

/** Draws an index in `0 <= index < items`. */
export function uniform(random: Random, items: number): Draw {
  return () => Math.floor(random() * items)
}

// Cycles through all indexes in order. Several clients share one sequence by taking its indexes in turn.

export function sequential(items: number, client = 0, clients = 1): Draw {
  let next = client % items
  return () => {
    const index = next
    next = (index + clients) % items
    return index
  }
}

// The Zipf distribution: among `items` keys, the key of rank k (from 0) has a probability proportional to (k
// + 1)^-exponent.
//
// The sampling is exact for every exponent and for billions of keys. Ranks are divided into groups, each
// about 1/32 wider than the last. A draw picks a group as if all its ranks were as likely as its first, picks
// a rank in that group, and then corrects the error by rejection sampling. YCSB instead uses an approximation
// for exponents below 1 (Gray et al., SIGMOD 1994).

/** Index 0 is the most popular key. */
export function zipf(random: Random, items: number, exponent: number): Draw {
  const firsts = groupsOf(items)
  const groups = firsts.length - 1
  const widths = new Float64Array(groups)
  const weights = new Float64Array(groups)
  /** The probability of a group's last rank, relative to its first. */
  const least = new Float64Array(groups)
  for (let group = 0; group < groups; group++) {
    const first = firsts[group] as number
    const end = firsts[group + 1] as number
    widths[group] = end - first
    weights[group] = (end - first) * (first + 1) ** -exponent
    least[group] = ((first + 1) / end) ** exponent
  }
  const drawGroup = discrete(random, weights)
  return () => {
    for (;;) {
      const group = drawGroup()
      const first = firsts[group] as number
      const width = widths[group] as number
      if (width === 1) return first
      const rank = first + Math.floor(random() * width)
      const accepted = random()
      if (accepted < (least[group] as number)) return rank
      if (accepted < ((first + 1) / (rank + 1)) ** exponent) return rank
    }
  }
}

/** Returns the first rank of each group, followed by `items`. */
function groupsOf(items: number): Float64Array {
  const firsts: number[] = []
  for (let first = 0; first < items; first += Math.max(1, Math.floor(first / 32))) firsts.push(first)
  return Float64Array.from([...firsts, items])
}

// YCSB's scrambled Zipf distribution: ranks are drawn from ten billion items and hashed onto the keys. The
// most popular key gets 3.8% of the draws regardless of the number of keys, and the popular keys are
// scattered. Ranks map to the same keys as in YCSB.

const ranks = 10_000_000_000
/** Up to this limit, every step of `remainder64` stays within the safe integers. */
const itemsMax = 2 ** 37

export function scrambledZipf(random: Random, items: number, exponent: number): Draw {
  if (items > itemsMax) throw new RangeError(`${items} keys are more than ${itemsMax}`)
  const rank = zipf(random, ranks, exponent)
  return () => scramble(rank(), items)
}

/** Returns the absolute value of the FNV-1a hash of the 8 bytes of `rank`, modulo `items`. */
export function scramble(rank: number, items: number): number {
  let high = 0xcbf29ce4 | 0
  let low = 0x84222325 | 0
  let word = rank | 0
  for (let octet = 0; octet < 8; octet++) {
    if (octet === 4) word = Math.floor(rank / 0x1_0000_0000)
    low ^= word & 0xff
    word >>>= 8
    // Multiply by the FNV prime, 2^40 + 435.
    const carry = Math.floor(((low >>> 0) * 435) / 0x1_0000_0000)
    high = (Math.imul(high, 435) + carry + (low << 8)) | 0
    low = Math.imul(low, 435)
  }
  if (high < 0) {
    low = -low | 0
    high = low === 0 ? -high | 0 : ~high
  }
  return remainder64(high >>> 0, low >>> 0, items)
}

function remainder64(high: number, low: number, divisor: number): number {
  const upper = remainder(high, divisor)
  const middle = remainder(upper * 0x1_0000 + (low >>> 16), divisor)
  return remainder(middle * 0x1_0000 + (low & 0xffff), divisor)
}

/** Computes `dividend % divisor` for 0 <= dividend < 2^53. The `%` operator is slow beyond 32 bits. */
function remainder(dividend: number, divisor: number): number {
  const rest = dividend - Math.floor(dividend / divisor) * divisor
  return rest < 0 ? rest + divisor : rest
}

// The hot-spot distribution: a few hot keys get most of the draws. It is uniform within the hot keys and
// within the cold keys.

/** The first `hotKeys` fraction of the items gets the fraction `hotDraws` of the draws. */
export function hotSpot(random: Random, items: number, hotKeys = 0.2, hotDraws = 0.8): Draw {
  const hot = Math.max(1, Math.floor(items * hotKeys))
  const cold = items - hot
  return () =>
    cold === 0 || random() < hotDraws ? Math.floor(random() * hot) : hot + Math.floor(random() * cold)
}

// The exponential distribution: popularity falls by a constant factor from each index to the next.

/**
 * The first `keys` fraction of the items gets the fraction `draws` of all draws, as in YCSB. `count` returns
 * the current number of items, if that grows.
 */
export function exponential(
  random: Random,
  items: number,
  keys = 0.8571428571,
  draws = 0.95,
  count = () => items,
): Draw {
  const mean = (-items * keys) / Math.log(1 - draws)
  return () => {
    for (;;) {
      const index = Math.floor(-Math.log(1 - random()) * mean)
      if (index < count()) return index
    }
  }
}

// A Zipf distribution over a growing set of keys, in which the newest keys are the most popular.

/** `items()` returns the current number of keys. The key with the highest index is the newest. */
export function latest(random: Random, items: () => number, exponent: number): Draw {
  let ranks = 0
  let rank: Draw = () => 0
  return () => {
    const count = items()
    if (count > ranks) {
      // Leave room for more keys, so that the tables are not rebuilt for every new key. A rank whose key does
      // not exist yet is drawn again.
      ranks = Math.ceil(count * 1.25)
      rank = zipf(random, ranks, exponent)
    }
    for (;;) {
      const age = rank()
      if (age < count) return count - 1 - age
    }
  }
}

// A distribution with an arbitrary weight per index, using Walker's alias method with the tables of Vose
// (1991). A draw takes constant time, regardless of the number of weights.

/**
 * Draws index i with a probability proportional to `weights[i]`. No weight may be negative, and at least one
 * must be positive.
 */
export function discrete(random: Random, weights: ArrayLike<number>): Draw {
  const { length } = weights
  const { keep, other } = aliasTables(weights)
  return () => {
    const index = Math.floor(random() * length)
    return random() < (keep[index] as number) ? index : (other[index] as number)
  }
}

/** Builds the alias tables. A uniformly drawn index is kept with probability `keep`, or becomes `other`. */
function aliasTables(weights: ArrayLike<number>): {
  readonly keep: Float64Array
  readonly other: Uint32Array
} {
  const { length } = weights
  let sum = 0
  for (let i = 0; i < length; i++) sum += weights[i] as number
  const keep = Float64Array.from(weights, (weight) => (weight * length) / sum)
  const other = Uint32Array.from(weights, (_, index) => index)
  const underfull: number[] = []
  const overfull: number[] = []
  keep.forEach((share, index) => {
    ;(share < 1 ? underfull : overfull).push(index)
  })
  while (underfull.length > 0 && overfull.length > 0) {
    const small = underfull.pop() as number
    const large = overfull.at(-1) as number
    other[small] = large
    keep[large] = (keep[large] as number) - (1 - (keep[small] as number))
    if ((keep[large] as number) < 1) underfull.push(overfull.pop() as number)
  }
  // The remaining entries have a share of 1, apart from rounding errors.
  for (const index of [...underfull, ...overfull]) keep[index] = 1
  return { keep, other }
}

// The generalized Pareto distribution: most values are small, and a few are very large.

export interface Pareto {
  /** The minimum value. */
  readonly location: number
  readonly scale: number
  /** Must be positive. */
  readonly shape: number
}

export function pareto(random: Random, { location, scale, shape }: Pareto): Draw {
  // x^-shape is computed as e^(-shape log x), which is twice as fast as the power operator.
  return () => location + (scale * (Math.exp(-shape * Math.log(1 - random())) - 1)) / shape
}

// The generalized extreme value distribution: most sizes are near a typical value, and a few are large.

interface ExtremeValue {
  readonly location: number
  readonly scale: number
  /** Must not be 0. */
  readonly shape: number
}

/** Returns the quantile: the value below which the fraction `share` of all values lie, for 0 <= share < 1. */
export function extremeValueAt({ location, scale, shape }: ExtremeValue, share: number): number {
  // x^-shape is computed as e^(-shape log x), which is twice as fast as the power operator.
  const rest = -Math.log(Math.max(share, Number.MIN_VALUE))
  return location + (scale * (Math.exp(-shape * Math.log(rest)) - 1)) / shape
}
