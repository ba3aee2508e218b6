// How popular the keys are: the distributions that a workload can be set to.

import type { Random } from '../../base/random.js'

/** Each draws an index in `0 <= index < items`. `exponent` is that of Zipf's law. */
const draws = {
  'scrambled-zipf': scrambledZipf,
  zipf,
  uniform,
  'hot-spot': (random: Random, items: number) => hotSpot(random, items),
  exponential: (random: Random, items: number) => exponential(random, items),
  sequential: (_random: Random, items: number) => sequential(items),
} as const satisfies Record<string, (random: Random, items: number, exponent: number) => Draw>

type Popularity = keyof typeof draws

export const popularities = Object.keys(draws) as readonly Popularity[]

export function popularityDraw(
  popularity: Popularity,
  random: Random,
  items: number,
  exponent: number,
): Draw {
  return draws[popularity](random, items, exponent)
}

// A draw gives one random number after the other: the index of a key, or a size.

export type Draw = () => number

// Each index comes with the same probability.

/** 0 <= index < items. */
export function uniform(random: Random, items: number): Draw {
  return () => Math.floor(random() * items)
}

// All indexes in turn, again and again.

export function sequential(items: number): Draw {
  let next = 0
  return () => {
    const index = next
    next = index + 1 === items ? 0 : index + 1
    return index
  }
}

// Zipf's law: of `items` keys, the one of rank k (from 0) is drawn with probability (k + 1)^-exponent / sum of all.
//
// Exact for every exponent and for billions of keys. Ranks are in groups that grow by a thirty-second. A draw takes a group by the
// probability of its first rank, then one of its ranks, and rejects it as often as that one is less probable. YCSB approximates the
// law instead (Gray et al., SIGMOD 1994), for exponents below 1.

/** The key of index 0 is the most popular. */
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

/** The first rank of each group, and `items` at the end. */
function groupsOf(items: number): Float64Array {
  const firsts: number[] = []
  for (let first = 0; first < items; first += Math.max(1, Math.floor(first / 32))) firsts.push(first)
  return Float64Array.from([...firsts, items])
}

// Zipf's law as YCSB spreads it: ranks come from ten billion items and are hashed onto the keys. The most popular key gets 3.8 %
// of the draws, however many keys there are, and popular keys lie anywhere. Which key a rank becomes is the same as in YCSB.

const ranks = 10_000_000_000
/** Below it, no step of `remainder64` leaves the exact integers. */
const itemsMax = 2 ** 37

export function scrambledZipf(random: Random, items: number, exponent: number): Draw {
  if (items > itemsMax) throw new RangeError(`${items} keys are more than ${itemsMax}`)
  const rank = zipf(random, ranks, exponent)
  return () => scramble(rank(), items)
}

