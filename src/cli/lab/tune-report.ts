// Formats the output of `ringspun tune`: the recommended setting in words and as a line of code, the
// predictions and measurements, and the alternative settings.

import type { Millis } from '../../base/units.js'
import { stealSentence } from '../../lab/load/stolen-time.js'
import type { StalenessCheck } from '../../lab/tune/check.js'
import {
  type Choice,
  type Nearest,
  slowest,
  slowestInterval,
  survivedNodes,
  type Targets,
} from '../../lab/tune/choose.js'
import type { ForecastCheck } from '../../lab/tune/forecast.js'
import type { MatrixRow, QuorumMatrix } from '../../lab/tune/matrix.js'
import { isStrict, type Setting } from '../../lab/tune/settings.js'
import { brokenIn, type TuneReport } from '../../lab/tune/tune.js'
import { duration, percent } from '../../monitor/format-number.js'
import { plural, table } from '../terminal/table.js'

interface Disk {
  readonly dir: string
  /** Whether the directory is on an in-memory file system. */
  readonly isInMemory: boolean
  /** The system's one-minute load average before the measurement. */
  readonly load?: number | undefined
}

export function renderReport(report: TuneReport, targets: Targets, disk: Disk): string[] {
  const { matrix, choice, checks } = report
  const { nodes, cores, puts, gets } = matrix
  const counts = `${puts.toLocaleString('en')} puts and ${gets.toLocaleString('en')} gets`
  const broken = brokenIn(checks)
  const replicaCount = choice.row?.n ?? Math.min(3, nodes)
  const rows = matrix.rows.filter(({ n }) => n === replicaCount)
  const afterMs = targets.stale?.afterMs ?? 0
  return [
    ...(broken.length > 0 ? brokenGuarantee(broken) : []),
    ...undecidedLines(choice),
    ...(choice.row === undefined
      ? noSetting(choice, targets, matrix)
      : recommended(choice.row, choice, targets, matrix)),
    '',
    'Staleness: reads that miss a write, by time since its acknowledgement. The recommendation uses the forecast;',
    'a second thread then measured the reads of new writes:',
    '',
    ...checksTable(checks),
    ...missedForecasts(checks),
    '',
    `Read latency with n = ${replicaCount}, and how many nodes may be down:`,
    '',
    ...readsTable(rows),
    '',
    `Write latency, and for each r the share of reads that miss a write ${since(afterMs)} its acknowledgement:`,
    '',
    ...writesTable(rows, matrix.staleAfterMs.indexOf(afterMs)),
    '',
    'Where the intervals of two settings overlap, it is undecided which has the lower p99.9.',
    `Measured: ${counts}, four at a time, on ${plural(nodes, 'node')} and ${plural(cores, 'core')}, in ${disk.dir}. "~" is predicted.`,
    `One-way delay: a put takes ${duration(matrix.oneWay.write.p50)} to reach a replica, and its acknowledgement ${duration(matrix.oneWay.acknowledge.p50)} to return. Reads need no messages.`,
    ...notes(report, disk),
  ]
}

function brokenGuarantee(broken: readonly StalenessCheck[]): string[] {
  const settings = broken.map(nameOf).join('; ')
  return [
    `A GUARANTEE IS BROKEN: reads missed acknowledged writes although r + w > n (${settings}).`,
    'This is a bug in ringspun, unless a node was down during the run. Please report it with this output.',
    '',
  ]
}

/** Only the most preferable of the undecided settings are named. */
const undecidedShownMax = 3

function undecidedLines({ undecided }: Choice): string[] {
  if (undecided.length === 0) return []
  const more = undecided.length - undecidedShownMax
  return [
    'UNDECIDED: a few requests would change the result below. Raise --seconds to decide these settings:',
    '',
    ...undecided.slice(0, undecidedShownMax).map((row) => {
      const { reads, writes } = row
      const counts = `${writes.count.toLocaleString('en')} puts and ${reads.count.toLocaleString('en')} gets`
      return `- ${nameOf(row)}: ${counts} give a p99.9 of ${intervalText(slowestInterval(row))}`
    }),
    ...(more > 0 ? [`- ${plural(more, 'other setting')}`] : []),
    '',
  ]
}

