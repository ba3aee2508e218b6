// Checks that the random distributions match their exact probabilities.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import {
  type Draw,
  discrete,
  exponential,
  extremeValueAt,
  hotSpot,
  latest,
  pareto,
  scramble,
  scrambledZipf,
  sequential,
  uniform,
  zipf,
} from '../../../dist/lab/load/draws.js'
import { misfit, shares } from './chi-square.js'

const draws = 400_000

function zipfShares(items: number, exponent: number): number[] {
  return shares(Array.from({ length: items }, (_, rank) => (rank + 1) ** -exponent))
}

describe('the chi-square test', () => {
  it('detects an exponent that is off by 0.02', () => {
    expect(misfit(zipf(seededRandom(1), 1000, 0.99), zipfShares(1000, 0.97), draws)).toBeGreaterThan(4)
  })
})

describe('Zipf', () => {
  for (const [items, exponent] of [
    [1, 0.99],
    [2, 0.99],
    [50, 0.99],
    [1000, 0.99],
    [100_000, 0.99],
    [1000, 0.5],
    [1000, 1],
    [100_000, 1.2],
    [1000, 2.5],
    [1000, 0],
  ] as const) {
    it(`matches the distribution for ${items} keys at exponent ${exponent}`, () => {
      const draw = zipf(seededRandom(7), items, exponent)
      if (items === 1) expect([draw(), draw()]).toEqual([0, 0])
      else expect(misfit(draw, zipfShares(items, exponent), draws)).toBeLessThan(4)
    })
  }
})

describe('scrambled Zipf', () => {
  it('hashes ranks as YCSB does', () => {
    // The first keys of YCSB are user6284781860667377211 and user8517097267634966620.
    expect(scramble(0, 2 ** 37)).toBe(Number(6284781860667377211n % 2n ** 37n))
    expect(scramble(1, 1000)).toBe(620)
    expect(scramble(9_999_999_999, 1_000_003)).toBe(Number(fnv(9_999_999_999n) % 1_000_003n))
  })

  it('gives the most popular key 3.8% of the draws, for any number of keys', () => {
    for (const items of [10_000, 1_000_000]) {
      const draw = scrambledZipf(seededRandom(3), items, 0.99)
      const hottest = scramble(0, items)
      let hits = 0
      for (let i = 0; i < draws; i++) if (draw() === hottest) hits++
      expect(hits / draws).toBeCloseTo(1 / 26.469, 2)
    }
  })
})

/** A simple reference implementation of the FNV hash, with 64-bit integers. */
function fnv(value: bigint): bigint {
  let hash = 0xcbf29ce484222325n
  for (let octet = 0n; octet < 8n; octet++) {
    hash = BigInt.asUintN(64, (hash ^ ((value >> (8n * octet)) & 0xffn)) * 0x100000001b3n)
  }
  const signed = BigInt.asIntN(64, hash)
  return signed < 0n ? -signed : signed
}

describe('other distributions', () => {
  it('uniform', () => {
    expect(misfit(uniform(seededRandom(1), 1000), new Array(1000).fill(0.001), draws)).toBeLessThan(4)
  })

  it('discrete, with weights of 0', () => {
    const weights = [5, 0, 1, 1000, 0.5, 0, 30]
    const draw = discrete(seededRandom(1), weights)
    expect(misfit(draw, shares(weights), draws)).toBeLessThan(4)
    for (let i = 0; i < 1000; i++) expect([1, 5]).not.toContain(draw())
  })

  it('hot spot: 80 % of the draws go to 20 % of the keys', () => {
    const expected = Array.from({ length: 50 }, (_, index) => (index < 10 ? 0.8 / 10 : 0.2 / 40))
    expect(misfit(hotSpot(seededRandom(1), 50), expected, draws)).toBeLessThan(4)
    expect(hotSpot(seededRandom(1), 1)()).toBe(0)
  })

  it('exponential: 95% of the draws go to 86% of the keys, ignoring draws beyond the last key', () => {
    const fall = 0.05 ** (1 / (100 * 0.8571428571))
    const expected = shares(Array.from({ length: 100 }, (_, index) => fall ** index))
    expect(misfit(exponential(seededRandom(1), 100), expected, draws)).toBeLessThan(4)
  })

  it('sequential', () => {
    const draw = sequential(3)
    expect(Array.from({ length: 7 }, draw)).toEqual([0, 1, 2, 0, 1, 2, 0])
  })

  it('latest: the newest key is the most popular, while keys are added', () => {
    let items = 100
    const draw = latest(seededRandom(1), () => items, 0.99)
    for (; items < 1000; items += 13) expect(draw()).toBeLessThan(items)
    const ages = () => items - 1 - draw()
    expect(misfit(ages, zipfShares(items, 0.99), draws)).toBeLessThan(4)
  })
})

describe('sizes', () => {
  /** Measures the fit over ten equally probable classes, derived from the cumulative distribution. */
  const tenths = (draw: Draw, below: (value: number) => number) =>
    misfit(() => Math.min(9, Math.floor(below(draw()) * 10)), new Array(10).fill(0.1), draws)

  it('generalised extreme value', () => {
    const [location, scale, shape] = [30.7984, 8.20449, 0.078688]
    const below = (size: number) => Math.exp(-((1 + (shape * (size - location)) / scale) ** (-1 / shape)))
    const random = seededRandom(1)
    expect(tenths(() => extremeValueAt({ location, scale, shape }, random()), below)).toBeLessThan(4)
  })

  it('generalised Pareto', () => {
    const [location, scale, shape] = [15, 214.476, 0.348238]
    const below = (size: number) => 1 - (1 + (shape * (size - location)) / scale) ** (-1 / shape)
    expect(tenths(pareto(seededRandom(1), { location, scale, shape }), below)).toBeLessThan(4)
  })
})
