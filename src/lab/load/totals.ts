// Adds up the measurements of all clients into one row per second, and into totals for the whole run.

import type { Millis } from '../../base/units.js'
import type { PartResult } from './client-loop.js'
import type { Part } from './client-settings.js'
import type { EventPhases } from './event-phases.js'
import { breakdownOf, coversPhase, judgeLevel } from './gates.js'
import type { HistogramLog } from './histogram-log.js'
import {
  addMeasured,
  distributionOf,
  type EncodedHistogram,
  histogramOfAll,
  latenciesOf,
  type Measured,
  newHistogram,
  newMeasured,
  resetMeasured,
  type Samples,
} from './measured.js'
import type { OnRow } from './options.js'
import { medianServiceTimesOf, outcomesOf, serviceTimesOf } from './outcomes.js'
import type { EventReport, Row } from './report.js'
import type { ServiceLevel } from './service-level.js'
import type { Steps } from './steps.js'
import { busyMax, isLate } from './verdict.js'

/** A second that not all clients have reported yet. */
interface OpenSecond {
  readonly measured: Measured
  readonly encoded: EncodedHistogram[]
  reports: number
  ms: Millis
}

export class Totals {
  readonly rows: Row[] = []
  /** The operations per second in each second of the warm-up. */
  readonly warmUpRates: number[] = []
  readonly sum = newMeasured()
  /**
   * The second at which the current part ends. An operation that completes later started before the end, so
   * it counts in the totals but gets no row.
   */
  private seconds = 0
  private clientMicros = 0
  private unsent = 0
  private queued = 0
  /** The last second of each client that has finished the current part. */
  private lastSeconds: number[] = []
  /** The CPU time of the process, from the first to the last measured second of each part. */
  private processMicros = 0
  private lastUsage = process.cpuUsage()
  private readonly open = new Map<number, OpenSecond>()
  /** Histograms are reused, because creating them would delay a client that runs in this thread. */
  private readonly spares: Measured[] = []
  private readonly scratch = newHistogram()

  constructor(
    private readonly clients: number,
    private readonly onRow: OnRow,
    private readonly steps?: Steps,
    private readonly log?: HistogramLog,
    private readonly phases?: EventPhases,
  ) {}

  begin({ untilMs }: Part): void {
    this.seconds = Math.ceil(untilMs / 1000)
    this.lastSeconds = []
    this.lastUsage = process.cpuUsage()
  }

  add(second: number, ms: Millis, measured: Measured<Samples>): void {
    let open = this.open.get(second)
    if (open === undefined) {
      open = { measured: this.spares.pop() ?? newMeasured(), encoded: [], reports: 0, ms: 0 }
      this.open.set(second, open)
    }
    addMeasured(open.measured, measured)
    open.ms = Math.max(open.ms, ms)
    open.reports++
    open.encoded.push(...measured.encoded)
    for (const [each, pending] of this.open) {
      const finished = this.lastSeconds.filter((last) => last < each).length
      if (pending.reports + finished < this.clients) break
      this.close(each, pending)
    }
  }

  /** Closes the seconds that are still open because some clients stopped earlier than others. */
  closeAll(): void {
    for (const [second, open] of [...this.open].sort(([a], [b]) => a - b)) this.close(second, open)
  }

  addResult({ micros, unsent, queued, steps, phases, lastSecond }: PartResult): void {
    this.lastSeconds.push(lastSecond)
    this.steps?.add(steps)
    this.phases?.add(phases)
    this.queued += queued
    this.clientMicros += micros
    this.unsent += unsent
  }

  /** Returns the measured fields of a `LoadReport`. */
  report(levels: readonly ServiceLevel[], events: readonly EventReport[] = []) {
    const { rows, sum } = this
    const histogram = histogramOfAll(sum)
    const failed = sum.failures?.count ?? 0
    const operations = histogram.count + failed
    const ms = rows.reduce((total, row) => total + row.ms, 0)
    const succeeded = rows.reduce((total, row) => total + row.latencies.count, 0)
    const seconds = ms / 1000
    const perSecond = ms === 0 ? 0 : succeeded / seconds
    const busy = ms === 0 ? 0 : rows.reduce((total, row) => total + row.busy * row.ms, 0) / ms
    const steps = this.steps?.report(rows)
    const whole = { ...sum, unsent: this.unsent, perSecond, seconds }
    const phases = this.phases?.report(events, ms)
    const periodsOf = (level: ServiceLevel) =>
      level.phase === undefined
        ? [whole]
        : (this.phases?.periods(ms) ?? []).filter((_, at) => phases?.[at] && coversPhase(level, phases[at]))
    const report = {
      seconds,
      operations,
      failed,
      perSecond,
      failedByType: sum.failed,
      errors: sum.errors,
      errorExamples: sum.errorExamples,
      ...breakdownOf(whole),
      serviceTimes: serviceTimesOf(sum),
      outcomes: outcomesOf(sum),
      distribution: distributionOf(histogram),
      failures: sum.failures && latenciesOf(sum.failures),
      lateness: sum.lateness && latenciesOf(sum.lateness),
      unsent: this.unsent,
      queued: this.queued,
      versions: sum.versions,
      // A custom operation may also be named fill, but has no lookups.
      originLoads:
        'fill' in sum.latencies && Object.keys(sum.lookups).length > 0 ? sum.originLoads : undefined,
      wrong: sum.wrong,
      wrongExamples: sum.wrongExamples,
      processor: {
        clients: Number.isNaN(this.clientMicros) ? undefined : this.clientMicros / Math.max(1, operations),
        process: this.processMicros / Math.max(1, operations),
      },
      rows,
      steps,
      phases,
      sla: levels.map((level) => judgeLevel(level, periodsOf(level))),
    }
    const isSaturated = busy >= busyMax || steps?.some((step) => step.busy >= busyMax)
    return { ...report, generator: { busy, isBottleneck: isSaturated || isLate(report) } }
  }

  private close(second: number, { measured, encoded, ms }: OpenSecond): void {
    this.open.delete(second)
    const { user, system } = process.cpuUsage(this.lastUsage)
    this.lastUsage = process.cpuUsage()
    if (second >= 0 && second < this.seconds) this.processMicros += user + system
    if (second >= 0) {
      addMeasured(this.sum, measured)
      this.log?.append(second, ms, encoded)
    }
    if (second < this.seconds) this.addRow(second, ms, measured)
    resetMeasured(measured)
    this.spares.push(measured)
  }

  private addRow(second: number, ms: Millis, measured: Measured): void {
    const histogram = histogramOfAll(measured)
    const latencies = latenciesOf(histogram)
    const failed = measured.failures?.count ?? 0
    const { count } = latencies
    const perSecond = (count * 1000) / ms
    const row: Row = {
      second,
      ms,
      operations: count + failed,
      failed,
      perSecond,
      latencies,
      medianServiceTimes: medianServiceTimesOf(measured, this.scratch),
      versions: { ...measured.versions },
      busy: measured.busy,
    }
    if (second >= 0) this.rows.push(row)
    else this.warmUpRates.push(perSecond)
    this.onRow(row, histogram)
  }
}
