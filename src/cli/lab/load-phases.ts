// Shows the phases of runs with events as a table, and says in words what the events did to the tail latency.
//
// Invariant: a percentile with too few samples is marked in the table. A sentence gives the maximum instead.

import { busyMachineWarning } from '../../lab/load/busy-machine.js'
import { phasePercentiles } from '../../lab/load/event-phases.js'
import type { EventPhase, EventReport, LoadReport, PhasePercentile } from '../../lab/load/report.js'
import { requestsMinFor } from '../../lab/load/sampling-error.js'
import { letterOf } from './load-labels.js'
import { latencyCell, milliseconds, perSecond } from './load-progress.js'

export interface PhaseTable {
  readonly titles: readonly string[]
  readonly rows: readonly (readonly string[])[]
  /** Explains the marks in the cells. */
  readonly notes: readonly string[]
}

const percentiles = Object.keys(phasePercentiles) as PhasePercentile[]
const nameOf = (percentile: PhasePercentile): string => `p${phasePercentiles[percentile]}`
const failuresOf = ({ failed, unsent }: EventPhase): number => failed + unsent

/** Returns the text of an event without its time. */
export function actionOf(text: string): string {
  return text.replace(/^\s*\S+\s+/, '')
}

/** Returns the condition that ends an event, as a clause. `heal` has none. */
export function endOf({ type }: EventReport, verb: 'is' | 'was'): string | undefined {
  if (type === 'kill') return `the killed node ${verb} running again and caught up`
  if (type === 'wipe') return `the wiped node ${verb} running again and caught up`
  if (type === 'stall') return `the stalled node ${verb} running again`
  if (type === 'kill-holder' || type === 'replace-holder') return `a new holder ${verb} serving`
  if (type === 'stall-holder') return `the holder ${verb} running again`
  if (type === 'isolate') return `the isolated node ${verb} reconnected`
  return type === 'join' || type === 'leave' ? `the transfer of partitions ${verb} complete` : undefined
}

/** In a comparison, failures count as infinitely slow. JSON has null in place of infinity. */
function millisOf(phase: EventPhase, field: PhasePercentile | 'max', isComparison: boolean): number {
  const latencies = (isComparison && phase.latenciesWithFailures) || phase.latencies
  return latencies[field] ?? Number.POSITIVE_INFINITY
}

/** Has no rows unless a run has reached an event. */
export function phaseTable(reports: readonly LoadReport[]): PhaseTable {
  const isComparison = reports.length > 1
  const marked = new Set<PhasePercentile>()
  const cell = (phase: EventPhase, field: PhasePercentile | 'max'): string => {
    const ms = millisOf(phase, field, isComparison)
    if (ms === 0) return '-'
    if (field === 'max' || !Number.isFinite(ms) || !phase.tooFewSamples.includes(field))
      return latencyCell(ms)
    marked.add(field)
    return `${latencyCell(ms)}*`
  }
  const rows = reports.flatMap(({ phases = [] }, run) =>
    phases.map((phase) => [
      ...(isComparison ? [letterOf(run)] : []),
      phase.type === 'event' ? actionsOf(phase) : phase.type,
      `${phase.second.toFixed(1)}-${(phase.second + phase.seconds).toFixed(1)}`,
      perSecond(phase.perSecond),
      ...[...percentiles, 'max' as const].map((field) => cell(phase, field)),
      perSecond(failuresOf(phase)),
    ]),
  )
  const times = [...percentiles.map(nameOf), 'max'].map((name) => `${name.toUpperCase()} ms`)
  const needs = percentiles
    .filter((name) => marked.has(name))
    .map((name) => `${nameOf(name)} needs ${perSecond(requestsMinFor(phasePercentiles[name]))} operations`)
  return {
    titles: [...(isComparison ? ['TARGET'] : []), 'PHASE', 'TIME s', 'PER SECOND', ...times, 'FAILED'],
    rows,
    notes: needs.length === 0 ? [] : [`* Too few samples: ${needs.join(', ')}.`],
  }
}

function actionsOf({ events }: EventPhase): string {
  return events.map(actionOf).join(', ') || 'event'
}

