// Measures the longest wait of a request in each of several upgrades in a row. Three workers (shop.mjs) serve
// traffic with the default timeout, and each upgrade installs the same code under a new version number. The
// script fails if a request to this build fails, or if a write is lost. Run it on an idle machine.
//
//     node scripts/upgrades/measure-handovers.mjs [--upgrades 5] [--rounds 1] [--against BUILT_CHECKOUT]
//
// With --against, each round also upgrades between builds of that checkout, and the medians are compared.

import cluster from 'node:cluster'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { install, renumber, root } from './releases.mjs'
import { Traffic, until } from './traffic.mjs'

const { values: given } = parseArgs({
  options: {
    upgrades: { type: 'string', default: '5' },
    rounds: { type: 'string', default: '1' },
    against: { type: 'string' },
  },
})
const home = mkdtempSync(join(tmpdir(), 'ringspun-handovers-'))

/** Installs every release in advance, because that blocks the thread that times the requests. */
function installReleases(app, build) {
  const { version: first } = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'))
  return Array.from({ length: Number(given.upgrades) + 1 }, (_, at) => {
    const version = first.replace(/\d+$/, (patch) => Number(patch) + at)
    const program = join(app, version, 'shop.mjs')
    install(join(app, version), at === 0 ? [] : [renumber(first, version)], build)
    cpSync(new URL('shop.mjs', import.meta.url), program)
    return { version, program }
  })
}

function startWorker(app, { program }) {
  cluster.setupPrimary({ exec: program, cwd: app, args: [] })
  const worker = cluster.fork({ SHOP: JSON.stringify({ nodes: 3 }), RINGSPUN_CACHE_DIR: app })
  return new Promise((resolve, reject) => {
    worker.once('message', resolve)
    worker.once('exit', () => reject(new Error('a worker exited during startup')))
  })
}

function stopWorker(worker) {
  worker.process.kill('SIGINT')
  return once(worker, 'exit')
}

/** Returns the longest wait, from the start of the rolling restart until after the handover. */
async function upgrade(app, release, traffic) {
  traffic.takeSlowest()
  for (const worker of Object.values(cluster.workers)) {
    await startWorker(app, release)
    await stopWorker(worker)
  }
  const log = () => readFileSync(join(app, 'data/processes/log'), 'utf8')
  if (!(await until(() => log().includes(`with ringspun ${release.version}\n`))))
    traffic.problems.push(`no holder runs ${release.version}`)
  await sleep(3_000)
  return Math.max(...Object.values(traffic.takeSlowest()))
}

async function measure(build) {
  const app = mkdtempSync(join(home, 'app-'))
  const [first, ...later] = installReleases(app, build)
  const waits = []
  try {
    await Promise.all([1, 2, 3].map(() => startWorker(app, first)))
    const traffic = new Traffic(Number(readFileSync(join(app, 'port'), 'utf8')))
    await sleep(3_000)
    for (const release of later) waits.push(await upgrade(app, release, traffic))
    await traffic.stop()
    if (traffic.problems.length === 0) await until(async () => (await traffic.losses()).length === 0)
    const problems = [...traffic.problems, ...(await traffic.losses())]
    console.log(
      `${first.version}: longest waits ${waits.join(', ')} ms; ${traffic.requests} requests, ${problems.length} problems`,
    )
    for (const problem of problems.slice(0, 10)) console.log(`    ${problem}`)
    if (problems.length > 0 && build === root) process.exitCode = 1
    return waits
  } finally {
    await Promise.all(Object.values(cluster.workers).map(stopWorker))
    await stopHolder(join(app, 'data'))
  }
}

function median(values) {
  const sorted = values.toSorted((a, b) => a - b)
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2
}

try {
  const [own, other] = [[], []]
  for (let round = 0; round < Number(given.rounds); round++) {
    if (given.against !== undefined) other.push(...(await measure(given.against)))
    own.push(...(await measure(root)))
  }
  if (other.length > 0)
    console.log(
      `median ${median(own)} ms against ${median(other)} ms: ratio ${(median(own) / median(other)).toFixed(2)}`,
    )
} finally {
  rmSync(home, { recursive: true, force: true, maxRetries: 10 })
}
