// Shrinks a failing seed of the simulation of processes. It removes faults and operations for as long as the
// same check still fails.

import { reductions } from '../../../dist/lab/sim/shrink.js'
import { planOf } from './plan.js'
import { type ProcessesOptions, runProcesses } from './run-processes.js'

const runsMax = 200

/** Returns the options of the smallest failing run that was found, or undefined if the seed does not fail. */
export async function shrinkProcesses(
  seed: number,
  given: ProcessesOptions = {},
): Promise<{ readonly options: ProcessesOptions; readonly runs: number } | undefined> {
  const check = (await runProcesses(seed, given)).violations[0]?.check
  if (check === undefined) return undefined
  let runs = 1
  let options = given
  for (const of of ['faults', 'operations', 'faults'] as const) {
    const steps = reductions(planOf(seed, options)[of].map(({ index }) => index))
    for (let step = steps.next(); !step.done && runs < runsMax; runs++) {
      const wanted = { ...options, [of]: new Set(step.value) }
      const fails = (await runProcesses(seed, wanted)).violations.some((each) => each.check === check)
      if (fails) options = wanted
      step = steps.next(fails)
    }
  }
  return { options, runs }
}