/** The FNV-1a hash of the 8 bytes of `rank`, without its sign, modulo `items`. */
export function scramble(rank: number, items: number): number {
  let high = 0xcbf29ce4 | 0
  let low = 0x84222325 | 0
  let word = rank | 0
  for (let octet = 0; octet < 8; octet++) {
    if (octet === 4) word = Math.floor(rank / 0x1_0000_0000)
    low ^= word & 0xff
    word >>>= 8
    // Times 2^40 + 435, the prime of FNV.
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

/** `dividend % divisor`, for 0 <= dividend < 2^53: `%` is slow beyond 32 bits. */
function remainder(dividend: number, divisor: number): number {
  const rest = dividend - Math.floor(dividend / divisor) * divisor
  return rest < 0 ? rest + divisor : rest
}

// A few hot keys get most of the draws; within each group all keys are alike.

/** The first `hotKeys` (a share of the items) get the share `hotDraws` of the draws. */
export function hotSpot(random: Random, items: number, hotKeys = 0.2, hotDraws = 0.8): Draw {
  const hot = Math.max(1, Math.floor(items * hotKeys))
  const cold = items - hot
  return () =>
    cold === 0 || random() < hotDraws ? Math.floor(random() * hot) : hot + Math.floor(random() * cold)
}

// Indexes whose popularity falls by the same factor from each to the next.

/** The first `keys` (a share of the items) get the share `draws` of all draws, as in YCSB. */
export function exponential(random: Random, items: number, keys = 0.8571428571, draws = 0.95): Draw {
  const mean = (-items * keys) / Math.log(1 - draws)
  return () => {
    for (;;) {
      const index = Math.floor(-Math.log(1 - random()) * mean)
      if (index < items) return index
    }
  }
}

// The newest keys are the most popular, by Zipf's law, while keys are added.

/** `items()` says how many keys exist now; the one of the highest index is the newest. */
export function latest(random: Random, items: () => number, exponent: number): Draw {
  let ranks = 0
  let rank: Draw = () => 0
  return () => {
    const count = items()
    if (count > ranks) {
      // Room for more keys: the tables need not be made for each. Ranks of keys that do not exist yet are drawn again.
      ranks = Math.ceil(count * 1.25)
      rank = zipf(random, ranks, exponent)
    }
    for (;;) {
      const age = rank()
      if (age < count) return count - 1 - age
    }
  }
}

// Draws an index with a probability of its own: the alias method of Walker, with the tables of Vose (1991). A draw takes the
// same time for any number of weights.

/** Index i comes with probability `weights[i]` / sum of all. Weights are 0 or more, and one of them is more. */
export function discrete(random: Random, weights: ArrayLike<number>): Draw {
  const { length } = weights
  const { keep, other } = aliasTables(weights)
  return () => {
    const index = Math.floor(random() * length)
    return random() < (keep[index] as number) ? index : (other[index] as number)
  }
}

/** Each index is drawn alike, kept with probability `keep`, and exchanged for `other` else. */
function aliasTables(weights: ArrayLike<number>): {
  readonly keep: Float64Array
  readonly other: Uint32Array
} {
  const { length } = weights
  let sum = 0
  for (let i = 0; i < length; i++) sum += weights[i] as number
  const keep = Float64Array.from(weights, (weight) => (weight * length) / sum)
  const other = Uint32Array.from(weights, (_, index) => index)
  const poor: number[] = []
  const rich: number[] = []
  keep.forEach((share, index) => {
    ;(share < 1 ? poor : rich).push(index)
  })
  while (poor.length > 0 && rich.length > 0) {
    const taker = poor.pop() as number
    const giver = rich.at(-1) as number
    other[taker] = giver
    keep[giver] = (keep[giver] as number) - (1 - (keep[taker] as number))
    if ((keep[giver] as number) < 1) poor.push(rich.pop() as number)
  }
  // What is left has a share of 1, but for rounding.
  for (const index of [...poor, ...rich]) keep[index] = 1
  return { keep, other }
}

// The generalised Pareto distribution: most values are small, and a few are very large.

export interface Pareto {
  /** The least value. */
  readonly location: number
  readonly scale: number
  /** Above 0. */
  readonly shape: number
}

export function pareto(random: Random, { location, scale, shape }: Pareto): Draw {
  // x^-shape = e^(-shape log x): twice as fast as a power.
  return () => location + (scale * (Math.exp(-shape * Math.log(1 - random())) - 1)) / shape
}

// The generalised extreme value distribution: sizes around a usual one, with a few large ones.

interface ExtremeValue {
  readonly location: number
  readonly scale: number
  /** Not 0. */
  readonly shape: number
}

/** The value that a share of all values stays below: 0 <= share < 1. */
export function extremeValueAt({ location, scale, shape }: ExtremeValue, share: number): number {
  // x^-shape = e^(-shape log x): twice as fast as a power.
  const rest = -Math.log(Math.max(share, Number.MIN_VALUE))
  return location + (scale * (Math.exp(-shape * Math.log(rest)) - 1)) / shape
}
