// One build's process in a round of against.mjs. It loads the build through the package's entry points,
// because the files behind them move between releases.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { serveCalls } from '../worker-process.mjs'
import { suites } from './against-workloads.mjs'

let workloads
let fixture

async function load({ build, dir }) {
  const { exports } = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'))
  const entry = (name) => import(pathToFileURL(join(build, exports[name].import.default)))
  const { Cluster } = await entry('.')
  const defaults = { dir, conflicts: 'siblings', nodes: 3, memory: 64 * 2 ** 20, log: () => {} }
  return { dir, entry, openCluster: (options) => Cluster.open({ ...defaults, ...options }) }
}

serveCalls(
  {
    prepare: async (side) => suites[side.suite].prepare(await load(side)),
    open: async (side) => {
      workloads = suites[side.suite].workloads
      fixture = await suites[side.suite].open(await load(side))
    },
    measure: (name) => workloads[name].measure(fixture),
  },
  () => fixture?.cluster?.close(),
)
