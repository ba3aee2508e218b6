// Runs a range of seeds for `npm run sim` on a worker thread, and returns the results as plain data.

import { resultOf, type SeedResult, type SeedsTask } from '../../../dist/cli/lab/sim-worker.js'
import { planOf } from '../../../dist/lab/sim/plan.js'
import { runPlan } from '../../../dist/lab/sim/run.js'
import { runDamage } from '../damage/run-damage.js'
import { hostsPlanOf } from '../hosts/plan.js'
import { runHosts } from '../hosts/run-hosts.js'
import { runKeptCaches } from '../kept-caches.js'
import { type ProcessesOutcome, runProcesses } from '../processes/run-processes.js'
import { runRingChanges } from '../ring-changes/run-ring-changes.js'
import { runShortRuns } from '../short-runs.js'
import { runTransactions } from '../transactions/run-transactions.js'
import type { ProcessesTask } from './processes.js'
import type { SearchResult } from './search.js'

export interface SimulatorTask extends SeedsTask {
  /** The number of hosts. Undefined means a single cluster without a home. */
  readonly hosts: number | undefined
  /** Whether the clients run transactions instead of the usual workloads. */
  readonly transactions: boolean
  /** Whether to damage the stores instead of running the usual workloads. */
  readonly damage: boolean
  /** Whether the cluster only ever runs for moments. */
  readonly shortRuns: boolean
  /** Whether the clients fill a cache that has a disk budget. */
  readonly keptCaches: boolean
  /** Whether the members and the properties of the buckets change at the same time. */
  readonly ringChanges: boolean
  /** Set if the real client runs in several processes. */
  readonly processes?: ProcessesTask | undefined
}

export interface SimulatorResult extends SeedResult {
  /** Set if the real client has run in several processes. */
  readonly search: SearchResult | undefined
}

export async function runSeeds(task: SimulatorTask): Promise<SimulatorResult[]> {
  const results: SimulatorResult[] = []
  for (let seed = task.from; seed <= task.to; seed++) {
    const outcome = await runSeed(seed, task, false)
    const search = 'figures' in outcome ? await searchResultOf(seed, task, outcome) : undefined
    results.push({ ...resultOf(seed, outcome), search })
  }
  return results
}

/** The base build keeps the usual schedule, so that `--schedule` can compare a build with itself. */
async function searchResultOf(
  seed: number,
  task: SimulatorTask,
  outcome: ProcessesOutcome,
): Promise<SearchResult> {
  const { conditions, excused, figures } = outcome
  const { against, previous } = task.processes ?? {}
  if (against === undefined) return { conditions, excused, pair: undefined }
  const base = await runProcesses(seed, { ...task, build: against, previous })
  return { conditions, excused, pair: { seed, tested: figures, base: base.figures } }
}

/** Resolves after all pending microtasks have run. */
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** Runs one seed of the simulation that the task selects. */
export function runSeed(seed: number, task: SimulatorTask, trace: boolean) {
  const { hosts } = task
  if (task.processes) return runProcesses(seed, { ...task, ...task.processes, trace })
  if (task.ringChanges) return runRingChanges(seed, { ...task, settle, trace })
  if (task.shortRuns) return runShortRuns(seed, { ...task, trace })
  if (task.keptCaches) return runKeptCaches(seed, { ...task, trace })
  if (task.damage) return runDamage(seed, { ...task, trace })
  if (hosts !== undefined) return runHosts(hostsPlanOf(seed, { ...task, hosts }), { settle, trace })
  if (task.transactions) return runTransactions(seed, { ...task, settle, trace })
  return runPlan(planOf(seed, task), { trace })
}
