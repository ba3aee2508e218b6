// Formats the output of `ringspun load`: the progress display, tables and notes, the verdict, the
// conclusion of a comparison, the phases of a run with events, and a CSV file with one row per second.

import { formatArrivals } from '../../lab/load/arrivals.js'
import { persistenceTexts } from '../../lab/load/comparison.js'
import type { Latencies } from '../../lab/load/measured.js'
import type { Check, EventReport, LoadReport, ServerReport, Step, Verdict } from '../../lab/load/report.js'
import { describeResult } from '../../lab/load/service-level.js'
import { bytes, percent } from '../../monitor/format-number.js'
import { foldText } from '../terminal/fit.js'
import { table } from '../terminal/table.js'
import { conclusionsOf } from './load-conclusion.js'
import { labelsOf, letterOf } from './load-labels.js'
import { actionOf, phaseAnswers, phaseTable } from './load-phases.js'
import { latencyCell, measuredCell, milliseconds, perSecond, preciseMilliseconds } from './load-progress.js'

const lineWidth = 100
const separator = ' · '

interface Table {
  readonly titles: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

const latencyTitles = ['MEAN', 'P50', 'P99', 'P99.9', 'P99.99', 'MAX']
const latencyFields = ['mean', 'p50', 'p99', 'p999', 'p9999', 'max'] as const
const operationTitles = ['OPERATION', 'PER SECOND', ...latencyTitles, 'FAILED']

/** `saved` has the earlier run, if any, with which each report is compared. */
export function render(
  reports: readonly LoadReport[],
  saved: readonly (LoadReport | undefined)[] = [],
): string[] {
  const isAlone = reports.length === 1
  const sections = reports.flatMap((report, run) => {
    const tables = [payloadTable(report), stepTable(report)].filter((each) => each.rows.length > 0)
    return [
      '',
      ...(isAlone ? [] : [`${letterOf(run)} on ${report.target}`]),
      ...tables.flatMap((each) => [...table(each.titles, each.rows), '']),
      ...settingLines(report).flatMap(foldList),
      ...targetLines(report),
      ...notesOf(report),
      ...verdictLines(report).flatMap(foldWarning),
    ]
  })
  const top = isAlone
    ? table(operationTitles, operationTable(reports[0] as LoadReport).rows)
    : compare(reports)
  const pairs = reports.flatMap((report, run) => (saved[run] ? conclusionsOf([saved[run], report]) : []))
  const conclusions = [...conclusionsOf(reports), ...pairs].flatMap(({ text }) => [
    '',
    ...foldText(text, lineWidth),
  ])
  return [
    ...top,
    ...failuresNote(reports).flatMap((note) => ['', note]),
    ...serviceTimeLines(reports),
    ...compareCaches(reports),
    ...sections,
    ...conclusions,
    ...phaseLines(reports),
  ]
}

/** A run with events ends with its phases, because they answer the question that it was started for. */
function phaseLines(reports: readonly LoadReport[]): string[] {
  const { titles, rows, notes } = phaseTable(reports)
  if (rows.length === 0) return []
  return [
    '',
    ...table(titles, rows),
    ...notes,
    '',
    ...phaseAnswers(reports).flatMap((answer) => foldText(answer, lineWidth)),
    // The service levels and the checks of a custom workload are part of the answer.
    ...reports.flatMap((report, run) =>
      report.invariants?.length || report.sla.length > 0
        ? outcomeLines(report).map((line) => `${reports.length > 1 ? `${letterOf(run)} ` : ''}${line}`)
        : [],
    ),
  ]
}

function serviceTimeLines(reports: readonly LoadReport[]): string[] {
  const tables = reports.map(serviceTimeTable)
  const first = tables.find(({ rows }) => rows.length > 0)
  if (first === undefined) return []
  if (reports.length === 1) return ['', ...table(first.titles, first.rows)]
  const [title, ...labels] = labelColumn(reports)
  const all = tables.flatMap(({ rows }, run) => rows.map((row) => [labels[run] as string, ...row]))
  return ['', ...table([title, ...first.titles], all)]
}

/**
 * Shows the service times beside the latencies: for a cache by outcome, and for another open loop by
 * operation type. In a closed loop, the two hardly differ. Only the main table has a row `all`, for scripts
 * to find.
 */
export function serviceTimeTable(report: LoadReport): Table {
  const { outcomes, latencies, serviceTimes, arrivals, originLoads } = report
  const types = arrivals === undefined ? [] : Object.keys(serviceTimes)
  const byType = types
    .filter((type) => type !== 'all')
    .map((type) => [type, { latency: latencies[type], serviceTime: serviceTimes[type] }] as const)
  const rows = (outcomes === undefined ? byType : Object.entries(outcomes)).flatMap(
    ([name, { latency, serviceTime }]) => {
      if (!latency?.count || serviceTime === undefined) return []
      const times = [latency.p50, latency.p99, serviceTime.p50, serviceTime.p99]
      return [[name, perSecond(latency.count), ...times.map(preciseMilliseconds)]]
    },
  )
  const own = originLoads ? outcomes?.miss.withoutOrigin : undefined
  if (own?.count)
    rows.push([
      'miss - origin',
      perSecond(own.count),
      '-',
      '-',
      ...[own.p50, own.p99].map(preciseMilliseconds),
    ])
  const times = ['LATENCY P50', 'LATENCY P99', 'SERVICE P50', 'SERVICE P99']
  return { titles: [outcomes === undefined ? 'OPERATION' : 'OUTCOME', 'COUNT', ...times], rows }
}

/** Compares the hit ratios, origin loads and CPU times, if one target is the shared cache. */
function compareCaches(reports: readonly LoadReport[]): string[] {
  if (reports.length === 1 || reports.every(({ cache }) => cache === undefined)) return []
  const [title, ...labels] = labelColumn(reports)
  const rows = reports.map(({ hitRatio, originLoads, processor }, run) => [
    labels[run] as string,
    hitRatio === undefined ? '-' : percent(hitRatio, 2),
    originLoads === undefined ? '-' : perSecond(originLoads),
    ...[processor.clients, processor.server].map((micros) => micros?.toFixed(1) ?? '-'),
  ])
  return ['', ...table([title, 'HIT RATIO', 'ORIGIN LOADS', 'CLIENT CPU µs/OP', 'SERVER CPU µs/OP'], rows)]
}

function labelColumn(reports: readonly LoadReport[]): [title: string, ...labels: string[]] {
  const labels = labelsOf(reports.map(({ target }) => target))
  const width = Math.max('TARGET'.length, ...labels.map(({ length }) => length))
  return ['TARGET'.padEnd(width), ...labels.map((label) => label.padEnd(width))]
}

/** Counts failures in the latencies, because a target that refuses requests would otherwise look fast. */
function compare(reports: readonly LoadReport[]): string[] {
  const [title, ...labels] = labelColumn(reports)
  const rows = reports.flatMap((report, run) =>
    operationTable(report, true).rows.map((row) => [labels[run] as string, ...row]),
  )
  return table([title, ...operationTitles], rows)
}

/** Says how the latencies treat failures, if there are any. */
export function failuresNote(reports: readonly LoadReport[]): string[] {
  if (reports.every(({ failed, unsent }) => failed + unsent === 0)) return []
  return reports.length === 1
    ? ['The latencies cover only the successful operations.']
    : ['An operation that failed or was never sent counts as infinitely slow (∞).']
}

/** Returns the latencies of one operation type, in which failures are infinitely slow. */
export function comparableLatencies(report: LoadReport, type: string): Latencies {
  const found = (report.latenciesWithFailures ?? report.latencies)[type]
  // JSON has null in place of infinity.
  const fields = latencyFields.map((field) => [field, found?.[field] ?? Number.POSITIVE_INFINITY])
  return { count: found?.count ?? 0, ...Object.fromEntries(fields) }
}

/** Counts the operations of one type that failed or were never sent. Every summary shows this figure. */
export function failedOrUnsent(report: LoadReport, type: string): number {
  return comparableLatencies(report, type).count - (report.latencies[type]?.count ?? 0)
}

/** Breaks a long list of settings between two of its items. */
function foldList(line: string): string[] {
  const at = line.length <= lineWidth ? -1 : line.lastIndexOf(separator, lineWidth)
  return at < 0 ? [line] : [line.slice(0, at), ...foldList(`  ${line.slice(at + separator.length)}`)]
}

/** Moves the remedy of a long warning to its own line. A problem stays on one line, for scripts to find. */
function foldWarning(line: string): string[] {
  const [, warning, remedy] = /^(WARNING: .*:) (.*)$/.exec(line) ?? []
  return warning === undefined || line.length <= lineWidth ? [line] : [warning, `  ${remedy}`]
}

/** Returns the worst verdict of the runs. A run against `empty:` counts only if it failed or is alone. */
export function verdictOf(reports: readonly LoadReport[]): Verdict {
  if (reports.some(({ verdict }) => verdict === 'failed')) return 'failed'
  if (reports.some(({ problems }) => problems.length > 0)) return 'not-verified'
  return reports.some(({ verdict }) => verdict === 'passed') ? 'passed' : 'not-verified'
}

export function exitCodeOf(reports: readonly LoadReport[]): number {
  if (reports.every(({ problems }) => problems.length === 0)) return 0
  return verdictOf(reports) === 'failed' ? 1 : 2
}

export function problemLines({ verdict, problems }: LoadReport): string[] {
  return problems.map((problem) => `${verdict === 'failed' ? 'FAILED' : 'NOT VERIFIED'}: ${problem}`)
}

export function verdictLines(report: LoadReport): string[] {
  return [...outcomeLines(report), ...report.warnings.map((warning) => `WARNING: ${warning}`)]
}

function outcomeLines(report: LoadReport): string[] {
  const { verdict, problems, invariants } = report
  const holding =
    invariants?.filter(({ problem, isUndecided }) => problem === undefined && !isUndecided) ?? []
  if (problems.length > 0)
    return [...holding.map(({ name }) => `the check "${name}" holds`), ...problemLines(report)]
  if (verdict !== 'passed')
    return [`NOT VERIFIED: ${invariants ? 'the workload has no checks' : 'the target stores nothing'}`]
  const held = invariants?.map(({ name }) => name) ?? ["every checked read met the target's guarantees"]
  return held.map((statement) => `PASSED: ${statement}`)
}

/** Has one row per step of a stepped rate or per trial of a search, and otherwise none. */
export function stepTable({ steps = [], search }: LoadReport): Table {
  const titles = ['RATE', 'PER SECOND', 'FAILED', 'UNSENT', 'P50', 'P99', 'P99.9', 'MAX', 'GENERATOR BUSY']
  const row = ({ latencies: { p50, p99, p999, max }, ...step }: Step) => [
    ...[step.rate, step.perSecond, step.failed, step.unsent].map(perSecond),
    ...[p50, p99, p999, max].map(measuredCell),
    percent(step.busy, 0),
  ]
  if (search === undefined) return { titles, rows: steps.map(row) }
  return {
    titles: [...titles, 'SLA'],
    rows: search.trials.map((trial) => [
      ...row(trial),
      trial.holds ? (trial.isUndecided ? 'not verified' : 'met') : 'missed',
    ]),
  }
}

/** The latencies cover the successful operations, or with `countsFailures` all that were due. */
export function operationTable(report: LoadReport, countsFailures = false): Table {
  const { latencies, failedByType, failed, unsent, seconds, perSecond: rate } = report
  const { all, ...kinds } = latencies
  const row = (type: string) => {
    const succeeded = latencies[type]?.count ?? 0
    const shown = countsFailures ? comparableLatencies(report, type) : latencies[type]
    const isMeasured = succeeded > 0 || (countsFailures && failed + unsent > 0)
    return [
      type,
      perSecond((rate * succeeded) / Math.max(1, all.count)),
      ...latencyFields.map((field) => (shown && isMeasured ? latencyCell(shown[field]) : '-')),
      perSecond(failedOrUnsent(report, type)),
    ]
  }
  const own = Object.keys({ ...kinds, ...failedByType })
    .filter((type) => latencies[type]?.count || failedByType[type])
    .map((type) => row(type))
  return {
    titles: operationTitles,
    rows: seconds === 0 || own.length === 1 ? own : [...own, row('all')],
  }
}

/** Shows the means per operation. */
export function payloadTable({ payloads, latencies, perSecond: rate }: LoadReport): Table {
  const rows = Object.entries(latencies).flatMap(([type, { count }]) => {
    if (payloads[type] === undefined) return []
    const { hits, misses, records, bytesRead, bytesWritten } = payloads[type]
    const found =
      hits + misses === 0 ? ['-', '-'] : [percent(hits / (hits + misses), 1), (records / count).toFixed(2)]
    const throughput = ((bytesRead + bytesWritten) * rate) / latencies.all.count
    return [[type, ...found, ...[bytesRead / count, bytesWritten / count, throughput].map(perSecond)]]
  })
  return {
    titles: ['PER OPERATION', 'HITS', 'RECORDS', 'BYTES READ', 'BYTES WRITTEN', 'BYTES PER SECOND'],
    rows,
  }
}

function serverLines(server: ServerReport): string[] {
  const { address, product = 'an unknown server', version, runId, memoryBytes, memoryBytesMax } = server
  const { evictionPolicy, keys, deniedCommands, appendOnly, appendFsync = 'unknown' } = server
  const state = [
    keys !== undefined && `${perSecond(keys)} keys`,
    memoryBytes !== undefined && `${bytes(memoryBytes)} used`,
    memoryBytesMax !== undefined &&
      (memoryBytesMax === 0 ? 'no memory limit' : `limit ${bytes(memoryBytesMax)}`),
    evictionPolicy && `policy ${evictionPolicy}`,
    appendOnly !== undefined && (appendOnly ? `appendonly yes, appendfsync ${appendFsync}` : 'appendonly no'),
    deniedCommands.length > 0 && `no access to ${deniedCommands.join(' or ')}`,
  ].filter(Boolean)
  return [
    `${address} is ${product}${version ? ` ${version}` : ''}${runId ? `, run ID ${runId}` : ''}`,
    ...(state.length === 0 ? [] : [`  before the run: ${state.join(', ')}`]),
  ]
}

/** Says what was tested, and how. */
export function settingLines(report: LoadReport): string[] {
  const { targetDescription, workload, seconds, threads, keys, seed, arrivals } = report
  const run = {
    workload,
    seconds: Number(seconds.toFixed(2)),
    'warm-up': report.warmUpSeconds,
    ...(report.processes === undefined ? { threads } : { processes: report.processes }),
    'in flight': report.inFlight,
    keys,
    seed,
    rate: arrivals === undefined ? 'unlimited (closed loop)' : formatArrivals(arrivals),
  }
  const listOf = (title: string, values: object = {}) => {
    const items = Object.entries(values)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => `${name} ${typeof value === 'object' ? JSON.stringify(value) : value}`)
    return items.length === 0 ? [] : [`${title}: ${items.join(separator)}`]
  }
  return [
    `Target: ${targetDescription}`,
    ...listOf('Run', run),
    ...listOf('Workload', report.parameters),
    ...listOf('Bucket', report.bucket),
    ...(report.persistence ? [`Durability: the target ${persistenceTexts[report.persistence]}`] : []),
  ]
}

