// Runs a suite of tests on any platform. vitest.config.ts assigns the test files to projects.
//
//     node scripts/run-tests.mjs SUITE [OPTIONS OF VITEST]

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const projects = (...names) => names.map((name) => `--project=${name}`)

// The flag --maxWorkers would not override the value that the projects inherit from the configuration.
const suites = {
  short: { args: projects('unit', 'smoke*'), env: { VITEST_MAX_WORKERS: '3' } },
  simulated: { args: projects('simulated') },
  planted: { args: projects('planted') },
  system: { args: projects('system*') },
  // Most long tests keep several threads busy. With more files at once, requests time out on two cores.
  long: { args: projects('long', 'slow'), env: { RINGSPUN_RUNS: '1', VITEST_MAX_WORKERS: '3' } },
  all: { args: projects('!journeys'), env: { RINGSPUN_RUNS: '1', VITEST_MAX_WORKERS: '3' } },
  // Measures how much of the actors and their dependencies the simulator covers.
  coverage: {
    args: [
      ...projects('unit', 'slow', 'simulated'),
      ...['test/scenarios', 'test/lab/sim/simulate', 'test/lab/paper'],
      ...['--coverage.enabled', '--coverage.include=src/{actors,base,core}/**/*.ts'],
    ],
    env: { RINGSPUN_FROM: 'src', RINGSPUN_RUNS: '1', RINGSPUN_SEEDS: '300' },
  },
}

const [name, ...options] = process.argv.slice(2)
if (!Object.hasOwn(suites, name)) {
  console.error(`usage: node scripts/run-tests.mjs ${Object.keys(suites).join('|')} [OPTIONS OF VITEST]`)
  process.exit(64)
}
const { args, env } = suites[name]
const vitest = join(root, 'node_modules/vitest/vitest.mjs')
const { status } = spawnSync(process.execPath, [vitest, 'run', ...args, ...options], {
  cwd: root,
  stdio: 'inherit',
  env: { RINGSPUN_FROM: 'dist', ...env, ...process.env },
})
process.exit(status ?? 1)
