// Formats the output of `ringspun load`: the progress display, a table that fits into 100 columns, and a CSV
// file with one row per second.

import type { Latencies } from '../lab/load/measured.js'
import type { Phase } from '../lab/load/options.js'
import type { LoadReport, Row } from '../lab/load/report.js'
import { withoutCredentials } from '../server/redis-client/address.js'
import { canShowProgress, clearProgress, printError, showProgress } from './output.js'
import { duration, table } from './table.js'

const targetWidth = 26

export function render(reports: readonly LoadReport[]): string[] {
  const isAlone = reports.length === 1
  const rows = reports.flatMap((report) => rowsOf(report).map((row) => (isAlone ? row.slice(1) : row)))
  const titles = ['TARGET', 'OPERATION', 'PER SECOND', 'MEAN', 'P50', 'P99', 'P99.9', 'P99.99', 'MAX']
  return [
    ...table(isAlone ? titles.slice(1) : titles, rows),
    ...reports.flatMap((report) => ['', ...(isAlone ? [] : [`on ${report.target}`]), ...notesOf(report)]),
  ]
}

function rowsOf({ target, latencies, seconds, perSecond: rate }: LoadReport): string[][] {
  const { all, ...kinds } = latencies
  const shown = target.length > targetWidth ? `${target.slice(0, targetWidth - 1)}…` : target
  const row = (kind: string, of: Latencies, each: number) => [
    shown,
    kind,
    perSecond(each),
    ...[of.mean, of.p50, of.p99, of.p999, of.p9999, of.max].map(milliseconds),
  ]
  const entries = Object.entries(kinds) as [string, Latencies][]
  const share = (of: Latencies) => (all.count === 0 ? 0 : (rate * of.count) / all.count)
  const own = entries.filter(([, of]) => of.count > 0).map(([kind, of]) => row(kind, of, share(of)))
  return seconds === 0 || own.length === 1 ? own : [...own, row('all', all, rate)]
}

function notesOf(report: LoadReport): string[] {
  const {
    note,
    operations,
    failed,
    errors,
    unsent,
    lateness,
    check,
    versions,
    events,
    sla,
    problems,
    processor,
  } = report
  const counts = `${operations.toLocaleString('en-US')} operations measured, ${failed.toLocaleString('en-US')} failed`
  const from = report.arrivals === undefined ? '' : ', from when an operation was due'
  const lines = [`${counts}; latencies in milliseconds${from}`]
  if (note !== undefined) lines.unshift(note)
  for (const [code, count] of Object.entries(errors))
    lines.push(`  ${code}: ${count.toLocaleString('en-US')}`)
  const { none, one, two, more } = versions
  const reads = none + one + two + more
  if (reads > 0) {
    const share = (count: number) => `${((100 * count) / reads).toFixed(3)} %`
    lines.push(
      `reads with no version ${share(none)}, one ${share(one)}, two ${share(two)}, more ${share(more)}`,
    )
  }
  if (processor.clients !== undefined) {
    const all = report.target.startsWith('cluster')
      ? `, ${processor.process.toFixed(1)} µs including the nodes`
      : ''
    lines.push(`each operation takes ${processor.clients.toFixed(2)} µs of CPU time in client threads${all}`)
  }
  if (unsent > 0) lines.push(`${unsent.toLocaleString('en-US')} operations were due but never sent`)
  if (lateness !== undefined) {
    lines.push(
      `the generator was late by ${milliseconds(lateness.p99)} ms at p99; the latencies include this delay`,
    )
  }
  for (const { second, text, ms, error } of events) {
    lines.push(`at ${second} s: ${text}: ${error ?? outcomeOf(text, ms)}`)
  }
  for (const { text, holds, ms } of sla) {
    if (holds) lines.push(`${text} is met: ${milliseconds(ms)} ms`)
  }
  if (check !== undefined) lines.push(checkLine(check))
  if (check !== undefined && check.crowded > 0) {
    const keys = check.crowded.toLocaleString('en-US')
    lines.push(`${keys} more keys had too many concurrent writes: only their existence was checked`)
  }
  if (check !== undefined && check.overwritten > 0) {
    const keys = check.overwritten.toLocaleString('en-US')
    lines.push(`in ${keys} keys, a concurrent write overwrote another writer's change; siblings prevent this`)
  }
  return [...lines, ...problems.map((problem) => `FAILED: ${problem}`)]
}

