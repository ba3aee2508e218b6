// Measures each phase of a run with events separately: the time before the first event, the time from each
// event until the target has recovered or the next event is due, and the time after each recovery.
//
// Invariant: an operation that was waiting at any time during an event's phase counts for an event's phase,
// even if it was due before the event or completed after the recovery. Throughput counts completions.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { isDisruptive, type LoadEvent } from './events.js'
import { latenciesOf, latenciesWithFailures, type Samples } from './measured.js'
import type { EventPhase, EventReport, PhasePercentile } from './report.js'
import { requestsMinFor } from './sampling-error.js'
import { addPeriodCounts, newPeriodCounts, type PeriodCounts } from './steps.js'

/** The target has recovered from all events up to those at `eventMs`. Both are times of the run. */
export interface Recovery {
  readonly eventMs: Millis
  readonly atMs: Millis
}

export const phasePercentiles: Readonly<Record<PhasePercentile, number>> = { p50: 50, p99: 99, p999: 99.9 }

/** Returns the times at which a phase starts with an event, in order. Simultaneous events share a phase. */
export function eventTimesOf(events: readonly LoadEvent[]): Millis[] {
  return [...new Set(events.filter(isDisruptive).map(({ atMs }) => atMs))].sort((a, b) => a - b)
}

export class EventPhases<H extends Samples = RecordableHistogram> {
  readonly counts: readonly PeriodCounts<H>[]
  /** The start of each phase. Odd phases start with an event. A phase that lasts no time is unused. */
  private readonly starts: Millis[]

  private constructor(eventTimes: readonly Millis[], newSamples: () => H) {
    const never = Number.POSITIVE_INFINITY
    this.starts = [0, ...eventTimes.flatMap((atMs, at) => [atMs, eventTimes[at + 1] ?? never])]
    this.counts = this.starts.map(() => newPeriodCounts(newSamples()))
  }

  /** Returns undefined for a run without events. */
  static of<H extends Samples>(
    eventTimes: readonly Millis[],
    newSamples: () => H,
  ): EventPhases<H> | undefined {
    return eventTimes.length === 0 ? undefined : new EventPhases(eventTimes, newSamples)
  }

  recover({ eventMs, atMs }: Recovery): void {
    const phase = this.starts.findIndex((start, at) => at % 2 === 1 && start === eventMs)
    this.starts[phase + 1] = Math.min(this.endOf(phase), Math.max(eventMs, atMs))
  }

  /** Returns the phase that contains a time of the run. */
  at(elapsedMs: Millis): PeriodCounts {
    let phase = 0
    while (this.endOf(phase) <= Math.max(0, elapsedMs)) phase++
    return this.counts[phase] as PeriodCounts
  }

  /** Returns the phase of an operation. If it overlapped several events, the longest overlap decides. */
  ofOperation(dueMs: Millis, endedMs: Millis): PeriodCounts {
    const { starts, counts } = this
    let found: PeriodCounts | undefined
    let longest = 0
    for (let phase = 1; phase < starts.length; phase += 2) {
      const overlap = Math.min(this.endOf(phase), endedMs) - Math.max(starts[phase] as Millis, dueMs)
      if (overlap <= longest) continue
      longest = overlap
      found = counts[phase]
    }
    return found ?? this.at(dueMs)
  }

  add(this: EventPhases, more: readonly PeriodCounts[]): void {
    addPeriodCounts(this.counts, more)
  }

  /** Omits the phases that the run did not reach. Returns undefined if it ended before its first event. */
  report(this: EventPhases, events: readonly EventReport[], measuredMs: Millis): EventPhase[] | undefined {
    if ((this.starts[1] as Millis) >= measuredMs) return undefined
    return this.counts.flatMap(({ latencies, completed, failed, unsent }, phase): EventPhase[] => {
      const fromMs = this.starts[phase] as Millis
      const ms = Math.min(this.endOf(phase), measuredMs) - fromMs
      if (!(ms > 0)) return []
      const type = phase === 0 ? 'before' : phase % 2 === 1 ? 'event' : 'after'
      const names = Object.keys(phasePercentiles) as PhasePercentile[]
      return [
        {
          type,
          events: type === 'event' ? eventsInEffect(events, fromMs) : [],
          second: fromMs / 1000,
          seconds: ms / 1000,
          perSecond: (completed * 1000) / ms,
          operations: latencies.count + failed,
          failed,
          unsent,
          latencies: latenciesOf(latencies),
          latenciesWithFailures:
            failed + unsent === 0 ? undefined : latenciesWithFailures(latencies, failed + unsent),
          tooFewSamples: names.filter((name) => latencies.count < requestsMinFor(phasePercentiles[name])),
        },
      ]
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
