// How long do calls wait while the holder process is replaced? One process makes each kind of call every
// 20 ms, on three nodes with 2,000 keys and loaders that take 5 ms. The table shows the slowest call of each
// kind in milliseconds, as the median of the rounds, and the number of calls that failed in all of them.
//
//     --rounds N        default 3
//     --earlier COMMIT  also runs that commit or built checkout

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { holderPid } from '../../dist/processes/holder-folder.js'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { checkOptions, wholeNumber } from '../arguments.mjs'
import { buildsToCompare } from '../builds.mjs'
import { diskDirectory, median, table, temporaryDirectory } from '../tools.mjs'

const everyMs = 20
const loaderMs = 5
const keys = 2_000
const outageMsMax = 60_000
const signals = { stop: 'SIGINT', crash: 'SIGKILL' }

export async function run({ options }) {
  checkOptions(options, ['rounds', 'earlier', 'dir'])
  const rounds = wholeNumber('rounds', options.rounds ?? 3, 1)
  const { dir, remove } = diskDirectory(options.dir)
  const rows = []
  try {
    const builds = buildsToCompare(options.earlier, dir)
    for (const [event, signal] of Object.entries(signals))
      for (const [build, folder] of builds)
        rows.push({ event, build, ...(await measure(folder, dir, signal, rounds)) })
  } finally {
    remove()
  }
  table(rows)
  return rows
}

async function measure(folder, parent, signal, rounds) {
  const { Cluster } = await import(pathToFileURL(`${folder}/dist/ringspun.js`))
  const { dir, remove } = temporaryDirectory(parent)
  const cluster = await Cluster.open({ dir, threads: 3, shared: { lingerMs: 0 }, log: () => {} })
  const bucket = cluster.bucket('things', { conflicts: 'last-write-wins' })
  const cache = cluster.cache('pages', { ttl: 3_600_000 })
  const load = () => sleep(loaderMs, 'page')
  let count = 0
  const calls = {
    hit: () => cache.getOrSet('hot', load),
    miss: () => cache.getOrSet(`new ${count++}`, load),
    get: () => bucket.get(`k${count++ % keys}`),
    put: () => bucket.put(`new ${count++}`, 1),
  }
  const samples = []
  try {
    await bucket.putMany(Array.from({ length: keys }, (_, at) => [`k${at}`, 'x'.repeat(100)]))
    for (let round = 0; round < rounds; round++) {
      // A holder saves its compiled code after 1.5 s, and a real one has done that long ago.
      await slowestDuring(calls, () => sleep(2_000))
      samples.push(await slowestDuring(calls, () => replaceHolder(dir, signal, bucket)))
    }
  } finally {
    await cluster.close()
    await stopHolder(dir)
    remove()
  }
  const medians = Object.keys(calls).map((kind) => [kind, median(samples.map((sample) => sample[kind]))])
  return {
    ...Object.fromEntries(medians),
    failed: String(samples.reduce((sum, { failed }) => sum + failed, 0)),
  }
}

async function replaceHolder(dir, signal, bucket) {
  const holder = () => holderPid(join(dir, 'processes'))
  const old = holder()
  if (!(old > 0)) throw new Error('the holder has not recorded its process ID')
  process.kill(old, signal)
  for (const until = Date.now() + outageMsMax; holder() === old; await sleep(everyMs))
    if (Date.now() > until) throw new Error('no other holder has started')
  await bucket.put('probe', 1, { timeout: outageMsMax })
  await sleep(500)
}

async function slowestDuring(calls, event) {
  const sample = { failed: 0 }
  const timed = async ([kind, call]) => {
    const calledAt = performance.now()
    await call().catch(() => sample.failed++)
    sample[kind] = Math.max(sample[kind] ?? 0, performance.now() - calledAt)
  }
  const pending = []
  const timer = setInterval(() => pending.push(...Object.entries(calls).map(timed)), everyMs)
  await event().finally(() => clearInterval(timer))
  await Promise.all(pending)
  return sample
}