/** A stall or an isolation lasts for a while, so it is reported as started rather than done. */
function outcomeOf(event: string, ms: number): string {
  return /\b(stall|isolate)\b/i.test(event) ? 'started' : `done in ${milliseconds(ms)} ms`
}

function checkLine({
  writes,
  keys,
  lost,
  uncertain,
  unreadable,
  evictions,
  examples,
}: NonNullable<LoadReport['check']>): string {
  const written = `${writes.toLocaleString('en-US')} acknowledged writes (incl. setup and warm-up)`
  const all = `${written}, ${keys.toLocaleString('en-US')} keys read back`
  if (lost > 0 || unreadable > 0) return all
  if (uncertain === 0) return `${all}: none is missing`
  const reason = evictions > 0 ? `the target evicted ${evictions} values` : (examples[0] ?? '')
  return `${all}: ${uncertain} uncertain (${reason})`
}

export function csvOf(reports: readonly LoadReport[]): string {
  const titles =
    'target,second,ms,operations,failed,per_second,mean_ms,p50_ms,p99_ms,p99.9_ms,p99.99_ms,max_ms'
  const lines = reports.flatMap(({ target, rows }) =>
    rows.map(({ second, ms, operations, failed, perSecond: rate, latencies, versions }) => {
      const { mean, p50, p99, p999, p9999, max } = latencies
      const times = [mean, p50, p99, p999, p9999, max].map((each) => each.toFixed(4))
      const counts = [versions.none, versions.one, versions.two, versions.more]
      const name = /[",\n]/.test(target) ? `"${target.replaceAll('"', '""')}"` : target
      return [name, second, ms.toFixed(0), operations, failed, rate.toFixed(1), ...times, ...counts].join(',')
    }),
  )
  return `${[`${titles},versions_none,versions_one,versions_two,versions_more`, ...lines].join('\n')}\n`
}

// The progress of `ringspun load` goes to standard error. On a terminal, one line is redrawn in place.
// Otherwise, a new line is printed every second.

/** Formats milliseconds with about three digits. */
function milliseconds(ms: number): string {
  if (ms >= 100) return String(Math.round(ms))
  return ms.toFixed(ms >= 10 ? 1 : ms >= 1 ? 2 : 3)
}

export function perSecond(rate: number): string {
  return Math.round(rate).toLocaleString('en-US')
}

export class LoadProgress {
  private readonly targets: readonly string[]
  private readonly isQuiet: boolean
  private leftMs: number

  constructor(targets: readonly string[], seconds: number, isQuiet: boolean) {
    this.targets = targets.map(withoutCredentials)
    this.isQuiet = isQuiet
    this.leftMs = seconds * 1000 * targets.length
  }

  show(target: number, { second, ms, perSecond: rate, latencies, failed }: Row): void {
    if (second >= 0) this.leftMs = Math.max(0, this.leftMs - ms)
    const { p50, p99, p999 } = latencies
    const shown = [
      ...(this.targets.length === 1 ? [] : [this.targets[target] ?? '']),
      second < 0 ? 'warm-up' : `${duration(this.leftMs)} left`,
      `${perSecond(rate)}/s`,
      `p50 ${milliseconds(p50)}`,
      `p99 ${milliseconds(p99)}`,
      `p99.9 ${milliseconds(p999)} ms`,
      ...(failed === 0 ? [] : [`${failed} failed`]),
    ]
    this.say(shown.join('  '))
  }

  /**
   * Shows a phase that produces no per-second rows. A workload may write fewer initial keys than `keys`, or
   * none.
   */
  showPhase(target: number, phase: Phase, keys: number): void {
    if (phase === 'measure') return
    const shown = phase === 'write' ? `writing up to ${perSecond(keys)} keys` : 'verifying the written keys'
    this.say(this.targets.length === 1 ? shown : `${this.targets[target]}  ${shown}`)
  }

  say(text: string): void {
    if (this.isQuiet) return
    if (canShowProgress()) showProgress(text)
    else printError([text])
  }

  end(): void {
    if (!this.isQuiet) clearProgress()
  }
}
