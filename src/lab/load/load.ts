// `runLoad` and `runByTurns` run workloads against clusters and servers. They report throughput, latencies
// and divergent versions, and whether any acknowledged write was lost.

import { checkLoadOptions, type LoadOptions } from './options.js'
import { refuseSharedKeys } from './preflight.js'
import type { LoadReport } from './report.js'
import { LoadRun } from './run.js'
import type { Target } from './targets/connection.js'

/**
 * Runs a workload and returns a report of the measurements.
 *
 * @example
 * const report = await runLoad({ target: cluster, workload: 'ycsb-b', seconds: 10, threads: 2 })
 * console.log(report.perSecond, report.latencies.get?.p999)
 */
export async function runLoad(options: LoadOptions): Promise<LoadReport> {
  const [report] = await runByTurns([options])
  return report as LoadReport
}

/** When runs take turns, each is measured in at most this many parts. */
const turnsMax = 5
/** The length of a turn if the duration of a run is not known in advance. */
const openTurnMs = 2_000

/**
 * Measures several runs in turns of a few seconds, so that other load on the machine affects all of them
 * alike. `opened` is called with their targets before any request is sent.
 */
export async function runByTurns(
  all: readonly LoadOptions[],
  opened: (targets: readonly Target[]) => Promise<void> = async () => {},
): Promise<LoadReport[]> {
  // An invalid option fails before any target is opened.
  for (const options of all) checkLoadOptions(options)
  const runs: LoadRun[] = []
  const end = () => {
    for (const run of runs) run.end()
  }
  for (const { signal } of all) signal?.addEventListener('abort', end)
  const reports: LoadReport[] = []
  let leftovers: readonly (string | undefined)[] = []
  try {
    for (const options of all) runs.push(await LoadRun.open(options))
    if (all.some(({ signal }) => signal?.aborted)) end()
    const targets = runs.map(({ target }) => target)
    await refuseSharedKeys(targets)
    await opened(targets)
    // Only ringspun needs a long warm-up, but the targets that are compared with it get the same one.
    for (const run of runs) await run.prepare(targets.some(isRingspun))
    // All warm-ups come first, because one run's entries could expire during the warm-up of the next.
    for (const run of runs) await run.warmUp()
    await measureByTurns(runs)
    for (const run of runs) reports.push(await run.finish())
  } finally {
    for (const { signal } of all) signal?.removeEventListener('abort', end)
    leftovers = await Promise.all(runs.map((run) => run.close()))
  }
  return reports.map((report, at) => {
    const leftover = leftovers[at]
    return leftover === undefined
      ? report
      : { ...report, verdict: 'failed', problems: [...report.problems, leftover] }
  })
}

function isRingspun({ address, cluster }: Target): boolean {
  return address?.type === 'redis' ? address.isRingspun : cluster !== undefined
}

async function measureByTurns(runs: readonly LoadRun[]): Promise<void> {
  const longest = Math.max(...runs.map(({ settings }) => settings.client.durationMs))
  const haveDurations = runs.every(({ settings }) => settings.client.hasDuration)
  const sharedTurnMs = haveDurations ? Math.ceil(longest / turnsMax / 1000) * 1000 : openTurnMs
  const turnMs = runs.length === 1 ? longest : sharedTurnMs
  for (let fromMs = 0; fromMs < longest; fromMs += turnMs) {
    for (const run of runs) {
      const { durationMs, warmUpMs } = run.settings.client
      const untilMs = Math.min(fromMs + turnMs, durationMs)
      if (fromMs < untilMs) await run.measure(fromMs, untilMs, fromMs === 0 ? warmUpMs : 0)
    }
  }
}
