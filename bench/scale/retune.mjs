// How long does a change of n take under traffic, and is every result right meanwhile? A client process
// checks gets, puts, deletes and conditional puts, and the holder process is killed halfway through the copy.
// It exits with 1 after a wrong result.
//
//     --keys N          default 200000
//     --from N, --to N  the old and the new n, default 1 and 3
//     --rate N          requests per second, default 1000
//     --earlier COMMIT  runs the client from that commit or checkout, which also reopens the directory
//     --kills N         default 1; with --earlier 0, because that build could start the next holder

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../dist/index.js'
import { checkOptions, wholeNumber } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'
import { diskDirectory, table } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'

const quorumsOf = (n) => ({ n, r: Math.ceil(n / 2), w: Math.floor(n / 2) + 1 })

export async function run({ seconds, options }) {
  checkOptions(options, ['keys', 'from', 'to', 'rate', 'earlier', 'kills', 'dir', 'seconds'])
  const number = (name, usual, least = 1) => wholeNumber(name, options[name] ?? usual, least)
  const [keys, from, to, rate] = [
    number('keys', 200_000),
    number('from', 1),
    number('to', 3),
    number('rate', 1_000),
  ]
  let kills = number('kills', options.earlier ? 0 : 1, 0)
  const { dir, remove } = diskDirectory(options.dir)
  const build = findBuild(options.earlier, dir)
  const settings = { dir: `${dir}/data`, nodes: Math.max(3, from, to), timeout: 60_000 }
  const shared = { ...settings, shared: { lingerMs: 0 } }
  const pidFile = `${settings.dir}/processes/pid`
  const cluster = await Cluster.open({ conflicts: 'siblings', ...shared, log: () => {} })
  const client = startWorker(new URL('retune-worker.mjs', import.meta.url))
  const results = []
  const measure = async (phase, work) => {
    await client.call('start', rate)
    await work()
    results.push({ phase, ...(await client.call('stop')) })
  }
  const change = async () => {
    await cluster.setBucket('users', quorumsOf(to))
    for (; kills > 0; kills--) {
      while (cluster.status().partitionsToCopy > cluster.options.partitions / 2) await sleep(10)
      process.kill(Number(readFileSync(pidFile, 'latin1')), 'SIGKILL')
      // The next holder responds.
      await cluster.admin.hints()
    }
    while (cluster.status().partitionsToCopy > 0) await sleep(10)
  }
  try {
    await cluster.setBucket('users', { conflicts: 'last-write-wins', ...quorumsOf(from) })
    await client.call('open', build, shared)
    await client.call('fill', keys)
    await measure('before', () => sleep(seconds * 1000))
    await measure(`n = ${from} to ${to}`, change)
    await measure('after', () => sleep(seconds * 1000))
    await client.call('close')
    await cluster.close()
    while (!(await client.call('open', build, settings))) await sleep(200)
    results.push({ phase: 'all keys, reopened', ...(await client.call('readAll')) })
  } finally {
    await client.stop()
    await cluster.close()
    remove()
  }
  table(results.slice(0, -1))
  console.log(`wrong results of all keys after reopening: ${results.at(-1).wrong}`)
  if (results.some(({ wrong }) => wrong > 0)) process.exitCode = 1
  return results
}
