// Finds the highest request rate at which a target meets its latency targets, which is how section 2.2 of the
// Dynamo paper states a service level. Each trial is a complete, verified run with its own keys, so the
// backlog of an overloaded trial does not reach the next.

import { perSecondMax } from './arrivals.js'
import { runLoad } from './load.js'
import { optionError } from './option-error.js'
import { checkLoadOptions, type LoadOptions } from './options.js'
import type { LoadReport, Trial } from './report.js'

/** The search ends when the highest rate that held is within this factor of the lowest rate that did not. */
const precision = 1.05
/** A target keeps up if it completes this share of the operations that were due. */
const completedShareMin = 0.95
/** The search gives up before a trial would have fewer operations than this. */
const operationsMin = 100

/**
 * Searches for the highest rate that meets every `sla`, to within 5%. The search starts at `arrivals`, or by
 * default at the throughput of a closed loop. It returns the report of the best trial, with all trials in
 * `search`. If a trial loses data, or if none holds, it returns the report of the last trial.
 *
 * @example
 * const { search } = await searchRate({ target: cluster, sla: ['p99.9=20ms'], seconds: 5 })
 */
export function searchRate(options: LoadOptions): Promise<LoadReport> {
  return searchWith(runLoad, options)
}

/** Like `searchRate`, with the function that runs each trial. */
export async function searchWith(run: typeof runLoad, given: LoadOptions): Promise<LoadReport> {
  const options = { ...given, seconds: given.seconds ?? 10 }
  const { start, spacing } = checkSearch(options)
  const trials: Trial[] = []
  let last = start === undefined ? await run(options) : undefined
  let best: LoadReport | undefined
  let limiting: LoadReport | undefined
  let doubtful = last?.check?.unverifiable ? last : undefined
  let [low, high] = [0, Number.POSITIVE_INFINITY]
  let rate = start ?? Math.min(perSecondMax, Math.ceil(last?.perSecond ?? 0))
  while (last === undefined || (rate > low && rate < high && !isBroken(last) && !options.signal?.aborted)) {
    last = await run({ ...options, arrivals: { rate, spacing } })
    if (last.check?.unverifiable) doubtful = last
    if (options.signal?.aborted) break
    const trial = trialOf(rate, last)
    trials.push(trial)
    if (trial.holds) [low, best] = [rate, last]
    else [high, limiting] = [rate, last]
    rate = nextRate(low, high)
    if (high <= low * precision || (low === 0 && rate * options.seconds < operationsMin)) break
  }
  trials.sort((a, b) => a.rate - b.rate)
  const unfinished = options.signal?.aborted === true
  if (best === undefined || isBroken(last)) {
    const problems = [...last.problems, 'the search found no rate that meets the service level']
    const verdict = unfinished && !isBroken(last) ? 'not-verified' : 'failed'
    return { ...last, search: { rate: undefined, trials }, unfinished, verdict, problems }
  }
  const warnings = [...best.warnings]
  if (unfinished) warnings.push('the search was stopped early, so a higher rate may also hold')
  if (limiting?.generator.isBottleneck)
    warnings.push(`the generator limited the trial at ${high} per second, so the target may sustain more`)
  const report = { ...best, search: { rate: low, trials }, unfinished, warnings }
  if (doubtful === undefined || best.verdict !== 'passed') return report
  return {
    ...report,
    verdict: 'not-verified',
    problems: [`in another trial, ${doubtful.check?.examples[0]}`],
  }
}

function nextRate(low: number, high: number): number {
  if (high === Number.POSITIVE_INFINITY) return Math.min(perSecondMax, 2 * low)
  return Math.round(low === 0 ? high / 3 : Math.sqrt(low * high))
}

/** Overload explains failed operations, but not these faults. */
function isBroken({ check, wrong, invariants = [] }: LoadReport): boolean {
  if (invariants.some(({ problem }) => problem !== undefined)) return true
  return wrong > 0 || (check !== undefined && check.lost + check.unreadable > 0)
}

function trialOf(rate: number, report: LoadReport): Trial {
  const { perSecond, seconds, operations, failed, unsent, latencies, generator, verdict } = report
  const holds = verdict !== 'failed' && perSecond * seconds >= completedShareMin * (operations + unsent)
  return {
    rate,
    perSecond,
    operations,
    failed,
    unsent,
    latencies: latencies.all,
    busy: generator.busy,
    holds,
    ...(report.sla?.some(({ undecided }) => undecided) && { isUndecided: true }),
  }
}

function checkSearch(options: LoadOptions): { start: number | undefined; spacing: 'random' | 'even' } {
  const { sla, client } = checkLoadOptions(options)
  if (sla.length === 0 || sla.some(({ perSecondMin }) => perSecondMin !== undefined))
    throw optionError('sla', 'a search needs an sla without a rate, such as p99.9=20ms')
  if (client.requests !== undefined || client.isOnePass)
    throw optionError('requests', 'each trial of a search ends after a number of seconds, not of requests')
  const { rate: start, spacing = 'random' } = client.arrivals ?? {}
  if (typeof start === 'object')
    throw optionError('arrivals', 'a search starts from a single rate, such as 5000')
  if (options.histogramLog !== undefined)
    throw optionError(
      'histogramLog',
      'a histogram log covers one run: search first, and then run at that rate',
    )
  return { start, spacing }
}