export function targetLines({ servers, connections, pipeline, keysKept, prefix }: LoadReport): string[] {
  const lines = servers.flatMap(serverLines)
  const depth = pipeline === undefined ? '' : `; pipeline depth: ${pipeline}`
  if (connections !== undefined) lines.push(`connections per thread and server: ${connections}${depth}`)
  if (keysKept) lines.push(`the keys that start with ${prefix} stay on the target`)
  return lines
}

export function notesOf(report: LoadReport): string[] {
  const { note, operations, failed, errors, unsent, lateness, check, versions, events, sla } = report
  const { processor, generator, hitRatio, search, errorExamples } = report
  const counts = `${operations.toLocaleString('en-US')} operations measured, ${failed.toLocaleString('en-US')} failed`
  const from = report.arrivals === undefined ? '' : ', from when an operation was due'
  const lines = [`${counts}; latencies in milliseconds${from}`]
  if (serviceTimeTable(report).rows.length > 0)
    lines.push("service times are from when an operation was sent, and exclude the generator's delay")
  if (note !== undefined) lines.unshift(...note.split('\n').filter((line) => line !== ''))
  for (const [code, count] of Object.entries(errors))
    lines.push(`  ${code}: ${count.toLocaleString('en-US')} (${errorExamples[code]?.slice(0, 200)})`)
  if (unsent > 0)
    lines.push(`${perSecond(unsent)} operations were due but never sent; the column FAILED includes them`)
  if (hitRatio !== undefined) lines.push(`hit ratio ${percent(hitRatio, 2)}`)
  if (report.originLoads && report.outcomes?.miss.withoutOrigin?.count)
    lines.push('the row "miss - origin" has the service times of misses without their wait for the origin')
  if (report.originLoads !== undefined)
    lines.push(`${perSecond(report.originLoads)} loads reached the origin`)
  const { none, one, two, more } = versions
  const reads = none + one + two + more
  if (reads > 0) {
    const share = (count: number) => percent(count / reads, 3)
    lines.push(
      `reads: key absent ${share(none)}, one version ${share(one)}, two ${share(two)}, more ${share(more)}`,
    )
  }
  if (processor.clients !== undefined) {
    const all =
      report.target.startsWith('cluster') && !report.targetDescription.includes('shared cluster')
        ? `, ${processor.process.toFixed(1)} µs including the nodes`
        : ''
    lines.push(`each operation takes ${processor.clients.toFixed(2)} µs of CPU time in client threads${all}`)
  }
  if (processor.server !== undefined)
    lines.push(
      `each operation takes ${processor.server.toFixed(2)} µs of CPU time in the ${report.servers.length === 0 ? 'holder process' : 'server'}`,
    )
  lines.push(`the generator was ${percent(generator.busy, 0)} busy, in its busiest client thread`)
  if (lateness !== undefined) {
    lines.push(
      `the generator was late by ${milliseconds(lateness.p50)} ms at p50 and ${milliseconds(lateness.p99)} ms at p99; the latencies include this delay`,
    )
  }
  for (const event of events) {
    const action = actionOf(event.text)
    lines.push(`at ${event.second} s: ${action}: ${event.error ?? outcomeOf(event, report.seconds)}`)
  }
  // A trial can meet its latency targets and still be rejected, for example because it did not keep up.
  if (search === undefined || search.rate !== undefined)
    for (const result of sla) if (result.holds) lines.push(`${result.text} is met: ${describeResult(result)}`)
  if (search?.rate !== undefined)
    lines.push(`the highest rate that meets the service level is ${perSecond(search.rate)} per second`)
  for (const [name, counts] of Object.entries(report.calls ?? {})) {
    const outcomes = Object.entries(counts).map(([outcome, count]) => `${perSecond(count)} ${outcome}`)
    lines.push(`calls of ${name} (incl. unmeasured ones): ${outcomes.join(', ')}`)
  }
  return check === undefined ? lines : [...lines, ...checkLines(check, report.cache !== undefined)]
}

