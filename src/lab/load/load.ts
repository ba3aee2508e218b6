// `runLoad` and `runByTurns` run workloads against clusters and servers. They report throughput, latencies
// and divergent versions, and whether any acknowledged write was lost.

import { withComparisonWarnings } from './comparison.js'
import { changesMembership } from './events.js'
import { checkLoadOptions, type LoadOptions } from './options.js'
import { refuseSharedKeys } from './preflight.js'
import type { LoadReport } from './report.js'
import { rotated } from './rotation.js'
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

/** The most turns that a run gets. With this number, each of two or three runs goes first equally often. */
const turnsMax = 6
/** The length of a turn if the duration of a run is not known in advance. */
const openTurnMs = 2_000

/**
 * Measures several runs in turns of a few seconds, so that other load on the machine affects all of them
 * alike. If any run has `events`, the runs instead follow one another, because a fault would continue while
 * its target waits for a turn. `opened` is called with the targets before any request is sent.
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
    for (const run of runs) await run.connect()
    const hasEvents = runs.some(({ settings }) => settings.events.length > 0)
    for (const group of hasEvents ? runs.map((run) => [run]) : [runs]) {
      // Only ringspun needs a long warm-up, but the targets that are compared with it get the same one.
      for (const run of group) await run.prepare(targets.some(isRingspun))
      // All warm-ups come first, because one run's entries could expire during the warm-up of the next.
      for (const run of group) await run.warmUp()
      await measureByTurns(group)
      for (const run of group) reports.push(await run.finish())
    }
  } finally {
    for (const { signal } of all) signal?.removeEventListener('abort', end)
    leftovers = await Promise.all(runs.map((run) => run.close()))
  }
  return withComparisonWarnings(reports).map((finished, at) => {
    const leftover = leftovers[at]
    const report = { ...finished, warnings: [...finished.warnings, ...inheritedEvents(runs, reports, at)] }
    return leftover === undefined
      ? report
      : { ...report, verdict: 'failed', problems: [...report.problems, leftover] }
  })
}

function isRingspun({ address, cluster }: Target): boolean {
  return address?.type === 'redis' ? address.isRingspun : address?.type === 'cache' || cluster !== undefined
}

/** Warns about the events of earlier runs that were still in effect when the run at `later` started. */
function inheritedEvents(runs: readonly LoadRun[], reports: readonly LoadReport[], later: number): string[] {
  const clusterOf = (at: number) => {
    const server = reports[at]?.servers[0]
    return runs[at]?.target.cluster ?? server?.runId ?? server?.address
  }
  return runs.slice(0, later).flatMap(({ settings, target }, at) =>
    settings.events.flatMap(({ text, action }) => {
      const outcome = reports[at]?.events.find((event) => event.text === text)
      if (outcome === undefined || outcome.error !== undefined || action.type === 'heal') return []
      if (changesMembership(action) && clusterOf(at) === clusterOf(later))
        return `"${text}" of an earlier run had changed this cluster: give each run a cluster of its own`
      if (outcome.lastedMs !== undefined || reports[later]?.operations === 0) return []
      return `${target.name} had not recovered from "${text}" when this run started: use more --seconds`
    }),
  )
}

/** Each round starts with the next run, so that no run is always the first or the last. */
async function measureByTurns(runs: readonly LoadRun[]): Promise<void> {
  const longest = Math.max(...runs.map(({ settings }) => settings.client.durationMs))
  const haveDurations = runs.every(({ settings }) => settings.client.hasDuration)
  const sharedTurnMs = haveDurations ? Math.ceil(longest / turnsMax / 1000) * 1000 : openTurnMs
  const turnMs = runs.length === 1 ? longest : sharedTurnMs
  for (let round = 0; round * turnMs < longest; round++) {
    const fromMs = round * turnMs
    for (const run of rotated(runs, round)) {
      const { durationMs, warmUpMs } = run.settings.client
      const untilMs = Math.min(fromMs + turnMs, durationMs)
      if (fromMs < untilMs) await run.measure(fromMs, untilMs, fromMs === 0 ? warmUpMs : 0)
    }
  }
}
