// Runs seeds of the transaction simulation in a copy of the build, with one planted bug at a time, until a
// check detects the bug. It runs in a worker thread, so the planted modules end with it.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as settle } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { parentPort, workerData } from 'node:worker_threads'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { switchTo, transactionBugs } from './planted/transactions.mjs'

const { folder, seeds } = workerData

const dist = copyBuild(folder)
await plant(dist, new URL('./planted/transactions.mjs', import.meta.url).href)
// This copy of the simulators imports the patched dist/ beside it.
const simulation = join(folder, 'build/simulation')
cpSync(new URL('../../../build/simulation', import.meta.url), simulation, { recursive: true })
const { runTransactions } = await import(
  pathToFileURL(join(simulation, 'transactions/run-transactions.js')).href
)

/** The faults of clients are enough to expose these bugs, and runs without others are much shorter. */
const focus = { kinds: [], nodes: 3, copies: 3, seconds: 5, endsEarly: true }

const noFaults = { death: 0, stall: 0, lostResponse: 0, slowSteps: [], holderChanges: 0, fullDisks: 0 }

async function hunt({ name, near, found, faults }) {
  switchTo(name)
  for (let seed = near; seed < near + seeds; seed++) {
    const { violations } = await runTransactions(seed, {
      settle,
      ...focus,
      clientFaults: { ...noFaults, ...faults },
    })
    const violation = violations.find(({ check }) => found.includes(check))
    if (violation !== undefined) return { seed, ...violation }
  }
  return {}
}

parentPort.on('message', async (name) =>
  parentPort.postMessage(await hunt(transactionBugs.find((bug) => bug.name === name))),
)
