// Measures each phase of a run with events separately: the time before the first event, the time from each
// event until the target has recovered or the next event is due, and the time after each recovery.
//
// Invariant: an operation that was waiting at any time during an event's phase counts for an event's phase,
// even if it was due before the event or completed after the recovery. Throughput counts completions.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { isDisruptive, type LoadEvent } from './events.js'
import { breakdownOf, type Period } from './gates.js'
import { addSamples, type Measured, newHistogram, type Samples } from './measured.js'
import { addPayload } from './payload.js'
import type { EventPhase, EventReport, PhasePercentile } from './report.js'
import { requestsMinFor } from './sampling-error.js'

/** The target has recovered from all events up to those at `eventMs`. Both are times of the run. */
export interface Recovery {
  readonly eventMs: Millis
  readonly atMs: Millis
}

/** The measurements of one phase per operation type, which can be sent between threads. */
export interface PhaseCounts<H extends Samples = Samples>
  extends Pick<Measured<H>, 'latencies' | 'failed' | 'payloads'> {
  completed: number
  unsent: number
}

export const phasePercentiles: Readonly<Record<PhasePercentile, number>> = { p50: 50, p99: 99, p999: 99.9 }

/** Returns the times at which a phase starts with an event, in order. Simultaneous events share a phase. */
export function eventTimesOf(events: readonly LoadEvent[]): Millis[] {
  return [...new Set(events.filter(isDisruptive).map(({ atMs }) => atMs))].sort((a, b) => a - b)
}

export class EventPhases<H extends Samples = RecordableHistogram> {
  readonly counts: readonly PhaseCounts<H>[]
  /** The start of each phase. Odd phases start with an event. A phase that lasts no time is unused. */
  private readonly starts: Millis[]

  private constructor(eventTimes: readonly Millis[], newSamples: () => H, types: readonly string[]) {
    const never = Number.POSITIVE_INFINITY
    this.starts = [0, ...eventTimes.flatMap((atMs, at) => [atMs, eventTimes[at + 1] ?? never])]
    this.counts = this.starts.map(() => ({
      latencies: Object.fromEntries(types.map((type) => [type, newSamples()])),
      failed: {},
      payloads: {},
      completed: 0,
      unsent: 0,
    }))
  }

  /** Returns undefined for a run without events. Creating a histogram is slow, so `types` get theirs now. */
  static of<H extends Samples>(
    eventTimes: readonly Millis[],
    newSamples: () => H,
    types: readonly string[] = [],
  ): EventPhases<H> | undefined {
    return eventTimes.length === 0 ? undefined : new EventPhases(eventTimes, newSamples, types)
  }

  recover({ eventMs, atMs }: Recovery): void {
    const phase = this.starts.findIndex((start, at) => at % 2 === 1 && start === eventMs)
    this.starts[phase + 1] = Math.min(this.endOf(phase), Math.max(eventMs, atMs))
  }

  /** Returns the phase that contains a time of the run. */
  at(elapsedMs: Millis): PhaseCounts {
    let phase = 0
    while (this.endOf(phase) <= Math.max(0, elapsedMs)) phase++
    return this.counts[phase] as PhaseCounts
  }

  /** Returns the phase of an operation. If it overlapped several events, the longest overlap decides. */
  ofOperation(dueMs: Millis, endedMs: Millis): PhaseCounts {
    const { starts, counts } = this
    let found: PhaseCounts | undefined
    let longest = 0
    for (let phase = 1; phase < starts.length; phase += 2) {
      const overlap = Math.min(this.endOf(phase), endedMs) - Math.max(starts[phase] as Millis, dueMs)
      if (overlap <= longest) continue
      longest = overlap
      found = counts[phase]
    }
    return found ?? this.at(dueMs)
  }

  add(this: EventPhases, more: readonly PhaseCounts[]): void {
    for (const [phase, { latencies, failed, payloads, completed, unsent }] of more.entries()) {
      const sum = this.counts[phase] as PhaseCounts<RecordableHistogram>
      for (const [type, samples] of Object.entries(latencies)) {
        sum.latencies[type] ??= newHistogram()
        if (samples.count > 0) addSamples(sum.latencies[type], samples)
      }
      for (const [type, count] of Object.entries(failed)) sum.failed[type] = (sum.failed[type] ?? 0) + count
      for (const [type, payload] of Object.entries(payloads)) addPayload(sum.payloads, type, payload)
      sum.completed += completed
      sum.unsent += unsent
    }
  }

  /** Omits the phases that the run did not reach. Returns undefined if it ended before its first event. */
  report(this: EventPhases, events: readonly EventReport[], measuredMs: Millis): EventPhase[] | undefined {
    if ((this.starts[1] as Millis) >= measuredMs) return undefined
    return this.periods(measuredMs).map(({ phase, ...period }) => {
      const fromMs = this.starts[phase] as Millis
      const type = phase === 0 ? 'before' : phase % 2 === 1 ? 'event' : 'after'
      const names = Object.keys(phasePercentiles) as PhasePercentile[]
      const byType = breakdownOf(period)
      const latencies = byType.latencies.all
      const failed = Object.values(period.failed).reduce((sum, count) => sum + count, 0)
      return {
        type,
        events: type === 'event' ? eventsInEffect(events, fromMs) : [],
        second: fromMs / 1000,
        seconds: period.seconds,
        perSecond: period.perSecond,
        operations: latencies.count + failed,
        failed,
        unsent: period.unsent,
        latencies,
        latenciesWithFailures: byType.latenciesWithFailures?.['all'],
        tooFewSamples: names.filter((name) => latencies.count < requestsMinFor(phasePercentiles[name])),
        byType,
      }
    })
  }

  /** Returns the measurements of the phases that `report` lists, in the same order. */
  periods(this: EventPhases, measuredMs: Millis): (Period & { readonly phase: number })[] {
    return this.counts.flatMap(({ completed, ...counts }, phase) => {
      const ms = Math.min(this.endOf(phase), measuredMs) - (this.starts[phase] as Millis)
      return ms > 0 ? { ...counts, phase, seconds: ms / 1000, perSecond: (completed * 1000) / ms } : []
    })
  }

  private endOf(phase: number): Millis {
    return this.starts[phase + 1] ?? Number.POSITIVE_INFINITY
  }
}

/** Returns the events that are due at `atMs`, and the earlier ones that are not over yet. */
function eventsInEffect(events: readonly EventReport[], atMs: Millis): string[] {
  const at = atMs / 1000
  const continues = ({ second, recoveredSecond = Number.POSITIVE_INFINITY, error }: EventReport) =>
    second < at && error === undefined && recoveredSecond > at
  return events
    .filter((event) => event.type !== undefined && event.type !== 'heal')
    .filter((event) => event.second === at || continues(event))
    .map(({ text }) => text)
}
