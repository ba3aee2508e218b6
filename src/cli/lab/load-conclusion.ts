// States the result of a comparison in words: which target is faster, by what factor, and whether that
// exceeds the noise. Every target is compared with the first.
//
// Invariant: a target never wins by failing its operations, and a caveat that changes the meaning of a ratio
// stands next to it.

import { type Difference, differencesOf, type Metric, pairedSecondsMin } from '../../lab/load/differences.js'
import { outcomes } from '../../lab/load/outcomes.js'
import type { LoadReport } from '../../lab/load/report.js'
import { duration, percent } from '../../monitor/format-number.js'
import { letterOf } from './load-labels.js'
import { perSecond } from './load-progress.js'

export interface Conclusion {
  /** The positions of the two runs among the reports. */
  readonly runs: readonly [number, number]
  readonly differences: readonly Difference[]
  readonly text: string
}

/** If a larger share of a run's operations failed or was never sent, the others do not represent it. */
const failedShareMax = 0.01
/** Hit ratios that differ by less than this are not mentioned. */
const hitRatioGapMin = 0.01

const names: Readonly<Record<Metric, string>> = {
  hit: 'hits',
  miss: 'misses',
  write: 'writes',
  throughput: 'the throughput',
  medianLatency: 'the median latency',
  p99Latency: 'the p99 latency',
  medianServiceTime: 'the median service time',
  highestRate: 'the highest rate within the SLA',
}

type Pair = readonly [Run, Run]

interface Run extends LoadReport {
  readonly letter: string
}

const listOf = (items: readonly string[]): string => new Intl.ListFormat('en').format(items)
const isOutcome = ({ metric }: Difference): boolean => outcomes.some((outcome) => outcome === metric)
const failuresOf = ({ failed, unsent }: LoadReport): number => failed + unsent

/** Whether a run's successful operations represent it, so that it can be compared with another run. */
export function hasFewFailures(run: LoadReport): boolean {
  return failuresOf(run) <= failedShareMax * (run.operations + run.unsent)
}

export function conclusionsOf(reports: readonly LoadReport[]): Conclusion[] {
  const [first, ...others] = reports.map((report, at): Run => ({ ...report, letter: letterOf(at) }))
  return others.map((other, at) => {
    const pair = [first as Run, other] as const
    const isComparable = pair.every(hasFewFailures)
    const differences = isComparable ? differencesOf(...pair) : []
    const title = pair.map(({ letter, target }) => `${letter} (${target})`).join(' against ')
    const result =
      differences.length > 0
        ? [describeAll(differences, pair), describeNoise(differences)]
        : [
            `there is no ratio, because ${isComparable ? 'the runs have no result in common' : 'too many operations failed'}`,
          ]
    const text = `${title}: ${[...result, ...caveatsOf(pair, differences)].join('. ')}.`
    return { runs: [0, at + 1], differences, text }
  })
}

function describeAll(differences: readonly Difference[], pair: Pair): string {
  const clauses = listOf(differences.map((difference) => describe(difference, pair)))
  return differences.some(isOutcome) ? `by median service time, ${clauses}` : clauses
}

/** Names the run that gives a factor above 1, and puts its value first. */
function describe(difference: Difference, pair: Pair): string {
  const { metric, values, ratio } = difference
  const [verb, quality] = isOutcome(difference) ? ['are', 'fast'] : ['is', 'high']
  const [named, other] = ratio > 1 === isOutcome(difference) ? ([0, 1] as const) : ([1, 0] as const)
  const isRate = metric === 'throughput' || metric === 'highestRate'
  const format = isRate ? perSecond : (ms: number) => duration(ms, 3)
  const figures = `${format(values[named])} against ${format(values[other])}${isRate ? ' per second' : ''}`
  const factor = factorOf(Math.max(ratio, 1 / ratio))
  const relation =
    factor === '1.00' ? `equally ${quality}` : `${factor} times as ${quality} on ${pair[named].letter}`
  const hasOrigin = metric === 'miss' && pair.some(({ originLoads }) => originLoads !== undefined)
  return `${names[metric]} ${verb} ${relation} (${figures}${hasOrigin ? ", without the origin's wait" : ''})`
}

function factorOf(factor: number): string {
  return factor >= 9.95 ? perSecond(factor) : factor.toFixed(factor >= 1.995 ? 1 : 2)
}

function describeNoise(differences: readonly Difference[]): string {
  if (differences.some(({ metric }) => metric === 'highestRate'))
    return 'A single search cannot tell whether the difference exceeds the noise'
  const clause = (exceeds: boolean | undefined, one: string, several = one) => {
    const some = differences.filter(({ exceedsNoise }) => exceedsNoise === exceeds)
    const list = listOf(some.map(({ metric }) => names[metric]))
    if (some.length === 0) return []
    return some.length === 1 ? `the difference in ${list} ${one}` : `the differences in ${list} ${several}`
  }
  const text = [
    clause(true, 'exceeds the noise', 'exceed the noise'),
    clause(false, 'is within the noise', 'are within the noise'),
    clause(undefined, `cannot be told from noise with fewer than ${pairedSecondsMin} seconds of samples`),
  ]
    .flat()
    .join('; ')
  return `T${text.slice(1)}`
}

function caveatsOf(pair: Pair, differences: readonly Difference[]): string[] {
  const [first, second] = pair
  const caveats = pair.flatMap((run) => {
    const { letter, operations, unsent, verdict } = run
    const counts = `${perSecond(failuresOf(run))} of ${perSecond(operations + unsent)}`
    return [
      ...(failuresOf(run) > 0 ? [`On ${letter}, ${counts} operations failed or were never sent`] : []),
      ...(verdict === 'failed' ? [`The verdict on ${letter} is FAILED`] : []),
    ]
  })
  if (differences.length === 0) return caveats
  if (settingsOf(first) !== settingsOf(second)) caveats.push('The runs differ in their workload or settings')
  if (first.persistence && second.persistence && first.persistence !== second.persistence)
    caveats.push(
      `The targets ${pair.some((run) => run.persistence === 'unknown') ? 'may ' : ''}differ in durability`,
    )
  if (!differences.some(isOutcome)) return caveats
  const [own = 0, other = 0] = pair.map(({ hitRatio }) => hitRatio)
  if (Math.abs(own - other) >= hitRatioGapMin)
    caveats.push(
      `The hit ratio is ${percent(own, 1)} on ${first.letter} and ${percent(other, 1)} on ${second.letter}`,
    )
  if (pair.some(({ arrivals, inFlight }) => arrivals === undefined && inFlight > 1))
    caveats.push(
      'The operations in flight also waited for each other: pass --in-flight 1 to time single calls',
    )
  return caveats
}

/** Only a run that was saved earlier can differ in these. The trials of a search choose their own rates. */
function settingsOf({ workload, parameters, threads, inFlight, keys, arrivals, search }: Run): string {
  return JSON.stringify([workload, parameters, threads, inFlight, keys, search === undefined && arrivals])
}
