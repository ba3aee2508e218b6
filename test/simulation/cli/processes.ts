// The parts of `npm run sim` that only `--processes` needs: reading its options, and shrinking a seed.

import { existsSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { canMapMemory } from '../../../dist/base/system/shared-memory.js'
import { type Arguments, integerOption, UsageError } from '../../../dist/cli/terminal/arguments.js'
import { print } from '../../../dist/cli/terminal/output.js'
import { commandOf } from '../../../dist/lab/sim/shrink.js'
import { type ProcessesOptions, runProcesses } from '../processes/run-processes.js'
import { shrinkProcesses } from '../processes/shrink.js'

export interface ProcessesTask extends Pick<ProcessesOptions, 'build' | 'previous' | 'schedule'> {
  /** The real path of the `dist` folder with which the tested build is compared. */
  readonly against: string | undefined
  /** Whether the search fails if a named condition never occurs. */
  readonly requiresConditions: boolean
}

/** The start of the command that replays a seed. */
export const program = 'npm run sim --'

const ownOptions = ['build', 'previous', 'against', 'schedule', 'require-conditions']
const schedulesMax = 1_000

const compatible = [
  'processes',
  ...ownOptions,
  'seeds',
  'jobs',
  'faults',
  'operations',
  'trace',
  'shrink',
  'json',
]

/** Validates the arguments of `--processes`. Returns undefined if that option is not given. */
export function processesTaskOf(given: Arguments, names: readonly string[]): ProcessesTask | undefined {
  if (given['processes'] !== true) {
    const stray = ownOptions.find((name) => given[name] !== undefined)
    if (stray === undefined) return undefined
    throw new UsageError(`--${stray} needs --processes`)
  }
  const conflict = names.find((name) => given[name] && !compatible.includes(name))
  if (conflict !== undefined) throw new UsageError(`--processes cannot be combined with --${conflict}`)
  const search = ['against', 'require-conditions'].find((name) => given[name])
  if (search !== undefined && (given['trace'] || given['shrink']))
    throw new UsageError(`--${search} cannot be combined with --trace or --shrink`)
  const task = {
    build: distOf(given, 'build'),
    previous: distOf(given, 'previous'),
    against: distOf(given, 'against'),
    schedule: integerOption(given, 'schedule', 0, schedulesMax),
    requiresConditions: given['require-conditions'] === true,
  }
  const obstacle = canMapMemory()
  if (obstacle !== undefined) throw new UsageError(`--processes needs shared memory: ${obstacle}`)
  return task
}

function distOf(given: Arguments, name: string): string | undefined {
  if (given[name] === undefined) return undefined
  const dist = join(String(given[name]), 'dist')
  if (existsSync(join(dist, 'processes', 'holder.js'))) return realpathSync(dist)
  throw new UsageError(`--${name} must be the folder of a built ringspun package, got ${String(given[name])}`)
}

/** Returns the options that select this simulation in the command that replays a seed. */
export function processesFlags({ build, previous, schedule }: ProcessesOptions): string {
  const flag = (name: string, dist: string | undefined) => (dist ? ` --${name} ${dirname(dist)}` : '')
  return ` --processes${flag('build', build)}${flag('previous', previous)}${schedule ? ` --schedule ${schedule}` : ''}`
}

/** Prints the history of the smallest failing run, and returns the exit code. */
export async function showShrunkProcesses(seed: number, given: ProcessesOptions): Promise<number> {
  const shrunk = await shrinkProcesses(seed, given)
  if (shrunk === undefined) {
    print([`seed ${seed} breaks no guarantee`])
    return 0
  }
  const { violations, lines } = await runProcesses(seed, { ...shrunk.options, trace: true })
  print([
    ...lines,
    ...violations.map(({ check, at, text }) => `${at.toFixed(1)} BROKEN ${check}: ${text}`),
    `after ${shrunk.runs} runs: ${commandOf(seed, shrunk.options, program)}${processesFlags(given)}`,
  ])
  return 1
}
