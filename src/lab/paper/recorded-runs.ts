// Runs loads in turns, and keeps the latencies of each second along with the reports.

import { runByTurns } from '../load/load.js'
import type { LoadOptions } from '../load/options.js'
import type { LoadReport } from '../load/report.js'
import { type Measurement, measurementOf } from './pauses.js'
import { type Second, summarizeRun } from './statistics.js'

export interface RecordedRun extends Measurement {
  readonly report: LoadReport
  readonly seconds: readonly Second[]
}

export async function recordByTurns(runs: readonly Omit<LoadOptions, 'onRow'>[]): Promise<RecordedRun[]> {
  const recorded = runs.map((): Second[] => [])
  const reports = await runByTurns(
    runs.map((options, at) => ({
      ...options,
      onRow: (row, latencies) => {
        if (row.second >= 0) recorded[at]?.push({ row, latencies })
      },
    })),
  )
  return reports.map((report, at) => {
    const seconds = recorded[at] as Second[]
    return { report, seconds, ...measurementOf(seconds, summarizeRun(report)) }
  })
}
