// The parts of `ringspun sim` that only `--processes` needs: finding the builds, and shrinking a seed.

import { existsSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { canMapMemory } from '../../base/system/shared-memory.js'
import { type ProcessesOptions, runProcesses } from '../../lab/sim/processes/run-processes.js'
import { shrinkProcesses } from '../../lab/sim/processes/shrink.js'
import { commandOf } from '../../lab/sim/shrink.js'
import { type Arguments, UsageError } from '../terminal/arguments.js'
import { print } from '../terminal/output.js'

export type Builds = Pick<ProcessesOptions, 'build' | 'previous'>

const compatible = [
  'processes',
  'build',
  'previous',
  'seeds',
  'jobs',
  'faults',
  'operations',
  'trace',
  'shrink',
  'json',
]

/** Validates the arguments of `--processes`. Returns undefined if that option is not given. */
export async function buildsOf(given: Arguments, names: readonly string[]): Promise<Builds | undefined> {
  if (given['processes'] !== true) {
    if (given['build'] === undefined && given['previous'] === undefined) return undefined
    throw new UsageError('--build and --previous need --processes')
  }
  const conflict = names.find((name) => given[name] && !compatible.includes(name))
  if (conflict !== undefined) throw new UsageError(`--processes cannot be combined with --${conflict}`)
  const builds = { build: distOf(given, 'build'), previous: distOf(given, 'previous') }
  const obstacle = canMapMemory()
  if (obstacle !== undefined) throw new UsageError(`--processes needs shared memory: ${obstacle}`)
  await import('rolldown').catch(() => {
    throw new UsageError('--processes needs a bundler that is not installed: npm install --save-dev rolldown')
  })
  return builds
}

function distOf(given: Arguments, name: string): string | undefined {
  if (given[name] === undefined) return undefined
  const dist = join(String(given[name]), 'dist')
  if (existsSync(join(dist, 'processes', 'holder.js'))) return realpathSync(dist)
  throw new UsageError(`--${name} must be the folder of a built ringspun package, got ${String(given[name])}`)
}

/** Returns the options that select this simulation in the command that replays a seed. */
export function processesFlags({ build, previous }: Builds): string {
  const flag = (name: string, dist: string | undefined) => (dist ? ` --${name} ${dirname(dist)}` : '')
  return ` --processes${flag('build', build)}${flag('previous', previous)}`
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
    `after ${shrunk.runs} runs: ${commandOf(seed, shrunk.options)}${processesFlags(given)}`,
  ])
  return 1
}
