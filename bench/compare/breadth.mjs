// What does each feature of a bucket cost, beside lmdb-js, Redis and another build? Each group of rows starts
// a new process for each store, and the stores take turns row by row. A run takes about five minutes, and
// needs Linux. A row's name ends with its bucket's mode: exact, lww or siblings.
//
//     --only REGEXP       selects rows by name, as in 'range|count' or 'exact$'
//     --against COMMIT    adds that commit or built checkout, and the ratio of the CPU times
//     --without NAMES     leaves out lmdb, redis, or lmdb,redis
//     --rounds N          reports medians (default 1); with --against, also 99% confidence intervals
//     --seconds S         the CPU time for which a row is measured, default 0.7
//     --warm-up S         the CPU time of its warm-up, default 1.5; 5 is closer to a long-running process
//     --scale PERCENT     the size of the large data sets, default 100
//     --threads N         the threads of the three nodes, default 3
//     --format markdown   prints the table of the manual
//     --dir DIR           the parent of the data directories

import { checkOptions, positiveNumber, selectNames, UsageError, wholeNumber } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'
import { bucketsTable } from '../publish/figures-tables.mjs'
import { compare } from '../statistics.mjs'
import { diskDirectory, median, table, temporaryDirectory } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'
import { groupsAt } from './breadth-workloads.mjs'

const script = new URL('breadth-worker.mjs', import.meta.url)
const peers = ['lmdb', 'redis']
const known = 'only against without rounds seconds warm-up scale threads format dir'.split(' ')

export async function run({ options }) {
  const { rounds, without, ...settings } = settingsOf(options)
  const all = groupsAt(settings.scale).flatMap(({ mode, rows }, group) =>
    Object.entries(rows).map(([id, row]) => ({ name: `${id}-${mode}`, id, mode, group, row })),
  )
  const names = selectNames(
    all.map(({ name }) => name),
    options.only,
  )
  const selected = all.filter(({ name }) => names.includes(name))
  const { dir, remove } = diskDirectory(options.dir)
  process.once('exit', remove)
  const builds = { ringspun: undefined, ...(options.against !== undefined && { other: options.against }) }
  const stores = [
    ...Object.entries(builds).map(([name, commit]) => ({
      name,
      kind: 'ringspun',
      build: findBuild(commit, dir),
    })),
    ...peers.filter((name) => !without.includes(name)).map((name) => ({ name, kind: name })),
  ]
  const samples = []
  for (let round = 0; round < rounds; round++) {
    samples.push(new Map())
    for (const group of new Set(selected.map((each) => each.group))) {
      const rows = selected.filter((each) => each.group === group)
      console.log(`round ${round + 1} of ${rounds}: ${rows.map(({ name }) => name).join(', ')}`)
      const inTurn = round % 2 === 0 ? stores : stores.toReversed()
      await measureGroup(rows, inTurn, { ...settings, group }, dir, samples[round])
    }
  }
  const results = selected.map((each) => resultOf(each, stores, samples))
  console.log('\nMicroseconds per call, or per row of a call that handles many\n')
  if (options.format === 'markdown') console.log(bucketsTable(results))
  else table(results.map((result) => lineOf(result, stores)))
  return results
}

function settingsOf(options) {
  checkOptions(options, known)
  if (process.platform !== 'linux') throw new UsageError('this benchmark needs Linux')
  const without = options.without?.split(',') ?? []
  if (without.some((name) => !peers.includes(name)))
    throw new UsageError(`--without takes ${peers.join(', ')} or both, got "${options.without}"`)
  if (options.format !== undefined && options.format !== 'markdown')
    throw new UsageError(`--format takes only markdown, got "${options.format}"`)
  if (options.format !== undefined && options.against !== undefined)
    throw new UsageError('the table of the manual has one build: leave out --format or --against')
  return {
    without,
    rounds: wholeNumber('rounds', options.rounds ?? 1, 1),
    seconds: positiveNumber('seconds', options.seconds ?? 0.7),
    warmUp: positiveNumber('warm-up', options['warm-up'] ?? 1.5),
    scale: wholeNumber('scale', options.scale ?? 100, 1),
    threads: wholeNumber('threads', options.threads ?? 3, 0),
  }
}

/** A peer has no modes, so one sample serves the rows of all three. */
const sampleKey = (store, { name, id }) => `${store.name} ${store.kind === 'ringspun' ? name : id}`

/** Adds the costs of one group's rows to `samples`. */
async function measureGroup(rows, stores, settings, parent, samples) {
  const isDue = (store, each) => store.kind in each.row && !samples.has(sampleKey(store, each))
  const running = stores
    .filter((store) => rows.some((each) => isDue(store, each)))
    .map((store) => ({ ...store, ...startWorker(script), ...temporaryDirectory(parent) }))
  try {
    const areInstalled = await Promise.all(
      running.map(({ call, kind, build, dir }) => call('prepare', { ...settings, kind, build, dir })),
    )
    for (const each of rows)
      for (const [at, store] of running.entries())
        if (areInstalled[at] && isDue(store, each))
          samples.set(sampleKey(store, each), await store.call('measure', each.id))
  } finally {
    await Promise.all(running.map(({ stop, remove }) => stop().then(remove)))
  }
}

function resultOf(each, stores, samples) {
  const { name, id, mode, row } = each
  const result = { name, id, mode, work: row.work, items: row.items ?? 1 }
  for (const store of stores) {
    const rounds = samples.map((round) => round.get(sampleKey(store, each)))
    if (rounds[0] === undefined) continue
    const [cpu, elapsed] = ['cpu', 'elapsed'].map((key) => median(rounds.map((round) => round[key])))
    result[store.name] = { cpu, elapsed, rounds }
  }
  return result
}

function lineOf(result, stores) {
  const line = { row: result.name, ' ': '' }
  for (const { name } of stores) {
    line[`${name} CPU`] = result[name]?.cpu ?? ''
    line[`${name} elapsed`] = result[name]?.elapsed ?? ''
  }
  const { ringspun, other } = result
  if (other === undefined) return line
  if (other.rounds.length === 1) return { ...line, 'this / other': ringspun.cpu / other.cpu }
  const { ratio, low, high, verdict } = compare(
    ringspun.rounds.map(({ cpu }, at) => [cpu, other.rounds[at].cpu]),
  )
  return { ...line, 'this / other': ratio, '99% interval': `${low.toFixed(2)}-${high.toFixed(2)}`, verdict }
}