/** Returns one paragraph for each run that has reached an event, followed by any caveats. */
export function phaseAnswers(reports: readonly LoadReport[]): string[] {
  const isComparison = reports.length > 1
  const answers = reports.flatMap(({ phases, events, target }, run) => {
    if (phases === undefined) return []
    return `${isComparison ? `${letterOf(run)} (${target}): ` : ''}${answerOf(phases, events, isComparison)}`
  })
  const measured = reports.filter(({ phases }) => phases !== undefined)
  const caveats = [
    measured.some(({ check }) => (check?.lost ?? 0) > 0) &&
      'The run FAILED its check of the data: some keys had a missing or wrong value.',
    measured.some(({ arrivals }) => arrivals === undefined) &&
      'A closed loop sends less while the target is slow, which hides most of a fault: set --rate.',
    measured.some(({ otherProgramsShare }) => busyMachineWarning(otherProgramsShare) !== undefined) &&
      'Other programs kept the machine busy, and may have caused these latencies: repeat the run.',
  ]
  return [...answers, ...caveats.filter((caveat) => caveat !== false)]
}

/** Compares the worst phase of an event with the first and the last phase. */
function answerOf(
  phases: readonly EventPhase[],
  events: readonly EventReport[],
  isComparison: boolean,
): string {
  const during = phases.filter(({ type }) => type === 'event')
  if (during.length === 0) return 'The events were over before they could affect an operation.'
  const before = phases.find(({ type }) => type === 'before')
  const after = phases.slice(-1).find(({ type }) => type === 'after')
  const hasTooFew = ({ tooFewSamples }: EventPhase) => tooFewSamples.includes('p999')
  const ms = (phase: EventPhase) => millisOf(phase, hasTooFew(phase) ? 'max' : 'p999', isComparison)
  const worst = during.reduce((one, other) => (ms(other) > ms(one) ? other : one))
  const time = (phase: EventPhase) => {
    if (ms(phase) === 0) return 'unknown'
    if (!Number.isFinite(ms(phase))) return 'infinite'
    return `${hasTooFew(phase) ? 'at most ' : ''}${milliseconds(ms(phase))} ms${hasTooFew(phase) ? ' (too few samples)' : ''}`
  }
  const hasFailures = phases.some((phase) => failuresOf(phase) > 0)
  const subject = `The p99.9 latency${hasFailures && !isComparison ? ' of successful operations' : ''}`
  const times = [
    ...(before ? [`${time(before)} before`] : []),
    `${time(worst)} during "${actionsOf(worst)}"${during.length > 1 ? ' (the worst event)' : ''}`,
    ...(after ? [`${time(after)} afterwards`] : []),
  ]
  const listed = new Intl.ListFormat('en').format(times)
  return `${subject} was ${listed}. ${describeEnd(phases, events)}, and ${describeFailures(during)}.`
}

/** Says what ended the last event, because a reader could assume that its end depends on the latency. */
function describeEnd(phases: readonly EventPhase[], events: readonly EventReport[]): string {
  const during = phases.filter(({ type }) => type === 'event')
  const last = during.at(-1) as EventPhase
  const ends = events
    .filter(({ text, error }) => error === undefined && last.events.includes(text))
    .flatMap((event) => endOf(event, 'was') ?? [])
  const end = new Intl.ListFormat('en').format(new Set(ends))
  const event = during.length > 1 ? 'last event' : 'event'
  if (last === phases.at(-1)) return `The measurement ended before ${end || `the ${event} was over`}`
  return `The ${event} lasted ${last.seconds.toFixed(1)} s${end && `, until ${end}`}`
}

function describeFailures(during: readonly EventPhase[]): string {
  const failures = during.reduce((sum, phase) => sum + failuresOf(phase), 0)
  const due = during.reduce((sum, { operations, unsent }) => sum + operations + unsent, 0)
  const failed = `${failures === 0 ? 'none' : perSecond(failures)} of the ${perSecond(due)} operations`
  return `${failed} during the ${during.length > 1 ? 'events' : 'event'} failed`
}
