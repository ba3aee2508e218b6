// Runs the test suites that need environment variables or a computed list of files, on any platform:
//
//     node scripts/run-tests.mjs long|coverage [OPTIONS OF VITEST]

import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

/** The test files that run only a sample of their seeds in `npm test`. */
function seededFiles() {
  return readdirSync(join(root, 'test'), { recursive: true })
    .map((file) => `test/${file.replaceAll('\\', '/')}`)
    .filter(
      (file) => file.endsWith('.test.ts') && readFileSync(join(root, file), 'utf8').includes('/runs.js'),
    )
}

const suites = {
  // Most long tests keep several threads busy. With more files at once, requests time out on two cores.
  // The flag --maxWorkers would not override the value that the projects inherit from the configuration.
  long: { env: { VITEST_MAX_WORKERS: '3' }, args: () => ['.long.test', ...seededFiles()] },
  coverage: {
    env: { RINGSPUN_SEEDS: '300' },
    args: () => ['--coverage', 'test/scenarios', 'test/lab/sim/simulate.test.ts', 'test/lab/paper'],
  },
}

const [name, ...options] = process.argv.slice(2)
if (!Object.hasOwn(suites, name)) {
  console.error(`usage: node scripts/run-tests.mjs ${Object.keys(suites).join('|')} [OPTIONS OF VITEST]`)
  process.exit(64)
}
const { env, args } = suites[name]
const vitest = join(root, 'node_modules/vitest/vitest.mjs')
const { status } = spawnSync(process.execPath, [vitest, 'run', ...args(), ...options], {
  cwd: root,
  stdio: 'inherit',
  env: { RINGSPUN_RUNS: '1', ...process.env, ...env },
})
process.exit(status ?? 1)
