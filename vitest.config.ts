import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig } from 'vitest/config'

const system = 'test/**/*.system.test.ts'
const long = 'test/**/*.long.test.ts'
const journeys = 'test/journeys/*.test.ts'
/** CI retries a test on real threads only after a timeout. test/support/setup.ts adds that condition. */
const retry = process.env.CI === undefined ? 0 : 2
/**
 * Finds the tests that move the clock of ringspun/testing. That clock is process-wide, so each of these files
 * gets its own process.
 */
const movesClock = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.system.test.ts') && readFileSync(file, 'utf8').includes('/testing.js'))
const simulated = ['test/scenarios/**/*.test.ts', 'test/lab/sim/**/*.test.ts']
/**
 * Tests import the build, which Node loads natively. Otherwise Vitest would transform every module again in
 * each process, and the modules would call each other through getters. Coverage needs that transformation.
 */
const deps = process.argv.includes('--coverage') ? {} : { external: [/\/dist\//] }

// The folder and name of a test file determine when it runs (see CONTRIBUTING.md).
export default defineConfig({
  test: {
    server: { deps },
    pool: 'forks',
    reporters: ['default', './test/support/retried.ts'],
    globalSetup: ['./test/support/build.ts'],
    setupFiles: ['./test/support/setup.ts'],
    // Tests on real threads spend much of their time waiting, so more files run at once than there are cores.
    maxWorkers: 4,
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: ['test/**/*.test.ts'],
          exclude: [...simulated, system, long, journeys],
          isolate: false,
        },
      },
      {
        extends: true,
        test: { name: 'simulated', include: simulated, exclude: [system, long], isolate: false },
      },
      {
        extends: true,
        test: { name: 'system', include: [system], exclude: movesClock, retry, isolate: false },
      },
      { extends: true, test: { name: 'clock', include: movesClock, retry } },
      // Each file gets its own process, because a test that times out can leave its load running.
      { extends: true, test: { name: 'long', include: [long], retry } },
      // The journeys use default timeouts and look for stray files, so they run one at a time.
      {
        extends: true,
        test: {
          name: 'journeys',
          include: [journeys],
          globalSetup: ['./test/journeys/install.ts'],
          fileParallelism: false,
        },
      },
    ],
    // The timeouts are generous, so that a busy machine does not fail a test.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    expect: { poll: { timeout: 30_000 } },
    // `npm run coverage` measures how much of the actors and their dependencies the simulator covers.
    coverage: {
      provider: 'v8',
      // The source maps translate the results to src/.
      include: ['actors', 'base', 'core'].map((folder) => `dist/${folder}/**/*.js`),
      reporter: ['text'],
    },
  },
})
