// `ringspun sim`: runs one simulated cluster per seed, on several threads, and reports violated guarantees. A
// failed seed can be reproduced with a single command, optionally with a trace or shrunk to the smallest plan
// that still fails.

import { startThreads } from '../../lab/load/thread-pool.js'
import { runPlan } from '../../lab/sim/run.js'
import { commandOf, indexesOf, shrink } from '../../lab/sim/shrink.js'
import {
  type Arguments,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../terminal/arguments.js'
import { canShowProgress, clearProgress, print, printJson, showProgress } from '../terminal/output.js'
import { duration, table } from '../terminal/table.js'
import { processesFlags, processesTaskOf, showShrunkProcesses } from './sim-processes.js'
import { renderSearch, searchReportOf } from './sim-search.js'
import { runSeed, type SeedResult, type SeedsTask } from './sim-worker.js'

const options: readonly Option[] = [
  { name: 'seeds', value: 'A..B', help: 'seeds to run: a range, or one number', default: '1..100' },
  { name: 'jobs', value: 'J', help: 'worker threads', default: '1' },
  {
    name: 'hosts',
    value: 'H',
    help: 'simulate 2 to 4 clusters that replicate through one home (default: a single cluster)',
  },
  { name: 'transactions', help: 'run transactions, and check that they are strictly serializable' },
  { name: 'damage', help: 'damage several stores at once, and check that no loss is silent' },
  { name: 'short-runs', help: 'restart often, and check that shutdowns reap without resurrecting values' },
  { name: 'kept-caches', help: 'evict from a cache on disk during crashes and ring changes' },
  { name: 'ring-changes', help: 'add and remove nodes while buckets change their n and durability' },
  {
    name: 'processes',
    help: 'call the public API from several processes; needs Linux and the package rolldown',
  },
  {
    name: 'build',
    value: 'DIR',
    help: 'with --processes: test the package in this folder (default: this one)',
  },
  { name: 'previous', value: 'DIR', help: 'with --processes: some processes run the package in this folder' },
  {
    name: 'against',
    value: 'DIR',
    help: 'with --processes: fail if calls do worse than with the package in this folder',
  },
  {
    name: 'schedule',
    value: 'N',
    help: 'with --processes: run the same plans with other latencies',
    default: '0',
  },
  { name: 'require-conditions', help: 'with --processes: fail if a named condition occurs in no seed' },
  { name: 'nodes', value: 'S', help: 'nodes of the cluster (default: drawn from the seed)' },
  { name: 'copies', value: 'N', help: 'replicas of each key (default: drawn from the seed)' },
  { name: 'seconds', value: 'T', help: 'virtual seconds with faults (default: drawn from the seed)' },
  { name: 'faults', value: 'LIST', help: 'only these faults of the plan, such as 1-3,7 or none' },
  { name: 'operations', value: 'LIST', help: 'only these operations of the plan' },
  { name: 'trace', help: 'print every message; needs a single seed' },
  { name: 'shrink', help: 'find the smallest plan that fails in the same way; needs a single seed' },
  { name: 'json', help: 'print JSON' },
]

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

async function run(args: readonly string[]): Promise<number> {
  const given = readArguments(args, options)
  const range = rangeOf(given)
  const jobs = integerOption(given, 'jobs', 1, 64) ?? 1
  const hosts = integerOption(given, 'hosts', 2, 4)
  const task: SeedsTask = {
    ...range,
    hosts,
    transactions: given['transactions'] === true,
    damage: given['damage'] === true,
    shortRuns: given['short-runs'] === true,
    keptCaches: given['kept-caches'] === true,
    ringChanges: given['ring-changes'] === true,
    processes: await processesTaskOf(
      given,
      options.map(({ name }) => name),
    ),
    nodes: integerOption(given, 'nodes', hosts === undefined ? 2 : 1, 16),
    copies: integerOption(given, 'copies', 1, 16),
    seconds: integerOption(given, 'seconds', 1, 3_600),
    faults: listOf(given, 'faults'),
    operations: listOf(given, 'operations'),
  }
  const isOne = range.from === range.to
  if ((given['trace'] === true || given['shrink'] === true) && !isOne) {
    throw new UsageError('--trace and --shrink need a single seed, such as --seeds 17')
  }
  if (hosts !== undefined && (given['shrink'] === true || task.copies !== undefined))
    throw new UsageError('--shrink and --copies are for one cluster: leave out --hosts')
  if (task.transactions && (given['shrink'] === true || hosts !== undefined))
    throw new UsageError('--transactions cannot be combined with --shrink or --hosts')
  const other = ['shrink', 'hosts', 'transactions', 'seconds', 'faults', 'operations'].find(
    (name) => given[name],
  )
  const [mode, conflict = other] = ['ring-changes', 'short-runs', 'kept-caches', 'damage'].filter(
    (name) => given[name],
  )
  if (mode !== undefined && conflict !== undefined)
    throw new UsageError(`--${mode} cannot be combined with --${conflict}`)
  if (given['shrink'] === true && task.processes)
    return showShrunkProcesses(task.from, { ...task, ...task.processes })
  if (given['shrink'] === true) return showShrunk(task, given['trace'] === true)
  if (given['trace'] === true) return showTrace(task)
  return showAll(task, jobs, given['json'] === true)
}

async function showTrace(task: SeedsTask): Promise<number> {
  const { lines, violations } = await runSeed(task.from, task, true)
  print(lines)
  print(violations.map(({ check, at, text }) => `${at.toFixed(3)} BROKEN ${check}: ${text}`))
  return violations.length === 0 ? 0 : 1
}

function showShrunk(task: SeedsTask, isTraced: boolean): number {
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
    commandOf(from, left),
  ])
  return 1
}

