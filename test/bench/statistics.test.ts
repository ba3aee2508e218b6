// The statistics with which `bench -- against` separates a regression from noise.

import { expect, it } from 'vitest'
import { compare, isSuspect, isWarm } from '../../bench/statistics.mjs'
import { seededRandom } from '../../dist/base/random.js'

const ofRatios = (...ratios: number[]) => compare(ratios.map((ratio) => [100 * ratio, 100]))

/** Compares builds whose costs have the given true ratio, and a noise of 5% in each measurement. */
function simulate(ratio: number, rounds: number) {
  const random = seededRandom(rounds)
  const normal = () => Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random())
  const pair = () => [ratio, 1].map((cost) => cost * Math.exp(0.05 * normal()))
  return Array.from({ length: 4_000 }, () => compare(Array.from({ length: rounds }, pair)))
}

it('a comparison has the geometric means and the t interval of their ratio', () => {
  // In powers of two, the ratios have a mean of 1 and a standard deviation of 1.
  const { candidate, baseline, ratio, low, high } = ofRatios(1, 2, 4)
  expect(candidate).toBeCloseTo(200)
  expect(baseline).toBeCloseTo(100)
  expect(ratio).toBeCloseTo(2)
  expect(Math.log2(low)).toBeCloseTo(1 - 9.925 / Math.sqrt(3))
  expect(Math.log2(high)).toBeCloseTo(1 + 9.925 / Math.sqrt(3))
})

it.each([
  ['a steady increase', [1.15, 1.16, 1.14, 1.15], 'worse', true],
  ['a threefold cost', [3, 3.2, 2.9, 3.1], 'worse', false],
  ['a steady decrease', [0.8, 0.81, 0.79, 0.8], 'better', false],
  ['an equal count', [1, 1, 1, 1], 'within noise', false],
  ['a certain but tiny increase', [1.02, 1.02, 1.02, 1.02], 'within noise', false],
  ['one slow round', [1, 1, 1.6, 1], 'within noise', true],
  ['a large but erratic increase', [3, 0.9, 2, 1.1], 'inconclusive', true],
])('%s with the ratios %j is judged as %s', (_, ratios, verdict, needsMoreRounds) => {
  expect(ofRatios(...ratios).verdict).toBe(verdict)
  expect(isSuspect(ofRatios(...ratios))).toBe(needsMoreRounds)
})

it('a machine whose speed changes between rounds does not hide a regression', () => {
  expect(compare([1, 5, 2, 9].map((cost) => [1.1 * cost, cost])).verdict).toBe('worse')
})

it.each([2, 4, 8, 14, 40])('the interval of %i rounds misses the true ratio about once in 100', (rounds) => {
  const misses = simulate(1.3, rounds).filter(({ low, high }) => low > 1.3 || high < 1.3)
  expect(misses.length).toBeGreaterThan(15)
  expect(misses.length).toBeLessThan(65)
})

it('eight noisy rounds usually detect an increase of 15%, and rarely blame an equal build', () => {
  const reported = (ratio: number) => simulate(ratio, 8).filter(({ verdict }) => verdict === 'worse').length
  expect(reported(1.15)).toBeGreaterThan(3_600)
  expect(reported(1)).toBeLessThan(30)
})

it('a single round or a failed measurement throws instead of passing as noise', () => {
  expect(() => ofRatios(2)).toThrow(RangeError)
  for (const ratio of [0, Number.NaN, Number.POSITIVE_INFINITY])
    expect(() => ofRatios(1, ratio)).toThrow(RangeError)
})

it('warms up until the costs have stopped falling, even after an early plateau', () => {
  const costs = [30, 30, 30, 30, 20, 20, 10, 10, 10, 10, 10, 10, 10, 10, 10]
  expect(costs.findIndex((_, length) => isWarm(costs.slice(0, length)))).toBe(14)
})
