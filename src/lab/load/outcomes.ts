// Summarizes the service times of a run, and the operations of a cache by their outcome. A miss waits for the
// origin, so a percentile of hits and misses together describes either the cache or the origin.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { type Kind, latenciesOf, type Measured, mergeInto, newHistogram } from './measured.js'
import type { LoadReport, Outcome, Row } from './report.js'

export const outcomes: readonly Outcome[] = ['hit', 'miss', 'write']
const writeKinds: readonly Kind[] = ['put', 'update', 'get-put', 'delete']

type Histograms = Readonly<Record<string, RecordableHistogram>>

/** Returns the histograms that make up an outcome. */
function partsOf(
  outcome: Outcome | 'missWithoutOrigin',
  lookups: Histograms,
  byType: Histograms,
): RecordableHistogram[] {
  const parts = outcome === 'write' ? writeKinds.map((kind) => byType[kind]) : [lookups[outcome]]
  return parts.filter((part): part is RecordableHistogram => part !== undefined && part.count > 0)
}

/** Only the reads of a cache workload are recorded as hits and misses. */
function isCache({ lookups }: Measured): boolean {
  return Object.values(lookups).some(({ count }) => count > 0)
}

export function outcomesOf(measured: Measured): LoadReport['outcomes'] {
  if (!isCache(measured)) return undefined
  const scratch = newHistogram()
  const summary = (parts: readonly RecordableHistogram[]) => latenciesOf(mergeInto(scratch, parts))
  const entries = outcomes.map((outcome) => [
    outcome,
    {
      latency: summary(partsOf(outcome, measured.lookups, measured.latencies)),
      serviceTime: summary(partsOf(outcome, measured.lookupServiceTimes, measured.serviceTimes)),
      ...(outcome === 'miss' && {
        withoutOrigin: summary(partsOf('missWithoutOrigin', measured.lookupServiceTimes, {})),
      }),
    },
  ])
  return Object.fromEntries(entries)
}

export function serviceTimesOf({ serviceTimes }: Measured): LoadReport['serviceTimes'] {
  const types = Object.entries(serviceTimes).map(([type, histogram]) => [type, latenciesOf(histogram)])
  const all = latenciesOf(mergeInto(newHistogram(), Object.values(serviceTimes)))
  return { ...Object.fromEntries(types), all }
}

/** Runs every second, so the caller provides a histogram that this function may overwrite. */
export function medianServiceTimesOf(
  measured: Measured,
  scratch: RecordableHistogram,
): Row['medianServiceTimes'] {
  const { serviceTimes, lookupServiceTimes } = measured
  const medians: Partial<Record<keyof Row['medianServiceTimes'], Millis>> = {}
  const ofCache = isCache(measured) ? [...outcomes, 'missWithoutOrigin' as const] : []
  for (const name of [...ofCache, 'all' as const]) {
    const parts =
      name === 'all' ? Object.values(serviceTimes) : partsOf(name, lookupServiceTimes, serviceTimes)
    if (mergeInto(scratch, parts).count > 0) medians[name] = scratch.percentile(50) / 1e6
  }
  return medians
}
