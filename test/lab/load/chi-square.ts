// Counts draws, and compares the counts with their exact probabilities (Pearson's chi-square test).

import type { Draw } from '../../../dist/lab/load/draws.js'

/**
 * Returns by how many standard deviations the chi-square statistic exceeds its expected value (Wilson and
 * Hilferty, 1931). A result above 4 occurs by chance once in 30,000 tests. Adjacent classes with few expected
 * draws are merged.
 */
export function misfit(draw: Draw, probabilities: ArrayLike<number>, draws: number): number {
  const counts = new Float64Array(probabilities.length)
  for (let i = 0; i < draws; i++) {
    const index = draw()
    if (!(index >= 0 && index < counts.length && Number.isInteger(index))) throw new Error(`drew ${index}`)
    counts[index] = (counts[index] as number) + 1
  }
  let classes = 0
  let statistic = 0
  let counted = 0
  let expected = 0
  for (let index = 0; index < counts.length; index++) {
    counted += counts[index] as number
    expected += draws * (probabilities[index] as number)
    if (expected < 10) continue
    statistic += (counted - expected) ** 2 / expected
    classes++
    counted = 0
    expected = 0
  }
  const freedom = classes - 1
  const spread = 2 / (9 * freedom)
  return (Math.cbrt(statistic / freedom) - (1 - spread)) / Math.sqrt(spread)
}

export function shares(weights: readonly number[]): number[] {
  const sum = weights.reduce((total, weight) => total + weight, 0)
  return weights.map((weight) => weight / sum)
}
