// Runs a range of seeds for `ringspun sim` on a worker thread, and returns the results as plain data.

import { type PlanOptions, planOf } from '../../lab/sim/plan.js'
import { type RunOutcome, runPlan } from '../../lab/sim/run.js'

export interface SeedsTask
  extends Pick<PlanOptions, 'nodes' | 'copies' | 'seconds' | 'faults' | 'operations'> {
  readonly from: number
  readonly to: number
  readonly jobs: number
}

/** The fields that every simulator returns for a seed. */
export interface Outcome extends Pick<RunOutcome, 'lines' | 'virtualMs'> {
  readonly violations: readonly { readonly check: string; readonly at: number; readonly text: string }[]
  readonly faults: ReadonlyMap<string, number>
  readonly rare?: ReadonlyMap<string, { taken: number; seen: number }>
  readonly outcomes: Readonly<Record<string, number>>
}

export type SeedResult = ReturnType<typeof resultOf>

export function resultOf(seed: number, { violations, virtualMs, faults, rare, outcomes }: Outcome) {
  const { check, text } = violations[0] ?? {}
  return { seed, check, text, virtualMs, faults, rare, outcomes }
}

export function runSeeds(task: SeedsTask): SeedResult[] {
  const seeds = Array.from({ length: task.to - task.from + 1 }, (_, index) => task.from + index)
  return seeds.map((seed) => resultOf(seed, runPlan(planOf(seed, task))))
}
