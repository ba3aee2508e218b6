// What costs more in this build than in an earlier commit? Run it as `against COMMIT`, or name a checkout
// that is already built. It exits with 1 if a cost has grown by more than the noise.
//
// Each round starts a new process for each build, and the two take turns in short slices of each workload.
// A workload that looks worse gets up to three times as many rounds, as time allows.
//
//     --only REGEXP    selects among all workloads; `--only .` runs every one
//     --rounds N       default 4; more rounds detect smaller differences
//     --seconds S      no extra round starts after this time, default 300
//     --slices N       slices per round, default 4, after a warm-up that lasts until the costs stop falling
//     --build COMMIT   measures that commit or checkout in place of this build
//     --dir DIR        the parent of the data directories

import { join } from 'node:path'
import { checkOptions, selectNames, UsageError, wholeNumber } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'
import { compare, isSuspect, isWarm } from '../statistics.mjs'
import { diskDirectory, table } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'
import { defaultWorkloads, suites } from './against-workloads.mjs'

const warmUpMsMax = 6_000
const script = new URL('against-worker.mjs', import.meta.url)
const workloads = Object.assign({}, ...Object.values(suites).map((suite) => suite.workloads))

export async function run({ options, operands }) {
  checkOptions(options, ['only', 'rounds', 'seconds', 'slices', 'build', 'dir'])
  if (operands.length !== 1) throw new UsageError('name one commit: npm run bench -- against COMMIT')
  const rounds = wholeNumber('rounds', options.rounds ?? 4, 2)
  const slices = wholeNumber('slices', options.slices ?? 4, 1)
  const deadline = performance.now() + 1000 * Number(options.seconds ?? 300)
  const selected =
    options.only === undefined ? defaultWorkloads : selectNames(Object.keys(workloads), options.only)
  const { dir, remove } = diskDirectory(options.dir)
  process.once('exit', remove)
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))
  const builds = [options.build, operands[0]].map((name) => findBuild(name, dir))
  const rows = new Map()
  let results = []
  for (let round = 0; round < 3 * rounds; round++) {
    const isExtra = round >= rounds
    const due = isExtra ? results.filter(isSuspect).map(({ workload }) => workload) : selected
    for (const [suite, { workloads: own, prepare }] of Object.entries(suites)) {
      const names = Object.keys(own).filter((name) => due.includes(name))
      if (names.length === 0 || (isExtra && performance.now() > deadline)) continue
      console.log(isExtra ? `extra round: ${names.join('; ')}` : `round ${round + 1} of ${rounds}: ${suite}`)
      const sides = builds.map((build, side) => ({ suite, build, dir: join(dir, `${suite}-${side}`) }))
      if (round === 0 && prepare !== undefined) await withWorkers(sides, 'prepare', () => {})
      await withWorkers(sides, 'open', async (workers) => {
        for (const name of names) record(rows, name, await measurePairs(workers, name, round, slices))
      })
    }
    if (round > 0) results = [...rows.values()].map((row) => ({ ...row, ...compare(row.pairs) }))
  }
  report(results, options.build ?? 'this build', operands[0])
  if (results.some(({ verdict }) => verdict === 'worse')) process.exitCode = 1
  return results
}

function record(rows, workload, pairsByMetric) {
  for (const [metric, pair] of pairsByMetric) {
    const key = `${workload}: ${metric}`
    if (!rows.has(key)) rows.set(key, { workload, metric, pairs: [] })
    rows.get(key).pairs.push(pair)
  }
}

async function withWorkers(sides, firstCall, work) {
  const workers = sides.map(() => startWorker(script))
  try {
    await Promise.all(workers.map((worker, side) => worker.call(firstCall, sides[side])))
    await work(workers)
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()))
  }
}

/** V8's compiler threads count toward the CPU time, so a build that compiles later would look worse. */
async function warmUp(workers, workload) {
  const costs = workers.map(() => [])
  for (const until = performance.now() + warmUpMsMax; !costs.every(isWarm) && performance.now() < until;) {
    const slices = await Promise.all(workers.map((worker) => worker.call('measure', workload)))
    for (const [side, slice] of slices.entries()) costs[side].push(Object.values(slice)[0])
  }
}

/** Returns the mean cost of a slice in each build, by metric. The order A B B A cancels a steady drift. */
async function measurePairs(workers, workload, round, slices) {
  const { runsOnce } = workloads[workload]
  const count = runsOnce ? 1 : slices
  if (!runsOnce) await warmUp(workers, workload)
  const pairs = new Map()
  for (let slice = 0; slice < count; slice++) {
    for (const side of (round + slice) % 2 === 0 ? [0, 1] : [1, 0]) {
      for (const [metric, cost] of Object.entries(await workers[side].call('measure', workload))) {
        if (!pairs.has(metric)) pairs.set(metric, [0, 0])
        pairs.get(metric)[side] += cost / count
      }
    }
  }
  return pairs
}

function report(results, candidateName, baselineName) {
  console.log(`\nnew: ${candidateName}; old: ${baselineName}\n`)
  table(
    results.map(({ workload, metric, candidate, baseline, ratio, low, high, pairs, verdict }) => ({
      workload,
      metric,
      new: candidate,
      old: baseline,
      'new / old': ratio,
      '99% interval': `${low.toFixed(2)}-${high.toFixed(2)}`,
      rounds: String(pairs.length),
      verdict,
    })),
  )
  const list = (verdict) =>
    results
      .filter((row) => row.verdict === verdict)
      .map(({ workload, metric, ratio }) => `\n  ${workload} (${metric}): ${ratio.toFixed(2)} times`)
      .join('')
  console.log(`\nWorse by more than the noise:${list('worse') || ' nothing'}`)
  const inconclusive = list('inconclusive')
  if (inconclusive !== '') console.log(`Too noisy to judge; repeat with --only and --rounds:${inconclusive}`)
}
