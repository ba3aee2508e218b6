// Reports failed requests and lost writes in a lesson's verdict.

import type { LoadReport } from '../load/report.js'
import type { Finding } from './lesson.js'

type Outcome = Pick<LoadReport, 'operations' | 'failed' | 'unsent'> & {
  readonly check: Pick<NonNullable<LoadReport['check']>, 'lost'> | undefined
}

interface Trouble {
  /** The fraction of requests that failed or were never sent. */
  readonly share: number
  /** The number of keys that are missing an acknowledged write. */
  readonly lost: number
  /** Sentences to append to a verdict. Empty if there were no problems. */
  readonly text: string
}

/** A run that is stopped early leaves its last few requests unsent. Up to this many are ignored. */
const unsentAtEndMax = 10

export function troubleIn(reports: readonly Outcome[]): Trouble {
  const sum = (of: (report: Outcome) => number) => reports.reduce((total, report) => total + of(report), 0)
  const failed = sum((report) => report.failed)
  const unsent = sum((report) => (report.unsent > unsentAtEndMax ? report.unsent : 0))
  const lost = sum(({ check }) => check?.lost ?? 0)
  const all = sum(({ operations }) => operations) + unsent
  const text = [
    failed > 0 ? ` Failed requests: ${failed.toLocaleString('en')} of ${all.toLocaleString('en')}.` : '',
    unsent > 0 ? ` Requests that were due but never sent: ${unsent.toLocaleString('en')}.` : '',
    lost > 0 ? ` Keys missing an acknowledged write: ${lost.toLocaleString('en')}.` : '',
  ].join('')
  return { share: (failed + unsent) / Math.max(1, all), lost, text }
}

/**
 * Qualifies the finding of a lesson that compares latencies. It is inconclusive if more than 0.1% of the
 * requests got no response.
 */
export function judged(finding: Finding, reports: readonly Outcome[]): Finding {
  const { share, lost, text } = troubleIn(reports)
  const isMeasured = share <= 0.001 && finding.compared.every(({ ours }) => Number.isFinite(ours))
  const verdict = isMeasured ? finding.verdict : 'Too few requests succeeded to compare latencies.'
  return { ...finding, holds: finding.holds && isMeasured && lost === 0, verdict: `${verdict}${text}` }
}
