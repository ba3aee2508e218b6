// The `ringspun/sim` module. It runs the whole cluster in a simulated world, so that an application can test
// what faults do to its data. Everything is derived from a seed, and the same seed produces the same run on
// every machine.
//
//     import { simulate } from 'ringspun/sim'
//     const report = simulate({ seeds: 200, application: cart, bucket: { r: 2, w: 2, dw: 1 } })
//     if (report.failures.length > 0) throw new Error(report.failures[0].violations[0].text)

import type { Application } from './application.js'
import type { Violation } from './checks.js'
import { type BucketSettings, type PlanOptions, planOf } from './plan.js'
import { type RunOutcome, runPlan } from './run.js'
import { commandOf } from './shrink.js'

export type { Application, BucketSettings, RunOutcome, Violation }

/** Options for `simulate`. */
export interface SimulateOptions<Value, Change> {
  /**
   * The number of seeds to run.
   * @defaultValue 100
   */
  readonly seeds?: number
  /**
   * The first seed.
   * @defaultValue 1
   */
  readonly from?: number
  /** The number of nodes, from 2 to 16. By default, the seed picks 3 to 6. */
  readonly nodes?: number
  /** The number of replicas of each key, at most `nodes`. By default, it is usually 3. */
  readonly copies?: number
  /** Your application's values and changes. By default, the clients run a mix of built-in workloads. */
  readonly application?: Application<Value, Change>
  /** The quorums and conflict mode of the application's bucket. The seed picks any that are omitted. */
  readonly bucket?: BucketSettings
  /** Called after each seed. */
  readonly progress?: (outcome: RunOutcome) => void
}

export interface SimulateFailure {
  readonly seed: number
  readonly violations: readonly Violation[]
  /** The command that replays a built-in workload. For your own application, use `seeds: 1, from: seed`. */
  readonly command: string
}

export interface SimulateReport {
  readonly seeds: number
  readonly failures: readonly SimulateFailure[]
  /** The simulated time over all seeds, in milliseconds. */
  readonly virtualMs: number
  /** The number of reads, and the number of writes by outcome. */
  readonly outcomes: RunOutcome['outcomes']
  /** How often each kind of fault happened. */
  readonly faults: Readonly<Record<string, number>>
}

/**
 * Runs a simulated cluster for each seed, with network, disk, thread and process faults. It checks that no
 * acknowledged write is lost (as far as `dw` and the durability level guarantee), that no value appears from
 * nowhere or returns after being replaced, that siblings are exactly the concurrent writes, and that the
 * replicas converge.
 */
export function simulate<Value = unknown, Change = unknown>(
  options: SimulateOptions<Value, Change> = {},
): SimulateReport {
  const { seeds = 100, from = 1, nodes, copies, bucket } = options
  const application = options.application as unknown as Application | undefined
  const failures: SimulateFailure[] = []
  const outcomes = { ok: 0, refused: 0, unknown: 0, reads: 0, failedReads: 0, glances: 0 }
  const faults: Record<string, number> = {}
  let virtualMs = 0
  for (let seed = from; seed < from + seeds; seed++) {
    const style = application && 'application'
    const planned: PlanOptions = { nodes, copies, bucket, style }
    const outcome = runPlan(planOf(seed, planned), { application })
    virtualMs += outcome.virtualMs
    for (const name of Object.keys(outcomes) as (keyof typeof outcomes)[])
      outcomes[name] += outcome.outcomes[name]
    for (const [kind, count] of outcome.faults) faults[kind] = (faults[kind] ?? 0) + count
    const { violations } = outcome
    if (violations.length > 0) failures.push({ seed, violations, command: commandOf(seed, planned) })
    options.progress?.(outcome)
  }
  return { seeds, failures, virtualMs, outcomes, faults }
}
