import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { conflictModes } from './test/support/conflict-modes.js'

const named = (kind: string) => `test/**/*.${kind}.test.ts`
const needsBuild = named('{smoke,system,long}')
const simulated = [
  'test/scenarios/**/*.test.ts',
  'test/lab/sim/*.slow.test.ts',
  'test/adapters/jobs/concurrency.slow.test.ts',
  'test/replication/exact/simulated.slow.test.ts',
]
const planted = 'test/lab/sim/planted-*.long.test.ts'
const journeys = 'test/journeys/*.test.ts'
/** The checks of the manual read the declaration files of the build. */
const manual = 'test/docs/+([a-z-]).test.ts'
const testFiles = readdirSync('test', { recursive: true, encoding: 'utf8' }).map(
  (file) => `test/${file.replaceAll('\\', '/')}`,
)
const hourMs = 3_600_000
const isCi = process.env.CI !== undefined
/** CI retries a test on real threads only after a timeout. test/support/setup.ts adds that condition. */
const retry = isCi ? 2 : 0

/** Defines a project that builds dist/ if necessary, and lets Node.js load it without any transformation. */
const fromBuild = (test: object, ...setup: string[]) => ({
  extends: true as const,
  test: {
    server: { deps: { external: [/\/dist\//, /\/build\/simulation\//] } },
    globalSetup: ['./test/support/build.ts', ...setup],
    ...test,
  },
})

const root = fileURLToPath(new URL('.', import.meta.url)).replaceAll('\\', '/')
/** Defines a project whose imports of dist/ and build/ lead to src/ and test/ instead. */
const fromSource = (test: object) => ({
  extends: true as const,
  resolve: {
    alias: [
      { find: /^(?:\.\.\/)+dist\/(.*)\.js(\?.*)?$/, replacement: `${root}src/$1.ts$2` },
      { find: /^(?:\.\.\/)+build\/(simulation\/.*)\.js$/, replacement: `${root}test/$1.ts` },
    ],
  },
  test,
})

/**
 * Whole suites need the build anyway, and it runs faster: transformed modules call each other via getters.
 */
const singleThreaded = process.env.RINGSPUN_FROM === 'dist' ? fromBuild : fromSource

/**
 * The clock's memory is process-wide, so a file gets a process of its own if it moves the clock, or offers
 * that memory to other processes. The files that import conflict-modes.ts run again in each mode other than
 * the default.
 */
function onRealThreads(name: string, ...more: string[]) {
  const importing = (module: string) =>
    testFiles.filter(
      (file) => file.endsWith(`.${name}.test.ts`) && readFileSync(file, 'utf8').includes(module),
    )
  const ownsClock = [...importing('/testing.js'), ...importing('/serve-directory.js')]
  const inAllModes = importing('/conflict-modes.js')
  const projects = (name: string, include: string[], withClock: string[], env = {}) => [
    fromBuild({ name, include, exclude: withClock, env, retry, isolate: false }),
    fromBuild({ name: `${name}-clock`, include: withClock, env, retry }),
  ]
  const both = inAllModes.filter((file) => ownsClock.includes(file))
  return [
    ...projects(name, [named(name), ...more], ownsClock),
    ...conflictModes
      .slice(1)
      .flatMap((mode) => projects(`${name}-${mode}`, inAllModes, both, { RINGSPUN_CONFLICTS: mode })),
  ]
}

// The folder and name of a test file determine when it runs (see CONTRIBUTING.md).
export default defineConfig({
  test: {
    pool: 'forks',
    reporters: [
      'default',
      './test/support/retried.ts',
      ...(isCi ? ['./test/support/early-failures.ts'] : []),
    ],
    setupFiles: ['./test/support/setup.ts'],
    // Tests on real threads spend much of their time waiting, so more files run at once than there are cores.
    maxWorkers: 4,
    projects: [
      singleThreaded({
        name: 'unit',
        include: ['test/**/*.test.ts'],
        exclude: [needsBuild, named('slow'), ...simulated, manual, journeys],
        isolate: false,
      }),
      singleThreaded({ name: 'slow', include: [named('slow')], exclude: simulated, isolate: false }),
      // CI runs these two projects at low priority, so a test may wait for a core most of the time.
      singleThreaded({
        name: 'simulated',
        include: simulated,
        exclude: [needsBuild],
        isolate: false,
        testTimeout: hourMs,
      }),
      fromBuild({ name: 'planted', include: [planted], testTimeout: hourMs }),
      ...onRealThreads('smoke', manual),
      ...onRealThreads('system'),
      // Each file gets its own process, because a test that times out can leave its load running.
      fromBuild({ name: 'long', include: [named('long')], exclude: [planted], retry }),
      // The journeys use default timeouts and look for stray files, so they run one at a time.
      fromBuild(
        { name: 'journeys', include: [journeys], fileParallelism: false },
        './test/journeys/install.ts',
      ),
    ],
    // The timeouts are generous, so that a busy machine does not fail a test.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    // The summary at the end of a CI run has only the first line of each failure, so that line shows values.
    chaiConfig: { truncateThreshold: 1_000 },
    expect: { poll: { timeout: 30_000 } },
    coverage: { provider: 'v8', include: ['src/**/*.ts'], reporter: ['text'] },
  },
})