function intervalText([low, high]: readonly [Millis, Millis]): string {
  return Number.isFinite(high) ? `${duration(low)} to ${duration(high)}` : `${duration(low)} or more`
}

function recommended(
  row: MatrixRow,
  { undecided }: Choice,
  targets: Targets,
  { conflicts, staleAfterMs }: QuorumMatrix,
): string[] {
  const { n, r, w, dw, reads, writes, survived } = row
  const allowed = targets.p999Ms === undefined ? '' : ` Your target is ${duration(targets.p999Ms)}.`
  return [
    `${undecided.includes(row) ? 'The best guess is' : 'Use'} ${quorumsOf(row)}:`,
    '',
    `    cluster.bucket('NAME', { conflicts: '${conflicts}', n: ${n}, r: ${r}, w: ${w}, dw: ${dw} })`,
    '',
    `- Latency: p99.9 is ${duration(reads.p999)} for reads and ${duration(writes.p999)} for writes.${allowed}`,
    `- Staleness: ${stalenessOf(row, targets, staleAfterMs)}`,
    `- Availability: reads succeed with ${down(survived.reads)}, writes with ${down(survived.writes)}.`,
    `- Durability: ${durabilityOf(dw)}`,
  ]
}

function quorumsOf({ n, r, w, dw }: Setting): string {
  if (n === 1) return `one replica${dw === 0 ? '' : ', which is on disk before a write is acknowledged'}`
  const disk = dw === 0 ? 'but not for the disk' : `${dw} of them on disk`
  return `${n} replicas. A read waits for ${r} of them, and a write waits for ${w}, ${disk}`
}

function stalenessOf(row: MatrixRow, { stale }: Targets, staleAfterMs: readonly Millis[]): string {
  if (isStrict(row)) return 'no read misses an acknowledged write, because r + w > n.'
  const afterMs = stale?.afterMs ?? 0
  const share = percent(row.stale[staleAfterMs.indexOf(afterMs)] as number)
  const allowed = stale === undefined ? '' : ` Your target is ${percent(stale.share)}.`
  return `${share} of reads miss a write ${since(afterMs)} its acknowledgement.${allowed}`
}

function durabilityOf(dw: number): string {
  return dw === 0
    ? 'kill -9 loses about the last 20 ms of writes, and a power failure the last second. A write with dw: 1 waits for the disk and is not lost.'
    : 'an acknowledged write survives kill -9 and a power failure.'
}

function noSetting(
  { nearest, keepsOthers, undecided }: Choice,
  targets: Targets,
  matrix: QuorumMatrix,
): string[] {
  return [
    undecided.length === 0
      ? 'No setting meets all targets.'
      : 'No setting met all targets in this measurement.',
    keepsOthers
      ? 'If you relax one target and keep the others, these settings come closest:'
      : 'Relaxing a single target is not enough. These settings come closest to each target alone:',
    '',
    ...nearest.map((each) => `- ${targetText(each.wish, targets)}: ${nearestText(each, targets, matrix)}`),
  ]
}

function targetText(target: Nearest['wish'], { p999Ms = 0, stale, survive }: Targets): string {
  if (target === 'p999Ms') return `--p99.9 ${p999Ms}ms`
  if (target === 'survive') return `--survive ${survive}`
  return `--stale ${percent(stale?.share ?? 0).replace(' ', '')}@${stale?.afterMs ?? 0}ms`
}

function nearestText({ wish, row }: Nearest, targets: Targets, { staleAfterMs }: QuorumMatrix): string {
  const at = staleAfterMs.indexOf(targets.stale?.afterMs ?? 0)
  const reached = {
    p999Ms: `p99.9 is ${duration(slowest(row))}`,
    survive: `requests succeed with ${down(survivedNodes(row))}`,
    stale: `${percent(row.stale[at] as number)} of reads are stale`,
  }
  return `${reached[wish]} with ${nameOf(row)}`
}

