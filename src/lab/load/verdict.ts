// Judges a run from its measurements and its verification, and warns when the result says more about the
// generator than about the target.
//
// Invariant: a run passes only if a read has confirmed a write, and nothing contradicts the target's
// guarantees.

import type { Check, LoadReport } from './report.js'

type Judgement = Pick<LoadReport, 'verdict' | 'problems' | 'warnings'>
type Evidence = Omit<LoadReport, keyof Judgement>

/** A run fails if this share of the operations of one type fails. */
const failedShareMax = 0.25
/** Above this utilization, responses queue up in a client thread. */
export const busyMax = 0.8
/** Shorter delays are normal for waking a thread. */
const latenessMsMin = 1

const count = (value: number) => Math.round(value).toLocaleString('en-US')

/** `unchecked` says why a run has no `check`. It is undefined for `empty:`, which never has one. */
export function judgeRun(report: Evidence, unchecked: string | undefined): Judgement {
  const warnings = warningsOf(report)
  const problems = failuresOf(report)
  if (problems.length > 0) return { verdict: 'failed', problems, warnings }
  const doubt = report.check === undefined ? unchecked : doubtAbout(report.check)
  if (doubt !== undefined) return { verdict: 'not-verified', problems: [doubt], warnings }
  return { verdict: report.check === undefined ? 'not-verified' : 'passed', problems, warnings }
}

function failuresOf(report: Evidence): string[] {
  const { check, wrong, wrongExamples, events, sla, operations, failed } = report
  const problems: string[] = []
  if (check !== undefined && check.lost > 0) {
    const { lost, examples, disappearances, evictions } = check
    problems.push(`${lost} keys are missing an acknowledged write: ${examples[0]}`)
    if (evictions > 0 && disappearances > evictions)
      problems.push(`${disappearances} values disappeared, but the target evicted only ${evictions}`)
  }
  if (check !== undefined && check.unreadable > 0) {
    const example = check.examples[check.lost]
    problems.push(`${check.unreadable} keys could not be read back${example ? `: ${example}` : ''}`)
  }
  if (wrong > 0) problems.push(`${wrong} results were wrong: ${wrongExamples[0]}`)
  for (const { text, error } of events) if (error !== undefined) problems.push(`event "${text}": ${error}`)
  for (const { text, holds, ms, perSecond } of sla) {
    if (holds) continue
    const latency =
      ms === Number.POSITIVE_INFINITY ? 'too many requests failed' : `the latency was ${ms.toFixed(3)} ms`
    problems.push(`${text} is not met: ${latency} at ${Math.round(perSecond)} operations per second`)
  }
  if (operations === failed) return [...problems, 'no operation succeeded']
  for (const [type, failures] of Object.entries(report.failedByType)) {
    const all = failures + (report.latencies[type]?.count ?? 0)
    if (failures >= all * failedShareMax) problems.push(`${failures} of ${all} ${type} operations failed`)
  }
  return problems
}

function doubtAbout({ writes, confirmedReads, reordered }: Check): string | undefined {
  if (writes === 0) return 'no write was acknowledged, so there was nothing to check'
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

function warningsOf(report: Evidence): string[] {
  const { generator, steps = [], queued, inFlight, check } = report
  const warnings: string[] = []
  const remedy = 'add --threads, or give the generator more cores'
  const saturated = steps.filter(({ busy }) => busy >= busyMax).map(({ rate }) => count(rate))
  if (generator.busy >= busyMax) {
    const share = count(100 * generator.busy)
    warnings.push(`the generator limited the result, because a client thread was ${share} % busy: ${remedy}`)
  } else if (saturated.length > 0) {
    warnings.push(`the generator limited the steps at ${saturated.join(' and ')} per second: ${remedy}`)
  } else if (isLate(report)) {
    warnings.push(
      'the generator limited the result, because its own delay is most of the p99 latency: run it on idle cores',
    )
  }
  if (queued > 0) {
    warnings.push(
      `${count(queued)} operations waited in the generator, because a thread had ${count(inFlight)} in flight: lower the rate, or raise --in-flight`,
    )
  }
  if (check?.allowsStaleReads && check.staleReads > 0) {
    warnings.push(
      `${count(check.staleReads)} reads missed an acknowledged write, which the bucket allows if r + w <= n or while nodes fail`,
    )
  }
  return warnings
}
