// Runs before each file of tests. Tests by properties draw the same cases in each run, so a commit is green or red on every machine.
// `RINGSPUN_RUNS=50` draws further cases (runs.ts).

import fc from 'fast-check'

fc.configureGlobal({ seed: 1 })
