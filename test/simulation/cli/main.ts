// `npm run sim`: selects one of the developers' simulators, and runs it with the options, the threads and the
// report of `ringspun sim`.

import {
  options as commonOptions,
  render,
  reportOf,
  runAll,
  showShrunk,
  showTrace,
  taskOf,
} from '../../../dist/cli/lab/sim.js'
import {
  type Arguments,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../../../dist/cli/terminal/arguments.js'
import { print, printError, printJson } from '../../../dist/cli/terminal/output.js'
import { commandOf } from '../../../dist/lab/sim/shrink.js'
import { processesFlags, processesTaskOf, program, showShrunkProcesses } from './processes.js'
import { renderSearch, searchReportOf } from './search.js'
import { runSeed, type SimulatorResult, type SimulatorTask } from './worker.js'

const options: readonly Option[] = [
  ...commonOptions,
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
    help: 'call the public API from several processes; needs Linux',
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
  { name: 'help', help: 'print this text' },
]

const help = `Usage: ${program} [--seeds A..B] [--jobs J] [OPTIONS]

Runs the simulator that an option selects, and otherwise the simulator of "ringspun sim". Exit code 0 when all
guarantees held, 1 when one was broken.

Options:
${optionLines(options)}`

/** The flags that select a simulator with a plan of its own, which cannot be edited or shrunk. */
const fixedModes = ['ring-changes', 'short-runs', 'kept-caches', 'damage']

function simulatorTaskOf(given: Arguments): SimulatorTask {
  const hosts = integerOption(given, 'hosts', 2, 4)
  const task: SimulatorTask = {
    ...taskOf(given, hosts === undefined ? 2 : 1),
    hosts,
    transactions: given['transactions'] === true,
    damage: given['damage'] === true,
    shortRuns: given['short-runs'] === true,
    keptCaches: given['kept-caches'] === true,
    ringChanges: given['ring-changes'] === true,
    processes: processesTaskOf(
      given,
      options.map(({ name }) => name),
    ),
  }
  if (hosts !== undefined && (given['shrink'] === true || task.copies !== undefined))
    throw new UsageError('--shrink and --copies are for one cluster: leave out --hosts')
  if (task.transactions && (given['shrink'] === true || hosts !== undefined))
    throw new UsageError('--transactions cannot be combined with --shrink or --hosts')
  const other = ['shrink', 'hosts', 'transactions', 'seconds', 'faults', 'operations'].find(
    (name) => given[name],
  )
  const [mode, conflict = other] = fixedModes.filter((name) => given[name])
  if (mode !== undefined && conflict !== undefined)
    throw new UsageError(`--${mode} cannot be combined with --${conflict}`)
  return task
}

/** Returns the options that select the simulator in the command that replays a seed. */
function flagsOf(given: Arguments, { processes, hosts }: SimulatorTask): string {
  if (processes !== undefined) return processesFlags(processes)
  if (hosts !== undefined) return ` --hosts ${hosts}`
  const mode = [...fixedModes, 'transactions'].find((name) => given[name])
  return mode === undefined ? '' : ` --${mode}`
}

async function showAll(given: Arguments, task: SimulatorTask): Promise<number> {
  const { results, ms } = await runAll<SimulatorResult>(new URL('./worker.js', import.meta.url), task)
  const replay = (seed: number) => commandOf(seed, task, program) + flagsOf(given, task)
  const report = reportOf(results, ms, task.jobs, replay)
  const search =
    task.processes &&
    searchReportOf(
      results.flatMap(({ search }) => search ?? []),
      task.processes,
    )
  const counted = task.damage ? 'SEEDS' : task.shortRuns ? 'KEYS' : 'REQUESTS'
  if (given['json'] === true) printJson({ ...report, search })
  else print([...render(report, counted), ...(search === undefined ? [] : renderSearch(search))])
  return report.failures.length === 0 && !search?.problems.length ? 0 : 1
}

async function run(given: Arguments): Promise<number> {
  if (given['help'] === true) {
    print(help.split('\n'))
    return 0
  }
  const task = simulatorTaskOf(given)
  if (given['shrink'] === true && task.processes)
    return showShrunkProcesses(task.from, { ...task, ...task.processes })
  if (given['shrink'] === true) return showShrunk(task, given['trace'] === true, program)
  if (given['trace'] === true) return showTrace(await runSeed(task.from, task, true))
  return showAll(given, task)
}

// The reader may close the pipe early, as `| head` does.
process.stdout.on('error', () => {})
try {
  process.exitCode = await run(readArguments(process.argv.slice(2), options))
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  printError([error.message, `see ${program} --help`])
  process.exitCode = 64
}
