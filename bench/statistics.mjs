// Decides whether the costs of two builds differ by more than the noise, with a paired t-test on their
// logarithms.
//
// Invariant: each pair comes from its own two processes. Samples of one process share its compiled code and
// its memory layout, so their spread would understate the noise.

/** Student's t for a two-sided 99% interval, by degrees of freedom. Gaps use the next lower entry. */
const quantiles = [
  [1, 63.657],
  [2, 9.925],
  [3, 5.841],
  [4, 4.604],
  [5, 4.032],
  [6, 3.707],
  [7, 3.499],
  [8, 3.355],
  [9, 3.25],
  [11, 3.106],
  [15, 2.947],
  [20, 2.845],
  [30, 2.75],
]

/** A smaller ratio is not reported, however certain it is. */
const relevantRatio = 1.05
/** A regression that is certainly this large needs no confirmation. */
const obviousRatio = 1.25

const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length
const geometricMean = (values) => Math.exp(mean(values.map(Math.log)))

/**
 * Compares `[candidate, baseline]` pairs of costs. Returns the geometric means, their ratio, and the ratio's
 * 99% confidence interval from `low` to `high`.
 */
export function compare(pairs) {
  if (pairs.length < 2 || !pairs.flat().every((cost) => Number.isFinite(cost) && cost > 0))
    throw new RangeError(`expected at least two pairs of positive costs, got ${JSON.stringify(pairs)}`)
  const logs = pairs.map(([candidate, baseline]) => Math.log(candidate / baseline))
  const center = mean(logs)
  const degrees = pairs.length - 1
  const standardError = Math.sqrt(mean(logs.map((log) => (log - center) ** 2)) / degrees)
  const margin = quantiles.findLast(([least]) => least <= degrees)[1] * standardError
  const [low, ratio, high] = [center - margin, center, center + margin].map(Math.exp)
  const [candidate, baseline] = [0, 1].map((side) => geometricMean(pairs.map((pair) => pair[side])))
  return { candidate, baseline, ratio, low, high, verdict: verdictOf(low, ratio, high) }
}

function verdictOf(low, ratio, high) {
  if (low > 1 && ratio > relevantRatio) return 'worse'
  if (high < 1 && ratio < 1 / relevantRatio) return 'better'
  return ratio > obviousRatio ? 'inconclusive' : 'within noise'
}

/** Returns true if a comparison looks like a regression, and further rounds should confirm or refute it. */
export function isSuspect({ ratio, low }) {
  return ratio > relevantRatio && low < obviousRatio
}

/** Returns true once the last four costs are no more than a tenth below the four before them. */
export function isWarm(costs) {
  return costs.length >= 8 && mean(costs.slice(-4)) >= 0.9 * mean(costs.slice(-8, -4))
}
