import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'

const system = 'test/**/*.system.test.ts'
const long = 'test/**/*.long.test.ts'
/** CI runs a test on real threads again only after it timed out. test/support/setup.ts adds that condition. */
const retry = process.env.CI === undefined ? 0 : 2
/**
 * Tests name files of src/ and get those of dist/, which Node loads itself. Vitest would transform each module again in each process, and
 * its modules call each other through getters. Coverage is measured on src/.
 */
const dist = fileURLToPath(new URL('dist/', import.meta.url))
const alias = process.argv.includes('--coverage') ? [] : [{ find: /^(\.\.\/)+src\//, replacement: dist }]
/** Tests that move the clock of ringspun/testing, which holds for a whole process: each file has one of its own. */
const movesClock = (kind: string): string[] =>
  readdirSync('test', { recursive: true, encoding: 'utf8' })
    .map((file) => `test/${file.replaceAll('\\', '/')}`)
    .filter((file) => file.endsWith(`.${kind}.test.ts`) && readFileSync(file, 'utf8').includes('/testing.js'))
const simulated = ['test/scenarios/**/*.test.ts', 'test/lab/sim/**/*.test.ts']

// The folder and the name of a file say when it runs (CONTRIBUTING.md).
export default defineConfig({
  test: {
    alias,
    server: { deps: { external: [/\/dist\//] } },
    pool: 'forks',
    reporters: ['default', './test/support/retried.ts'],
    globalSetup: ['./test/support/build.ts'],
    setupFiles: ['./test/support/setup.ts'],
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
        test: { name: 'system', include: [system], exclude: movesClock('system'), retry, isolate: false },
      },
      { extends: true, test: { name: 'clock', include: movesClock('system'), retry } },
      {
        extends: true,
        test: { name: 'long', include: [long], exclude: movesClock('long'), retry, isolate: false },
      },
      { extends: true, test: { name: 'long-clock', include: movesClock('long'), retry } },
    ],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // A busy machine is no fault.
    expect: { poll: { timeout: 30_000 } },
    // Of the simulated world (npm run coverage): the actors, and what they are made of.
    coverage: {
      provider: 'v8',
      include: ['actors', 'base', 'core'].map((folder) => `src/${folder}/**/*.ts`),
      reporter: ['text'],
    },
  },
})
