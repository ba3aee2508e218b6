// `ringspun sim`: runs one simulated cluster per seed, on several threads, and reports violated guarantees. A
// failed seed can be reproduced with a single command, optionally with a trace or shrunk to the smallest plan
// that still fails. The developers' simulators (test/simulation/cli/main.ts) are run by the exported parts.

import { startThreads } from '../../lab/load/thread-pool.js'
import { planOf } from '../../lab/sim/plan.js'
import { runPlan } from '../../lab/sim/run.js'
import { commandOf, indexesOf, shrink } from '../../lab/sim/shrink.js'
import { duration } from '../../monitor/format-number.js'
import {
  type Arguments,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../terminal/arguments.js'
import { canShowProgress, clearProgress, print, printJson, showProgress } from '../terminal/output.js'
import { table } from '../terminal/table.js'
import type { Outcome, SeedResult, SeedsTask } from './sim-worker.js'

export const options: readonly Option[] = [
  { name: 'seeds', value: 'A..B', help: 'seeds to run: a range, or one number', default: '1..100' },
  { name: 'jobs', value: 'J', help: 'worker threads', default: '1' },
  { name: 'nodes', value: 'S', help: 'nodes of the cluster (default: drawn from the seed)' },
  { name: 'copies', value: 'N', help: 'replicas of each key (default: drawn from the seed)' },
  { name: 'seconds', value: 'T', help: 'virtual seconds with faults (default: drawn from the seed)' },
  { name: 'faults', value: 'LIST', help: 'only these faults of the plan, such as 1-3,7 or none' },
  { name: 'operations', value: 'LIST', help: 'only these operations of the plan' },
  { name: 'trace', help: 'print every message; needs a single seed' },
  { name: 'shrink', help: 'find the smallest plan that fails in the same way; needs a single seed' },
  { name: 'json', help: 'print JSON' },
]

/** The options that select a simulator outside the package. */
const developersOption =
  /^--(hosts|transactions|damage|short-runs|kept-caches|ring-changes|processes|build|previous|against|schedule|require-conditions)(?==|$)/

const help = `Usage: ringspun sim [--seeds A..B] [--jobs J] [OPTIONS]

Runs the code of the nodes with a simulated network, disks and clocks, and with faults that are drawn from a seed,
while clients read, write, merge and delete. Independent checkers test the guarantees. The same seed gives the same
run. Exit code 0 when all guarantees held, 1 when one was broken.

Options:
${optionLines(options)}`

function rangeOf(given: Arguments): Pick<SeedsTask, 'from' | 'to'> {
  const text = String(given['seeds'] ?? '1..100')
  const match = /^(\d{1,9})(?:\.\.(\d{1,9}))?$/.exec(text)
  const from = Number(match?.[1])
  const to = Number(match?.[2] ?? match?.[1])
  if (match === null || to < from) throw new UsageError(`--seeds must be A..B with A <= B, got ${text}`)
  return { from, to }
}

function listOf(given: Arguments, name: string): ReadonlySet<number> | undefined {
  const text = given[name]
  if (text === undefined) return undefined
  const indexes = indexesOf(String(text))
  if (indexes === undefined)
    throw new UsageError(`--${name} must be a list such as 1-3,7 or none, got ${String(text)}`)
  return indexes
}

export function taskOf(given: Arguments, nodesMin = 2): SeedsTask {
  const range = rangeOf(given)
  if ((given['trace'] === true || given['shrink'] === true) && range.from !== range.to)
    throw new UsageError('--trace and --shrink need a single seed, such as --seeds 17')
  return {
    ...range,
    jobs: integerOption(given, 'jobs', 1, 64) ?? 1,
    nodes: integerOption(given, 'nodes', nodesMin, 16),
    copies: integerOption(given, 'copies', 1, 16),
    seconds: integerOption(given, 'seconds', 1, 3_600),
    faults: listOf(given, 'faults'),
    operations: listOf(given, 'operations'),
  }
}

async function run(args: readonly string[]): Promise<number> {
  const [flag] = args.flatMap((word) => developersOption.exec(word)?.[0] ?? [])
  if (flag !== undefined)
    throw new UsageError(
      `${flag} needs a simulator that is not in the package: use "npm run sim -- ${flag}" in a clone of ringspun's repository`,
    )
  const given = readArguments(args, options)
  const task = taskOf(given)
  if (given['shrink'] === true) return showShrunk(task, given['trace'] === true)
  if (given['trace'] === true) return showTrace(runPlan(planOf(task.from, task), { trace: true }))
  const { results, ms } = await runAll(new URL('./sim-worker.js', import.meta.url), task)
  const report = reportOf(results, ms, task.jobs, (seed) => commandOf(seed, task))
  if (given['json'] === true) printJson(report)
  else print(render(report, 'REQUESTS'))
  return report.failures.length === 0 ? 0 : 1
}

export function showTrace({ lines, violations }: Outcome): number {
  print(lines)
  print(violations.map(({ check, at, text }) => `${at.toFixed(3)} BROKEN ${check}: ${text}`))
  return violations.length === 0 ? 0 : 1
}

export function showShrunk(task: SeedsTask, isTraced: boolean, program?: string): number {
  const { from } = task
  const shrunk = shrink(from, task)
  if (shrunk === undefined) {
    print([`seed ${from} breaks no guarantee`])
    return 0
  }
  const { plan, options: left, runs } = shrunk
  const { violations, lines } = runPlan(plan, { trace: isTraced })
  if (isTraced) print(lines)
  print([
    `${plan.nodes} nodes, ${plan.faults.length} faults, ${plan.operations.length} operations (after ${runs} runs)`,
    ...plan.faults.map(
      ({ at, on, kind, node, ms }) =>
        `  ${at.toFixed(0)} ms: ${kind} ${on ? `on the next ${on}` : `of node ${node}`}, ${ms.toFixed(0)} ms`,
    ),
    ...violations.map(({ check, at, text }) => `${at.toFixed(0)} ms: ${check}: ${text}`),
    commandOf(from, left, program),
  ])
  return 1
}

/** The number of seeds in one worker task. */
const chunk = 5

/** Runs the task's seeds with the function `runSeeds` of the module `worker`. */
export async function runAll<Result extends SeedResult>(worker: URL, task: SeedsTask) {
  const pool = startThreads(worker, 'runSeeds', task.jobs)
  const began = performance.now()
  const all: Result[] = []
  try {
    const chunks: Promise<void>[] = []
    for (let from = task.from; from <= task.to; from += chunk) {
      const part = { ...task, from, to: Math.min(task.to, from + chunk - 1) }
      chunks.push(
        pool.run(part).then((results: Result[]) => {
          all.push(...results)
          showSeeds(all, task.to - task.from + 1, performance.now() - began)
        }),
      )
    }
    await Promise.all(chunks)
  } finally {
    await pool.destroy()
  }
  clearProgress()
  return { results: all.sort((a, b) => a.seed - b.seed), ms: performance.now() - began }
}

/** A progress bar, which is shown only on a terminal. */
function showSeeds(all: readonly SeedResult[], total: number, ms: number): void {
  if (!canShowProgress()) return
  const failed = all.filter(({ check }) => check !== undefined).length
  const virtual = Math.round(all.reduce((sum, each) => sum + each.virtualMs, 0) / ms)
  const bar = '#'.repeat(Math.round((30 * all.length) / total)).padEnd(30, '.')
  showProgress(`[${bar}] ${all.length}/${total} seeds, ${virtual} virtual s/s, ${failed} failed`)
}

type Report = ReturnType<typeof reportOf>

export function reportOf(
  all: readonly SeedResult[],
  ms: number,
  jobs: number,
  replay: (seed: number) => string,
) {
  const faults: Record<string, number> = {}
  const rare: Record<string, { taken: number; seen: number }> = {}
  const outcomes: Record<string, number> = {}
  let virtualMs = 0
  for (const result of all) {
    virtualMs += result.virtualMs
    for (const [kind, count] of result.faults) faults[kind] = (faults[kind] ?? 0) + count
    for (const [name, count] of Object.entries(result.outcomes))
      outcomes[name] = (outcomes[name] ?? 0) + count
    for (const [branch, { taken, seen }] of result.rare ?? []) {
      const sum = rare[branch] ?? { taken: 0, seen: 0 }
      rare[branch] = { taken: sum.taken + taken, seen: sum.seen + seen }
    }
  }
  const failures = all
    .filter(({ check }) => check !== undefined)
    .map(({ seed, check, text }) => ({ seed, check, text, command: replay(seed) }))
  const rate = virtualMs / ms / jobs
  return {
    seeds: all.length,
    failures,
    ms: Math.round(ms),
    virtualMs: Math.round(virtualMs),
    rate,
    faults,
    rare,
    outcomes,
  }
}

/** `counted` is the heading of the table of outcomes. */
export function render(report: Report, counted: string): string[] {
  const { seeds, failures, ms, virtualMs, rate, faults, rare, outcomes } = report
  const failed = failures.flatMap(({ seed, check, text, command }) => [
    `seed ${seed}: ${check}: ${text}`,
    `  ${command}`,
  ])
  const byCount = Object.entries(faults).sort((a, b) => b[1] - a[1])
  const branches = Object.entries(rare).sort()
  return [
    ...failed,
    `${seeds} seeds, ${failures.length} failed, in ${duration(ms)}: ${duration(virtualMs)} of virtual time,` +
      ` ${Math.round(rate)} virtual seconds per second per job`,
    '',
    ...table(
      ['FAULT', 'TIMES'],
      byCount.map(([kind, count]) => [kind, String(count)]),
    ),
    '',
    ...(branches.length === 0
      ? []
      : table(
          ['RARE BRANCH', 'TAKEN', 'SEEN'],
          branches.map(([branch, { taken, seen }]) => [branch, String(taken), String(seen)]),
        )),
    '',
    ...table(
      [counted, 'COUNT'],
      Object.entries(outcomes).map(([name, count]) => [name, String(count)]),
    ),
  ]
}

export const sim = { run, help }