function checksTable(checks: readonly ForecastCheck[]): string[] {
  const titles = ['n', 'r', 'w', 'dw', 'after', 'forecast', 'measured', '95 % interval', 'reads']
  const rows = checks.flatMap(({ n, r, w, dw, shares }) =>
    shares.map(({ afterMs, forecast, measured, interval: [low, high], reads }, index) => [
      ...(index === 0 ? [n, r, w, dw].map(String) : ['', '', '', '']),
      duration(afterMs),
      percent(forecast),
      reads === 0 ? 'no read' : percent(measured),
      reads === 0 ? '' : `${percent(low)} to ${percent(high)}`,
      reads.toLocaleString('en'),
    ]),
  )
  return table(titles, rows)
}

/** Names one miss per setting. A low forecast matters most, because it can hide a missed target. */
function missedForecasts(checks: readonly ForecastCheck[]): string[] {
  const lines = checks.flatMap((check) => {
    const share = check.shares.find(({ miss }) => miss === 'too low') ?? check.shares.find(({ miss }) => miss)
    if (share === undefined) return []
    const { miss, forecast, measured, afterMs } = share
    return `The forecast is ${miss} for ${nameOf(check)}: ${percent(forecast)} against a measured ${percent(measured)}, ${since(afterMs)} a write.`
  })
  return lines.length === 0 ? [] : ['', ...lines, 'Rely on the measurement there, or choose r + w > n.']
}

function readsTable(rows: readonly MatrixRow[]): string[] {
  const cells = rows
    .filter(({ w, dw }) => w === 1 && dw === 0)
    .map(({ r, reads, survived }) => [
      String(r),
      duration(reads.p50),
      duration(reads.p999),
      intervalText(reads.p999Interval),
      String(survived.reads),
    ])
  return table(['r', 'p50', 'p99.9', '95 % interval', 'nodes down'], cells)
}

function writesTable(rows: readonly MatrixRow[], at: number): string[] {
  const cells = rows
    .filter(({ r }) => r === 1)
    .map(({ w, dw, writes, isMeasured, survived }) => {
      const mark = isMeasured ? '' : '~'
      const same = rows.filter((row) => row.w === w && row.dw === dw)
      return [
        ...[w, dw].map(String),
        `${mark}${duration(writes.p50)}`,
        `${mark}${duration(writes.p999)}`,
        intervalText(writes.p999Interval),
        String(survived.writes),
        ...same.map((row) => (isStrict(row) ? '0' : `~${percent(row.stale[at] as number)}`)),
      ]
    })
  const quorums = rows.filter(({ w, dw }) => w === 1 && dw === 0).map(({ r }) => `r=${r}`)
  return table(['w', 'dw', 'p50', 'p99.9', '95 % interval', 'nodes down', ...quorums], cells)
}

function notes(
  { matrix: { failures, warnings, cores }, stolenShare }: TuneReport,
  { isInMemory, load = 0 }: Disk,
): string[] {
  return [
    isInMemory &&
      'This directory is in memory, not on a disk: set --dir to a directory on the disk that you will use.',
    load > cores / 2 &&
      `Other programs kept this machine busy (a load of ${load.toFixed(1)} on ${plural(cores, 'core')}): measure again when it is idle.`,
    warnings.length > 0 &&
      `The cluster logged ${plural(warnings.length, 'warning')}: nodes waited for a CPU or for the disk.`,
    stealSentence(stolenShare) ?? false,
    failures > 0 && `${failures.toLocaleString('en')} requests failed.`,
  ].filter((note) => typeof note === 'string')
}

export function nameOf({ n, r, w, dw }: Setting): string {
  return `n ${n}, r ${r}, w ${w}, dw ${dw}`
}

function down(nodes: number): string {
  return nodes <= 0 ? 'no node down' : `${plural(nodes, 'node')} down`
}

function since(afterMs: Millis): string {
  return afterMs === 0 ? 'right after' : `${duration(afterMs)} after`
}
