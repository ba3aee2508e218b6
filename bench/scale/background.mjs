// Do requests come first while the cluster works on itself? Requests arrive at a fixed rate during each
// background task (Dynamo 6.5). They are in equal parts durable puts and gets in a last-write-wins bucket,
// the same in a bucket with siblings, and cache hits. A latency counts from the request's planned
// arrival. The table shows the percentiles of all requests, the slowest of each kind, and under "blocked" the
// longest pause of the application's thread. These are medians of the rounds, in milliseconds, whereas the
// failed requests are summed. It exits with 1 if a request of this build fails.
//
//     --only REGEXP     the events to run, default all; `cleanup` and `leave` need `join`
//     --keys N          default 100000, and a quarter as many in a bucket with n = 1
//     --rate N          requests per second, default 500; 0 measures the tasks without traffic
//     --rounds N        default 3
//     --earlier COMMIT  alternates with that commit or built checkout

import { checkOptions, selectNames, UsageError, wholeNumber } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'
import { diskDirectory, median, table, temporaryDirectory } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'
import { events } from './background-workloads.mjs'

export async function run({ options }) {
  checkOptions(options, ['only', 'keys', 'rate', 'rounds', 'earlier', 'dir'])
  const names = selectNames(Object.keys(events), options.only)
  if (!names.includes('join') && (names.includes('cleanup') || names.includes('leave')))
    throw new UsageError('--only must select join together with cleanup or leave')
  const keys = wholeNumber('keys', options.keys ?? 100_000, 4)
  const rate = wholeNumber('rate', options.rate ?? 500, 0)
  const rounds = wholeNumber('rounds', options.rounds ?? 3, 1)
  const { dir, remove } = diskDirectory(options.dir)
  const builds = [{ name: 'this', folder: findBuild(), rounds: [] }]
  try {
    const { earlier } = options
    if (earlier !== undefined) builds.push({ name: earlier, folder: findBuild(earlier, dir), rounds: [] })
    for (let round = 0; round < rounds; round++)
      for (const build of round % 2 === 0 ? builds : builds.toReversed())
        build.rounds.push(await runRound(dir, names, { build: build.folder, keys, rate }))
  } finally {
    remove()
  }
  const rows = names.flatMap((event) => builds.map((build) => summarize(event, build)))
  table(rows.map((row) => ({ ...row, failed: String(row.failed) })))
  if (rows.some(({ build, failed }) => build === 'this' && failed > 0)) process.exitCode = 1
  return rows
}

/** Runs the events one after another on a new cluster, in a new process. */
async function runRound(parent, names, settings) {
  const { dir, remove } = temporaryDirectory(parent)
  const worker = startWorker(new URL('background-worker.mjs', import.meta.url))
  const results = {}
  try {
    await worker.call('open', { ...settings, dir })
    for (const name of names) {
      results[name] = await worker.call('measure', name)
      console.error(`${name} took ${results[name].seconds.toFixed(1)} s`)
    }
  } finally {
    await worker.stop()
    remove()
  }
  return results
}

function summarize(event, { name, rounds }) {
  const all = (column) => rounds.map((round) => round[event][column])
  const medians = Object.keys(rounds[0][event]).map((column) => [column, median(all(column))])
  const failed = all('failed').reduce((sum, count) => sum + count, 0)
  return { event, build: name, ...Object.fromEntries(medians), failed }
}