/** Says what reading the written keys back has found. A cache promises to keep none of them. */
export function writesLines({ check, cache }: LoadReport): string[] {
  return check?.keys && cache === undefined ? [checkLine(check)] : []
}

function checkLines(check: Check, isCache: boolean): string[] {
  const [reads, stale, corrupt] = [check.reads, check.staleReads, check.corruptReads].map(perSecond)
  const writes = isCache
    ? `${perSecond(check.writes)} loads and writes (incl. unmeasured ones); the cache evicted ${perSecond(check.evictions)} entries`
    : checkLine(check)
  const lines = [writes, `${reads} reads checked: ${stale} stale, ${corrupt} corrupt`]
  if (check.untrackedReads > 0)
    lines.push(`${perSecond(check.untrackedReads)} more reads were of keys outside the verified sample`)
  if (check.crowded > 0)
    lines.push(`${perSecond(check.crowded)} keys were not checked, because too many writes were unresolved`)
  if (check.overwritten > 0) {
    const keys = check.overwritten.toLocaleString('en-US')
    lines.push(`in ${keys} keys, a concurrent write overwrote another writer's change; siblings prevent this`)
  }
  return lines
}

/** Says how long an event lasted, and how much of that time the measurement missed. */
function outcomeOf({ second, text, ms, lastedMs }: EventReport, measuredSeconds: number): string {
  if (/\bheal\b/i.test(text)) return `done in ${milliseconds(ms)} ms`
  if (lastedMs === undefined) return 'started, but the run did not see its end'
  const lasted = `lasted ${(lastedMs / 1000).toFixed(1)} s`
  const overrun = second + lastedMs / 1000 - measuredSeconds
  return overrun < 0.1 ? lasted : `${lasted}, of which ${overrun.toFixed(1)} s came after the measurement`
}

function checkLine({
  writes,
  keys,
  lost,
  uncertain,
  unreadable,
  unverifiable,
  evictions,
  examples,
}: Check): string {
  const written = `${writes.toLocaleString('en-US')} acknowledged writes (incl. unmeasured ones)`
  const all = `${written}, ${keys.toLocaleString('en-US')} written keys read back`
  if (lost > 0 || unreadable > 0 || unverifiable > 0) return all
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
      const times = [mean, p50, p99, p999, p9999, max].map((each) => (max === 0 ? '' : each.toFixed(4)))
      const counts = [versions.none, versions.one, versions.two, versions.more]
      const name = /[",\n]/.test(target) ? `"${target.replaceAll('"', '""')}"` : target
      return [name, second, ms.toFixed(0), operations, failed, rate.toFixed(1), ...times, ...counts].join(',')
    }),
  )
  return `${[`${titles},versions_none,versions_one,versions_two,versions_more`, ...lines].join('\n')}\n`
}
