// Does throughput grow with the number of cores? Runs gets, cache hits, cache sets and durable puts from 1 to
// C client processes on 3 to C nodes, where C is the number of cores, and alternates with Redis if it is
// installed. It needs nothing that is specific to Linux, and draws bench/results/scaling.html.
//
//     --clients 1,4    the numbers of client processes; by default, powers of two and C
//     --nodes 3,8      the numbers of nodes, likewise
//     --only REGEXP    selects operations
//     --in-flight N    requests in flight in each process, default 64
//     --rounds N       default 3, of --seconds each
//     --warm-up S      seconds of writes for every three nodes, default 10; reads and Redis get a fifth
//     --other COMMIT   adds another commit, or a checkout that is already built
//     --dir DIR        the parent of the data directories

import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { escaped, htmlPage, picture } from '../../dist/monitor/charts/html.js'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { checkOptions, selectNames, wholeNumber } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'
import { openRedis, openRedisDurable } from '../stores/redis.mjs'
import { alternate, diskDirectory, ratio, ratioText, table } from '../tools.mjs'
import { startWorker } from '../worker-process.mjs'

const script = new URL('scaling-worker.mjs', import.meta.url)
const cores = availableParallelism()
/** The worker's method for each operation. A read also names the method that writes its keys. */
const operations = {
  get: { method: 'get', filledBy: 'put' },
  'cache hit': { method: 'hit', filledBy: 'set' },
  'cache set': { method: 'set' },
  'durable put': { method: 'put' },
}

export async function run({ seconds, options, machine }) {
  checkOptions(options, [
    'clients',
    'nodes',
    'only',
    'in-flight',
    'rounds',
    'seconds',
    'warm-up',
    'other',
    'dir',
  ])
  const results = await measureScaling({ seconds, options })
  table(
    results.map((row) => ({
      operation: row.operation,
      store: labelOf(row),
      processes: String(row.clients),
      'per second': row.perSecond,
      'client CPU µs': row.clientCpu,
      'vs fewest processes': ratioText(row.speedup),
      'vs Redis': ratioText(row.overRedis),
      'puts per fsync': row.putsPerFsync ?? '',
    })),
  )
  const note =
    `Clients and servers share ${cores} logical cores (${machine.cpu}, ${machine.platform}, Node.js ` +
    `${machine.node}). Every figure is measured, and says nothing about a machine with more cores.`
  writeFileSync(new URL('../results/scaling.html', import.meta.url), drawPage(results, note))
  console.log(`\n${note}\nThe plots are in bench/results/scaling.html.`)
  return results
}

/** Returns a row for each number of nodes, operation, number of clients and store. */
export async function measureScaling({ seconds, options }) {
  const settings = {
    seconds,
    names: selectNames(Object.keys(operations), options.only),
    clientCounts: countsOf('clients', options.clients, 1),
    inFlight: wholeNumber('in-flight', options['in-flight'] ?? 64, 1),
    rounds: wholeNumber('rounds', options.rounds ?? 3, 1),
    warmUp: wholeNumber('warm-up', options['warm-up'] ?? 10, 0),
  }
  const nodeCounts = countsOf('nodes', options.nodes, 3)
  const { dir, remove } = diskDirectory(options.dir)
  process.once('exit', remove)
  const builds = [{ store: 'ringspun', build: findBuild() }]
  if (options.other !== undefined) builds.push({ store: 'other', build: findBuild(options.other, dir) })
  const servers = [await openRedis(dir), await openRedisDurable(dir)].filter(Boolean)
  const addresses = servers.map(({ client }) => ({ host: client.options.host, port: client.options.port }))
  const results = []
  try {
    for (const nodes of nodeCounts) {
      const targets = builds.map((each) => ({ ...each, nodes, dir: join(dir, `${each.store}-${nodes}`) }))
      if (servers.length > 0) targets.push({ store: 'Redis', addresses })
      const rows = await measureTargets(targets, settings)
      // Redis runs beside every cluster to give fair ratios, but is listed only once.
      results.push(...rows.filter(({ store }) => store !== 'Redis' || nodes === nodeCounts[0]))
    }
  } finally {
    for (const server of servers) await server.close()
  }
  return settings.names.flatMap((name) => results.filter(({ operation }) => operation === name))
}

