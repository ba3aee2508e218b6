// Judges a run from its measurements and its verification, and warns when the result says more about the
// generator than about the target.
//
// Invariant: a run passes only if a read has confirmed a write or the workload's own checks hold, and nothing
// contradicts the target's guarantees.

import { busyMachineWarning } from './busy-machine.js'
import { type Kind, kinds } from './measured.js'
import { outageMsMax } from './outages.js'
import { evictableKeys } from './preflight.js'
import type { Check, LoadReport, ServerReport } from './report.js'
import { describeResult } from './service-level.js'
import { stealWarning } from './stolen-time.js'

type Judgement = Pick<LoadReport, 'verdict' | 'problems' | 'warnings'>
type Evidence = Omit<LoadReport, keyof Judgement>

/** A run fails if this share of one type's operations fails, or if outages take this share of its time. */
const failedShareMax = 0.25
/** A very short run does not fail for one hiccup. */
const toleratedOutageMs = 2_000
/** Above this utilization, responses queue up in a client thread. */
export const busyMax = 0.8
/** Shorter delays are normal for waking a thread. */
const latenessMsMin = 1
/** Above this share of a median latency, the generator's delay distorts the ratio between two targets. */
const delayShareMax = 0.25

const count = (value: number) => Math.round(value).toLocaleString('en-US')
const inSeconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`

/** `unchecked` says why a run has no `check`. It is undefined for `empty:`, which never has one. */
export function judgeRun(report: Evidence, unchecked: string | undefined): Judgement {
  const warnings = [
    ...timeWarnings(report),
    ...report.servers.flatMap(serverWarnings),
    ...payloadWarnings(report),
    ...warningsOf(report),
    ...delayWarnings(report),
  ]
  const problems = failuresOf(report)
  if (problems.length > 0) return { verdict: 'failed', problems, warnings }
  const doubt = report.check === undefined ? unchecked : doubtAbout(report.check)
  const doubts = report.sla.flatMap(({ text, undecided }) =>
    undecided === undefined ? [] : `${text} was not judged, because ${undecided}`,
  )
  if (report.operations === 0) doubts.push('the run was stopped before it measured anything')
  else if (doubt !== undefined) doubts.push(doubt)
  for (const { name, isUndecided } of report.invariants ?? [])
    if (isUndecided) doubts.push(`the run was stopped before the check "${name}" had a result`)
  if (isMostlyUnsent(report))
    doubts.push(`${describeUnsent(report)}, so the target did not get the requested load`)
  if (doubts.length > 0) return { verdict: 'not-verified', problems: doubts, warnings }
  const isChecked = report.check !== undefined || Boolean(report.invariants?.length)
  return { verdict: isChecked ? 'passed' : 'not-verified', problems, warnings }
}

/**
 * Unsent operations do not fail a run, because the generator may be at fault rather than the target. Steps
 * and ramps are meant to exceed the target's capacity, so they only get a warning.
 */
function isMostlyUnsent({ operations, unsent, arrivals }: Evidence): boolean {
  const isSweep = typeof arrivals?.rate === 'object' && arrivals.rate.type !== 'sine'
  return !isSweep && operations > 0 && unsent > operations
}

function describeUnsent({ operations, unsent }: Evidence): string {
  return `${count(unsent)} of the ${count(operations + unsent)} operations that were due were never sent`
}

function failuresOf(report: Evidence): string[] {
  const { check, wrong, wrongExamples, events, sla, operations, failed, outages, seconds, unfinished } =
    report
  const problems: string[] = []
  if (report.targetGone)
    problems.push(
      `the run stopped early, because the target was unreachable or failed every request for ${outageMsMax / 1000} s`,
    )
  if (check !== undefined && check.lost > 0) {
    const { lost, examples, disappearances, evictions } = check
    const fault = report.cache
      ? 'were served with a removed, replaced or corrupt value'
      : 'are missing an acknowledged write'
    problems.push(`${lost} keys ${fault}: ${examples[0]}`)
    if (evictions > 0 && disappearances > evictions)
      problems.push(`${disappearances} values disappeared, but the target evicted only ${evictions}`)
    if (check.unverifiable > 0)
      problems.push(`${check.unverifiable} more keys are missing for an unknown reason`)
  }
  if (check !== undefined && check.unreadable > 0) {
    const example = check.examples[check.lost]
    problems.push(`${check.unreadable} keys could not be read back${example ? `: ${example}` : ''}`)
  }
  for (const { name, problem } of report.invariants ?? [])
    if (problem !== undefined) problems.push(`the check "${name}" does not hold: ${problem}`)
  if (wrong > 0) problems.push(`${wrong} results were wrong: ${wrongExamples[0]}`)
  for (const { text, error } of events) if (error !== undefined) problems.push(`event "${text}": ${error}`)
  for (const result of sla) {
    const { text, holds, metric, ms, perSecond, undecided } = result
    if (holds || undecided !== undefined) continue
    const scope =
      !report.arrivals && outages.longestMs > 0 && Number.isFinite(ms) ? ', counting the outage,' : ''
    const rate = metric === 'throughput' ? '' : ` at ${Math.round(perSecond)} operations per second`
    problems.push(`${text} is not met: ${describeResult(result)}${scope}${rate}`)
  }
  // An event of the holder interrupts all writes by design, so only a service level judges its length.
  const ofHolder = events.filter(({ type }) => type?.endsWith('-holder'))
  const plannedMs = ofHolder.reduce((sum, { lastedMs = 0 }) => sum + lastedMs, 0)
  if (outages.totalMs - plannedMs > Math.max(toleratedOutageMs, failedShareMax * seconds * 1000))
    problems.push(`outages of the target took ${inSeconds(outages.totalMs)} of ${inSeconds(seconds * 1000)}`)
  if (unfinished && operations === 0) return problems
  if (operations === failed) return [...problems, 'no operation succeeded']
  for (const [type, failures] of Object.entries(report.failedByType)) {
    const all = failures + (report.latencies[type]?.count ?? 0)
    if (failures >= all * failedShareMax) problems.push(`${failures} of ${all} ${type} operations failed`)
  }
  return problems
}

function doubtAbout({
  writes,
  confirmedReads,
  reordered,
  unverifiable,
  examples,
}: Check): string | undefined {
  if (unverifiable > 0) return `${unverifiable} keys are missing for an unknown reason: ${examples[0]}`
  if (writes + confirmedReads === 0) return 'no write was acknowledged, so there was nothing to check'
  if (confirmedReads === 0) return 'no read returned a written value: all had expired or were evicted'
  if (reordered === 0) return undefined
  return `${reordered} keys showed an older value, but the clock that orders writes was adjusted during the run`
}

/** Whether the generator's own delay in sending is most of the tail latency of an open loop. */
export function isLate({
  lateness,
  latencies,
  queued,
}: Pick<Evidence, 'lateness' | 'latencies' | 'queued'>): boolean {
  return (
    queued === 0 && lateness !== undefined && lateness.p99 > Math.max(latenessMsMin, latencies.all.p99 / 2)
  )
}

/** Misses can hide the delay in the median of a cache. If operations queued, the target caused the delay. */
function delayWarnings({ lateness, latencies, outcomes, queued }: Evidence): string[] {
  if (lateness === undefined || queued > 0) return []
  const hits = outcomes?.hit.latency
  const [{ p50 }, scope] = hits?.count ? [hits, ' of hits'] : [latencies.all, '']
  if (lateness.p50 <= delayShareMax * p50) return []
  const share = count(100 * Math.min(1, lateness.p50 / p50))
  return [
    `the generator's own delay is about ${share} % of the median latency${scope}: compare targets by their service times`,
  ]
}

