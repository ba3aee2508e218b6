// Runs a range of seeds for `ringspun sim` on a worker thread, and returns the results as plain data.

import { runDamage } from '../../lab/sim/damage/run-damage.js'
import { hostsPlanOf } from '../../lab/sim/hosts/plan.js'
import { runHosts } from '../../lab/sim/hosts/run-hosts.js'
import { runKeptCaches } from '../../lab/sim/kept-caches.js'
import { type PlanOptions, planOf } from '../../lab/sim/plan.js'
import { type ProcessesOutcome, runProcesses } from '../../lab/sim/processes/run-processes.js'
import { runRingChanges } from '../../lab/sim/ring-changes/run-ring-changes.js'
import { runPlan } from '../../lab/sim/run.js'
import { runShortRuns } from '../../lab/sim/short-runs.js'
import { runTransactions } from '../../lab/sim/transactions/run-transactions.js'
import type { ProcessesTask } from './sim-processes.js'
import type { SearchResult } from './sim-search.js'

export interface SeedsTask
  extends Pick<PlanOptions, 'nodes' | 'copies' | 'seconds' | 'faults' | 'operations'> {
  readonly from: number
  readonly to: number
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

export interface SeedResult {
  readonly seed: number
  readonly check: string | undefined
  readonly text: string | undefined
  readonly virtualMs: number
  readonly faults: ReadonlyMap<string, number>
  readonly rare: ReadonlyMap<string, { taken: number; seen: number }>
  readonly outcomes: Readonly<Record<string, number>>
  /** Set if the real client has run in several processes. */
  readonly search: SearchResult | undefined
}

export async function runSeeds(task: SeedsTask): Promise<SeedResult[]> {
  const results: SeedResult[] = []
  for (let seed = task.from; seed <= task.to; seed++) {
    const outcome = await runSeed(seed, task, false)
    const { violations, virtualMs, faults, outcomes } = outcome
    const rare = 'rare' in outcome ? outcome.rare : new Map()
    const { check, text } = violations[0] ?? {}
    const search = 'figures' in outcome ? await searchResultOf(seed, task, outcome) : undefined
    results.push({ seed, check, text, virtualMs, faults, rare, outcomes, search })
  }
  return results
}

/** The base build keeps the usual schedule, so that `--schedule` can compare a build with itself. */
async function searchResultOf(
  seed: number,
  task: SeedsTask,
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
export function runSeed(seed: number, task: SeedsTask, trace: boolean) {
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