function countsOf(name, given, least) {
  const powers = Array.from({ length: Math.ceil(Math.log2(cores)) }, (_, exponent) => 2 ** exponent)
  const counts = given?.split(',').map((count) => wholeNumber(name, count, least)) ?? [
    least,
    ...powers,
    cores,
  ]
  return [...new Set(counts)].filter((count) => count >= least).sort((a, b) => a - b)
}

async function measureTargets(targets, settings) {
  const length = settings.clientCounts.at(-1)
  const groups = targets.map((target) => ({
    target,
    workers: Array.from({ length }, () => startWorker(script)),
  }))
  const rows = []
  try {
    for (const { target, workers } of groups)
      await Promise.all(workers.map((each) => each.call('open', target)))
    for (const operation of settings.names)
      rows.push(...(await measureOperation(groups, operation, settings)))
    return rows
  } finally {
    for (const { target, workers } of groups) {
      await Promise.all(workers.map((worker) => worker.stop()))
      if (target.dir !== undefined) await stopHolder(target.dir)
    }
  }
}

async function measureOperation(groups, operation, settings) {
  for (const group of groups) await prepare(group, operations[operation], settings)
  const contestants = settings.clientCounts.flatMap((clients) =>
    groups.map(({ target: { store, nodes }, workers }) => ({
      ...{ operation, store, nodes, clients },
      run: () => measureRound(workers.slice(0, clients), operations[operation], settings),
    })),
  )
  const rows = await alternate(contestants, settings.rounds)
  const over = (row, base) => (base === undefined || base === row ? undefined : ratio(row, base))
  return rows.map((row) => {
    const fewest = rows.find(({ store }) => store === row.store)
    const redis = rows.find(({ store, clients }) => store === 'Redis' && clients === row.clients)
    return { ...row, speedup: over(row, fewest), overRedis: over(row, redis) }
  })
}

/** Writes the keys and warms up. The processes start at different times, as real ones do. */
async function prepare({ target: { nodes }, workers }, { method, filledBy }, { warmUp, inFlight }) {
  if (filledBy !== undefined) await workers[0].call('fill', filledBy)
  const seconds = filledBy === undefined && nodes !== undefined ? (warmUp * nodes) / 3 : warmUp / 5
  await Promise.all(
    workers.map(async (worker, at) => {
      const delay = (seconds * at) / workers.length / 2
      await pause(delay * 1000)
      await worker.call('run', method, inFlight, seconds - delay)
    }),
  )
  await workers[0].call('flush')
}

async function measureRound(workers, { method }, { inFlight, seconds }) {
  const before = method === 'put' ? await workers[0].call('fsyncs') : undefined
  const results = await Promise.all(workers.map((worker) => worker.call('run', method, inFlight, seconds)))
  const total = (of) => results.reduce((sum, result) => sum + of(result), 0)
  const perSecond = total((result) => result.perSecond)
  const round = { perSecond, clientCpu: total((result) => result.cpu * result.perSecond) / perSecond }
  if (before === undefined) return round
  const fsyncs = (await workers[0].call('fsyncs')) - before
  await workers[0].call('flush')
  return { ...round, putsPerFsync: total(({ count }) => count) / fsyncs }
}

const labelOf = ({ store, nodes }) => (nodes === undefined ? store : `${store}, ${nodes} nodes`)

function drawPage(results, note) {
  const distinct = (of) => [...new Set(results.map(of))]
  const counts = distinct(({ clients }) => clients)
  const sections = distinct(({ operation }) => operation).map((operation) => {
    const series = distinct(labelOf).map((name) => ({
      name,
      as: 'line',
      isReference: name === 'Redis',
      points: results
        .filter((row) => row.operation === operation && labelOf(row) === name)
        .map(({ clients, perSecond }) => [counts.indexOf(clients), perSecond]),
    }))
    const title = `${operation}s per second`
    const x = { title: 'client processes', scale: 'names', names: counts.map(String) }
    return `<h2>${operation}</h2>${picture({ type: 'series', title, x, y: { title }, series })}`
  })
  return htmlPage('Throughput by processes and nodes', [`<p>${escaped(note)}</p>`, ...sections].join('\n'))
}