function timeWarnings(report: Evidence): string[] {
  const { unfinished, seconds, outages, sla, arrivals, stolenShare, suspendedMs, unsent } = report
  const warnings: string[] = []
  if (suspendedMs > 0)
    warnings.push(
      `the generator was suspended or blocked for ${inSeconds(suspendedMs)}, which distorts the throughput, latencies and failures: repeat the run`,
    )
  if (unsent > 0 && !isMostlyUnsent(report)) warnings.push(describeUnsent(report))
  if (unfinished)
    warnings.push(`the run is unfinished: it was stopped early, after ${inSeconds(seconds * 1000)}`)
  if (outages.longestMs > 0)
    warnings.push(`the target's longest outage lasted ${inSeconds(outages.longestMs)}`)
  if (sla.some(({ metric }) => metric === undefined) && arrivals === undefined)
    warnings.push(
      'a closed loop sends less while the target is slow, which makes an SLA easier to meet: set --rate',
    )
  for (const { text, isWithinError, undecided } of sla) {
    if (isWithinError && undecided === undefined)
      warnings.push(
        `${text} is undecided, because a few requests would change the result: use more --seconds`,
      )
  }
  const disturbances = [busyMachineWarning(report.otherProgramsShare), stealWarning(stolenShare)]
  return [...warnings, ...disturbances.filter((warning) => warning !== undefined)]
}

