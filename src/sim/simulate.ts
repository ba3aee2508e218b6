// The module `ringspun/sim`: the whole cluster in an invented world, for an application that wants to know what
// becomes of its data. Everything is drawn from a seed: the same seed is the same run, on every machine.
//
//     import { simulate } from 'ringspun/sim'
//     const report = simulate({ seeds: 200, application: cart, bucket: { r: 2, w: 2, dw: 1 } })
//     if (report.failures.length > 0) throw new Error(report.failures[0].violations[0].text)

import type { Application } from './application.js'
import type { Violation } from './checks.js'
import { type BucketSettings, type PlanOptions, planOf, type SimPlan } from './plan.js'
import { type RunOptions, type RunOutcome, runPlan } from './run.js'

export interface SimulateOptions<Value, Change> {
  /** How many seeds; 100 when left out. */
  readonly seeds?: number
  /** The first of them; 1 when left out. */
  readonly from?: number
  /** 2 to 16; drawn from the seed, 3 to 6, when left out. */
  readonly nodes?: number
  /** Copies of each key, at most as many as nodes; mostly 3 when left out. */
  readonly copies?: number
  /** What the clients do: an application's own values and changes. Left out: a mix of what is built in. */
  readonly application?: Application<Value, Change>
  /** How its bucket asks for copies; drawn from the seed where left out. */
  readonly bucket?: BucketSettings
  /** Told after each seed. */
  readonly progress?: (outcome: RunOutcome) => void
}

export interface SimulateFailure {
  readonly seed: number
  readonly violations: readonly Violation[]
  /** Repeats the run of a built-in mix; the application's own is repeated by `seeds: 1, from: seed`. */
  readonly command: string
}

export interface SimulateReport {
  readonly seeds: number
  readonly failures: readonly SimulateFailure[]
  /** Milliseconds of virtual time, over all seeds. */
  readonly virtualMs: number
  /** Writes by what became of them, and reads. */
  readonly outcomes: RunOutcome['outcomes']
  /** How often each kind of fault happened. */
  readonly faults: Readonly<Record<string, number>>
}

/**
 * Runs the cluster from one seed after the other under faults of the network, of disks, of threads and of the whole
 * process, and checks each run: nothing acknowledged is lost (as far as `dw` and level promise for what failed),
 * nothing comes from nowhere or comes back, siblings are exactly the concurrent writes, replicas become equal.
 * Takes about a tenth of a second a seed.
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

// Makes a failing run smaller by delta debugging (Zeller and Hildebrandt, 2002): fewer faults, operations, nodes and seconds,
// as long as the same check fails.

export interface Shrunk {
  readonly plan: SimPlan
  readonly options: PlanOptions
  readonly runs: number
}

const runsMax = 400

/** The smallest failing plan that was found; undefined when the seed does not fail. */
export function shrink(seed: number, given: PlanOptions = {}, run: RunOptions = {}): Shrunk | undefined {
  const whole = planOf(seed, given)
  const check = runPlan(whole, run).violations[0]?.check
  if (check === undefined) return undefined
  let runs = 1
  let options: PlanOptions = given
  const fails = (wanted: PlanOptions) => {
    if (runs >= runsMax) return false
    runs++
    return runPlan(planOf(seed, wanted), run).violations.some((violation) => violation.check === check)
  }
  const attempt = (wanted: PlanOptions) => {
    const isSmaller = fails(wanted)
    if (isSmaller) options = wanted
    return isSmaller
  }
  for (let nodes = 2; nodes < whole.nodes; nodes++) if (attempt({ ...options, nodes })) break
  const left = (of: 'faults' | 'operations') => planOf(seed, options)[of].map(({ index }) => index)
  for (const of of ['faults', 'operations', 'faults'] as const) {
    least(left(of), (indexes) => attempt({ ...options, [of]: new Set(indexes) }))
  }
  const last = Math.max(0, ...planOf(seed, options).operations.map(({ at }) => at))
  attempt({ ...options, seconds: Math.ceil(last / 1_000) + 1 })
  return { plan: planOf(seed, options), options, runs }
}

/** Leaves out halves, then quarters, down to single indexes, as long as the rest still fails. */
function least(all: readonly number[], fails: (left: readonly number[]) => boolean): void {
  let left = all
  for (let size = Math.ceil(left.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < left.length; ) {
      const rest = [...left.slice(0, at), ...left.slice(at + size)]
      if (fails(rest)) left = rest
      else at += size
    }
  }
}

/** The command that repeats a run. */
export function commandOf(seed: number, options: PlanOptions): string {
  const words = [`ringspun sim --seeds ${seed}`]
  if (options.nodes !== undefined) words.push(`--nodes ${options.nodes}`)
  if (options.copies !== undefined) words.push(`--copies ${options.copies}`)
  if (options.seconds !== undefined) words.push(`--seconds ${options.seconds}`)
  if (options.faults !== undefined) words.push(`--faults ${rangesOf(options.faults)}`)
  if (options.operations !== undefined) words.push(`--operations ${rangesOf(options.operations)}`)
  return words.join(' ')
}

/** For example `1-3,7`; `none` for an empty set. */
export function rangesOf(indexes: ReadonlySet<number>): string {
  const sorted = [...indexes].sort((a, b) => a - b)
  const words: string[] = []
  for (let at = 0; at < sorted.length; ) {
    let end = at
    while (sorted[end + 1] === (sorted[end] as number) + 1) end++
    words.push(end === at ? `${sorted[at]}` : `${sorted[at]}-${sorted[end]}`)
    at = end + 1
  }
  return words.join(',') || 'none'
}

/** The inverse; undefined for a malformed text. */
export function indexesOf(text: string): Set<number> | undefined {
  const indexes = new Set<number>()
  if (text === 'none') return indexes
  for (const word of text.split(',')) {
    const match = /^(\d{1,6})(?:-(\d{1,6}))?$/.exec(word)
    if (match === null) return undefined
    for (let index = Number(match[1]); index <= Number(match[2] ?? match[1]); index++) indexes.add(index)
  }
  return indexes
}
