// Enables one planted bug at a time in a copy of the build, and runs seeds until a check detects it. This is
// a worker thread, so that the patched modules are discarded with it. Each message names a bug and its seeds,
// and the reply is the result of the search.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parentPort, workerData } from 'node:worker_threads'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { bugs, switchOff, switchOn } from './planted/bugs.mjs'
import { stallRunner } from './stalls.mjs'

const { folder } = workerData

const dist = copyBuild(folder)
await plant(dist, new URL('./planted/bugs.mjs', import.meta.url).href)
const load = (path) => import(pathToFileURL(join(dist, path)).href)
const { planOf } = await load('lab/sim/plan.js')
const { runPlan } = await load('lab/sim/run.js')
const runStalls = await stallRunner(load)

function hunt(bug, seeds) {
  const seen = {}
  const options = { triggers: bug.breaks !== undefined, ...bug.focus }
  for (const [tried, seed] of seeds.entries()) {
    const endsAt = ({ check }) => bug.found.includes(check)
    const outcome = bug.underStalls ? runStalls(seed, { endsAt }) : runPlan(planOf(seed, options), { endsAt })
    for (const { check, text } of outcome.violations) {
      seen[check] ??= text
      if (bug.found.includes(check)) return { seeds: tried + 1, seed, check, text }
    }
  }
  return { seen }
}

/**
 * Runs with no bug enabled, after all the others. State left behind by one bug could have helped to detect
 * the next.
 */
function runWithoutBug([seed]) {
  switchOff()
  return { seen: runPlan(planOf(seed)).violations }
}

parentPort.on('message', ({ name, seeds }) => {
  const bug = bugs.find((each) => each.name === name)
  if (bug !== undefined) switchOn(bug)
  parentPort.postMessage(bug === undefined ? runWithoutBug(seeds) : hunt(bug, seeds))
})