function serverWarnings(server: ServerReport): string[] {
  const { address, evictions, restarts, flushes } = server
  const others = evictableKeys(server)
  const warnings: string[] = []
  if (evictions === undefined)
    warnings.push(`${address} does not report its evictions via INFO: the run may have displaced other data`)
  else if (evictions > 0 && others > 0)
    warnings.push(
      `${address} evicted ${count(evictions)} keys during the run: up to ${count(Math.min(evictions, others))} of the ${count(server.keys ?? others)} keys that it had before are gone`,
    )
  if (restarts > 0) warnings.push(`${address} restarted or failed over during the run`)
  if (flushes > 0) warnings.push(`a database of ${address} was flushed during the run`)
  return warnings
}

function payloadWarnings({ payloads, calls }: Evidence): string[] {
  if (calls !== undefined) return []
  return Object.entries(payloads).flatMap(([type, { hits, misses, records, recordsRequested }]) => {
    const mean = (total: number) => (total / (hits + misses)).toFixed(1)
    if (2 * records < recordsRequested)
      return `scans read ${mean(records)} records on average instead of ${mean(recordsRequested)}: the target has too many other keys, or the run too few`
    // Misses are a normal part of several workloads, but rarely what a template is meant to measure.
    if (misses <= hits || kinds.includes(type as Kind)) return []
    return `${count(misses)} of ${count(hits + misses)} replies to ${type} were misses: write the keys with --prefix and --keep, and then --reuse them`
  })
}

function warningsOf(report: Evidence): string[] {
  const { generator, steps = [], queued, inFlight, pipeline, check } = report
  const warnings: string[] = []
  const remedy = `add ${report.processes ? '--processes' : '--threads'}, or give the generator more cores`
  const saturated = steps.filter(({ busy }) => busy >= busyMax).map(({ rate }) => count(rate))
  if (generator.busy >= busyMax) {
    const share = count(100 * generator.busy)
    warnings.push(
      report.cache === undefined
        ? `the generator limited the result, because a client thread was ${share} % busy: ${remedy}`
        : `a client thread, which runs both the generator and the cache, was ${share} % busy: the throughput includes the generator's work, so compare targets by their service times`,
    )
  } else if (saturated.length > 0) {
    warnings.push(`the generator limited the steps at ${saturated.join(' and ')} per second: ${remedy}`)
  } else if (isLate(report)) {
    warnings.push(
      'the generator limited the result, because its own delay is most of the p99 latency: run it on idle cores',
    )
  }
  if (queued > 0) {
    warnings.push(
      `${count(queued)} operations waited in the generator, because a thread had ${count(inFlight)} in flight: lower the rate, or raise ${pipeline === undefined ? '--in-flight' : '--pipeline or --connections'}`,
    )
  }
  if (check?.allowsStaleReads && check.staleReads > 0) {
    warnings.push(
      `${count(check.staleReads)} reads missed an acknowledged write, which the bucket allows if r + w <= n or while nodes fail`,
    )
  }
  return warnings
}
