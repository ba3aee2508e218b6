// Measures each step of a stepped rate separately. A latency belongs to the step in which its operation was
// due, so that an overloaded step is charged for its own backlog. Throughput counts completions.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import type { Arrivals } from './arrivals.js'
import { addSamples, latenciesOf, type Samples } from './measured.js'
import type { Row, Step } from './report.js'

/** The measurements of one step, which can be sent between threads. */
export interface StepCounts<H extends Samples = Samples> {
  readonly latencies: H
  completed: number
  failed: number
  unsent: number
}

export class Steps<H extends Samples = RecordableHistogram> {
  readonly counts: readonly StepCounts<H>[]
  private readonly stepMs: Millis

  private constructor(
    private readonly rates: readonly number[],
    durationMs: Millis,
    newSamples: () => H,
  ) {
    this.stepMs = durationMs / rates.length
    this.counts = rates.map(() => ({ latencies: newSamples(), completed: 0, failed: 0, unsent: 0 }))
  }

  /** Returns undefined unless the rate has steps. */
  static of<H extends Samples>(
    arrivals: Arrivals | undefined,
    durationMs: Millis,
    newSamples: () => H,
  ): Steps<H> | undefined {
    const rate = arrivals?.rate
    return typeof rate === 'object' && rate.type === 'steps'
      ? new Steps(rate.rates, durationMs, newSamples)
      : undefined
  }

  /** Returns undefined during the warm-up and after the end. */
  at(elapsedMs: Millis): StepCounts | undefined {
    return elapsedMs < 0 ? undefined : this.counts[Math.floor(elapsedMs / this.stepMs)]
  }

  add(this: Steps, more: readonly StepCounts[]): void {
    for (const [at, { latencies, completed, failed, unsent }] of more.entries()) {
      const sum = this.counts[at] as StepCounts<RecordableHistogram>
      if (latencies.count > 0) addSamples(sum.latencies, latencies)
      sum.completed += completed
      sum.failed += failed
      sum.unsent += unsent
    }
  }

  /** Omits the steps that a run did not reach. */
  report(this: Steps, rows: readonly Row[]): Step[] {
    const measuredMs = rows.reduce((sum, { ms }) => sum + ms, 0)
    return this.counts.flatMap(({ latencies, completed, failed, unsent }, at) => {
      const fromMs = at * this.stepMs
      const ms = Math.min(this.stepMs, measuredMs - fromMs)
      if (ms <= 0) return []
      const own = rows.filter(({ second }) => (second + 1) * 1000 > fromMs && second * 1000 < fromMs + ms)
      return {
        rate: this.rates[at] as number,
        perSecond: (completed * 1000) / ms,
        operations: latencies.count + failed,
        failed,
        unsent,
        latencies: latenciesOf(latencies),
        busy: own.reduce((sum, { busy }) => sum + busy / own.length, 0),
      }
    })
  }
}