/** The number of seeds in one worker task. */
const chunk = 5

async function showAll(task: SeedsTask, jobs: number, isJson: boolean): Promise<number> {
  const pool = startThreads(new URL('./sim-worker.js', import.meta.url), 'runSeeds', jobs)
  const began = performance.now()
  const all: SeedResult[] = []
  try {
    const chunks: Promise<void>[] = []
    for (let from = task.from; from <= task.to; from += chunk) {
      const part = { ...task, from, to: Math.min(task.to, from + chunk - 1) }
      chunks.push(
        pool.run(part).then((results: SeedResult[]) => {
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
  all.sort((a, b) => a.seed - b.seed)
  const report = reportOf(all, task, performance.now() - began, jobs)
  if (isJson) printJson(report)
  else print(render(report, task))
  return report.failures.length === 0 && !report.search?.problems.length ? 0 : 1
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

function reportOf(all: readonly SeedResult[], task: SeedsTask, ms: number, jobs: number) {
  const faults: Record<string, number> = {}
  const rare: Record<string, { taken: number; seen: number }> = {}
  const outcomes: Record<string, number> = {}
  let virtualMs = 0
  for (const result of all) {
    virtualMs += result.virtualMs
    for (const [kind, count] of result.faults) faults[kind] = (faults[kind] ?? 0) + count
    for (const [name, count] of Object.entries(result.outcomes))
      outcomes[name] = (outcomes[name] ?? 0) + count
    for (const [branch, { taken, seen }] of result.rare) {
      const sum = rare[branch] ?? { taken: 0, seen: 0 }
      rare[branch] = { taken: sum.taken + taken, seen: sum.seen + seen }
    }
  }
  const { hosts, transactions, damage } = task
  const modes = {
    'ring-changes': task.ringChanges,
    'short-runs': task.shortRuns,
    'kept-caches': task.keptCaches,
    transactions,
    damage,
  }
  const flag = Object.entries(modes).find(([, isChosen]) => isChosen)?.[0]
  const other = flag ? ` --${flag}` : hosts === undefined ? '' : ` --hosts ${hosts}`
  const mode = task.processes ? processesFlags(task.processes) : other
  const failures = all
    .filter(({ check }) => check !== undefined)
    .map(({ seed, check, text }) => ({ seed, check, text, command: commandOf(seed, task) + mode }))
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
    search:
      task.processes &&
      searchReportOf(
        all.flatMap(({ search }) => search ?? []),
        task.processes,
      ),
  }
}

function render(report: Report, task: SeedsTask): string[] {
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
      [task.damage ? 'SEEDS' : task.shortRuns ? 'KEYS' : 'REQUESTS', 'COUNT'],
      Object.entries(outcomes).map(([name, count]) => [name, String(count)]),
    ),
    ...(report.search === undefined ? [] : renderSearch(report.search)),
  ]
}

export const sim = { run, help }
