// Switches on one bug after the other in a copy of the build, and runs seeds until a check finds it. It runs in a worker thread, so the
// planted modules end with it. A message names a bug, and is answered with what the hunt has found.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parentPort, workerData } from 'node:worker_threads'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { bugs, switchOff, switchOn } from './planted/bugs.mjs'

const { folder, seeds } = workerData
/** Most bugs are found by any seed. This one and the next have short stories. */
const firstSeed = 9

const dist = copyBuild(folder)
await plant(dist, new URL('./planted/bugs.mjs', import.meta.url).href)
const load = (path) => import(pathToFileURL(join(dist, path)).href)
const { planOf } = await load('lab/sim/plan.js')
const { runPlan } = await load('lab/sim/run.js')

function hunt(bug) {
  const seen = {}
  for (let tried = 0; tried < seeds; tried++) {
    const seed = (((bug.near ?? firstSeed) - 1 + tried) % seeds) + 1
    const endsAt = ({ check }) => bug.found.includes(check)
    for (const { check, text } of runPlan(planOf(seed, bug.focus), { endsAt }).violations) {
      seen[check] ??= text
      if (bug.found.includes(check)) return { seeds: tried + 1, seed, check, text }
    }
  }
  return { seen }
}

/** With no bug, and after all of them: what one has left behind would have helped to find the next. */
function runWithoutBug() {
  switchOff()
  return { seen: runPlan(planOf(firstSeed)).violations }
}

parentPort.on('message', (name) => {
  const bug = bugs.find((each) => each.name === name)
  if (bug !== undefined) switchOn(bug)
  parentPort.postMessage(bug === undefined ? runWithoutBug() : hunt(bug))
})
