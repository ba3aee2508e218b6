import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig } from 'vitest/config'

const system = 'test/**/*.system.test.ts'
const long = 'test/**/*.long.test.ts'
/** Tests on real threads are tried up to three times in CI (test/retried.ts). */
const retry = process.env.CI === undefined ? 0 : 2
/** Node loads the built product itself: Vitest would transform each of its modules again in each process. */
const server = { deps: { external: [/\/dist\//] } }
/** Tests that move the clock of ringspun/testing, which holds for a whole process: each file has one of its own. */
const movesClock = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.system.test.ts') && readFileSync(file, 'utf8').includes('/testing.js'))
const simulated = ['test/scenarios/**/*.test.ts', 'test/sim/**/*.test.ts']

// The folder and the name of a file say when it runs (CONTRIBUTING.md).
export default defineConfig({
  test: {
    pool: 'forks',
    reporters: ['default', './test/retried.ts'],
    setupFiles: ['./test/seeded.ts'],
    // Tests on real threads wait for much of their time, so there are more files at once than cores.
    maxWorkers: 4,
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: ['test/**/*.test.ts'],
          exclude: [...simulated, system, long],
          isolate: false,
        },
      },
      {
        extends: true,
        test: { name: 'simulated', include: simulated, exclude: [system, long], isolate: false },
      },
      {
        extends: true,
        test: { name: 'system', include: [system], exclude: movesClock, retry, server, isolate: false },
      },
      { extends: true, test: { name: 'clock', include: movesClock, retry, server } },
      { extends: true, test: { name: 'long', include: [long], retry, server } },
    ],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // A busy machine is no fault.
    expect: { poll: { timeout: 30_000 } },
    // Of the simulated world (npm run coverage): the actors, and what they are made of.
    coverage: {
      provider: 'v8',
      include: ['actors', 'base', 'membership', 'merkle', 'protocol', 'quorum', 'ring', 'versions'].map(
        (folder) => `src/${folder}/**/*.ts`,
      ),
      reporter: ['text'],
    },
  },
})
