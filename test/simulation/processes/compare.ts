// Compares two builds that have run the same plans. Many regressions break no stated bound: a call only waits
// longer, fails more often or loads more often. One seed proves nothing, because any change also changes the
// schedule. A sign test therefore asks whether one build is worse in clearly more seeds than the other.

import { type History, nothing } from './history.js'
import type { IntendedDifference } from './intended-differences.js'

/** The measurements of one run, by name. A larger number is always worse. */
export type Figures = ReadonlyMap<string, number>

/** The figures of one seed in the tested build and in the base build. */
export interface Pair {
  readonly seed: number
  readonly tested: Figures
  readonly base: Figures
}

interface Example {
  readonly seed: number
  readonly tested: number
  readonly base: number
}

export interface Difference {
  readonly figure: string
  readonly isWorse: boolean
  /** The number of seeds that differ in this direction, and in the opposite one. */
  readonly seeds: number
  readonly oppositeSeeds: number
  /** The seed with the largest difference. */
  readonly example: Example
  /** Set if the tested build is meant to be worse. */
  readonly reason: string | undefined
}

/** A difference is reported if equal builds would show it with at most this probability. */
const chanceMax = 0.001
const waitPrefix = 'longest wait'

export function figuresOf({ calls }: History): Figures {
  const figures = new Map<string, number>()
  const add = (name: string, count: number) => figures.set(name, (figures.get(name) ?? 0) + count)
  for (const { space, name, client, outcome, startedAt, endedAt, pausedMs, found } of calls) {
    const isCache = space.includes('cache')
    if (isCache) add(`loader runs of ${space}`, Number(name === 'load'))
    if (outcome === 'open' || name === 'load') continue
    // Few seeds make any one call, so a whole workload often shows a difference that none of its calls does.
    for (const subject of [
      space,
      `${space}.${name} ${client.usesSocket ? 'via socket' : 'in shared memory'}`,
    ]) {
      const wait = `${waitPrefix} of ${subject}`
      figures.set(wait, Math.max(figures.get(wait) ?? 0, Math.round(endedAt - startedAt - pausedMs)))
      add(`failures of ${subject}`, Number(outcome !== 'ok'))
      if (isCache && found !== undefined) add(`misses of ${subject}`, Number(found.includes(nothing)))
    }
  }
  return figures
}

/** Returns the figures in which the builds clearly differ, in either direction. */
export function compare(pairs: readonly Pair[], intended: readonly IntendedDifference[]): Difference[] {
  const examples = new Map<string, Example[]>()
  for (const { seed, ...runs } of pairs)
    for (const [figure, tested] of runs.tested) {
      const base = runs.base.get(figure)
      if (base !== undefined) examples.getOrInsertComputed(figure, () => []).push({ seed, tested, base })
    }
  const differences: Difference[] = []
  for (const figure of [...examples.keys()].sort()) {
    const all = examples.get(figure) as Example[]
    const worse = all.filter(({ tested, base }) => exceeds(figure, tested, base))
    const better = all.filter(({ tested, base }) => exceeds(figure, base, tested))
    const isWorse = worse.length > better.length
    const [most, rest] = isWorse ? [worse, better] : [better, worse]
    if (chanceOfAtMost(rest.length, most.length + rest.length) > chanceMax) continue
    const example = most.reduce((a, b) => (Math.abs(b.tested - b.base) > Math.abs(a.tested - a.base) ? b : a))
    const reason = isWorse ? intended.find(({ figures }) => figures.test(figure))?.reason : undefined
    differences.push({ figure, isWorse, seeds: most.length, oppositeSeeds: rest.length, example, reason })
  }
  return differences
}

/** Whether one run's figure is larger by more than another schedule usually makes it. */
function exceeds(figure: string, value: number, other: number): boolean {
  return figure.startsWith(waitPrefix) ? value > 1.3 * other + 100 : value > 1.2 * other + 1
}

/** The probability of at most this many heads in tosses of a fair coin. Logarithms avoid an underflow. */
function chanceOfAtMost(heads: number, tosses: number): number {
  let [logTerm, total] = [-tosses * Math.LN2, 0]
  for (let count = 0; count <= heads; count++) {
    total += Math.exp(logTerm)
    logTerm += Math.log((tosses - count) / (count + 1))
  }
  return total
}
