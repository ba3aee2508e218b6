// Renders the results of the benchmarks as the Markdown of the manual and the README (figures.mjs).

import { ratio, ratioText } from '../tools.mjs'

/** Three significant digits. */
const number = (value) => (value === undefined ? '' : Number(value.toPrecision(3)).toLocaleString('en'))

/** This ratio need not be the quotient of the medians beside it, so its title says what it is. */
const roundsRatio = 'Median ratio of the rounds'

function markdown(titles, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`
  return [line(titles), `|${'---|'.repeat(titles.length)}`, ...rows.map(line)].join('\n')
}

/** For each benchmark, a function that turns its results into blocks of the page. */
export const renderers = {
  breadth: (results) => ({ buckets: bucketsTable(results), ...largeCosts(results) }),
  'cache-aside': (results) => ({ 'cache-aside': cacheAsideTable(results) }),
  cache: ({ single }) => ({ hits: hitsTable(single) }),
  socket: (results) => ({ socket: socketTable(results) }),
  server: (results) => ({ server: serverTable(results) }),
}

/** Likewise for the ratios in the README. */
export const headlines = {
  breadth: (results) => ({ 'bucket-ratios': bucketRatios(results) }),
  'cache-aside': (results) => ({ 'cache-ratios': cacheRatios(results) }),
}

const modeTitles = { exact: 'Exact (default)', lww: 'Last-write-wins', siblings: 'Siblings' }
const times = (value) => `${Number(value.toPrecision(2)).toLocaleString('en')}×`
const rowNamed = (results, name) => results.find((result) => result.name === name)

/** One line for each kind of work, with a column for each mode and each peer. */
export function bucketsTable(results) {
  const cell = (cost) =>
    `${number(cost?.cpu)}${cost?.elapsed === undefined ? '' : ` (${number(cost.elapsed)})`}`
  const firsts = results.filter((result) => result === results.find(({ id }) => id === result.id))
  return markdown(
    ['Work', ...Object.values(modeTitles), 'lmdb-js', 'Redis'],
    firsts.map(({ id, work, lmdb, redis }) => {
      const own = Object.keys(modeTitles).map((mode) => rowNamed(results, `${id}-${mode}`)?.ringspun)
      return [work, ...[...own, lmdb, redis].map(cell)]
    }),
  )
}

/** Restates the costs per row as the totals that a user waits for, and a large set's cost as a multiple. */
function largeCosts(results) {
  const total = (name) => {
    const { items, ringspun } = rowNamed(results, name)
    const seconds = (micros) => Number(((micros * items) / 1e6).toPrecision(2))
    return `${number(items)} rows in ${seconds(ringspun.elapsed)} s, with ${seconds(ringspun.cpu)} s of CPU time`
  }
  const growth = (call) => {
    const [large, small] = [10_000, 10].map(
      (size) => rowNamed(results, `set${size}-${call}-lww`).ringspun.cpu,
    )
    return times(large / small)
  }
  return {
    'bulk-load': [
      `- An exact bucket loads ${total('putMany20k-exact')}.`,
      `- A last-write-wins bucket loads ${total('putMany100k-lww')}.`,
      `- A bucket with siblings loads ${total('putMany100k-siblings')}.`,
    ].join('\n'),
    restore: `\`ringspun restore\` restores a last-write-wins bucket of ${total('restore30k-lww')}.`,
    'large-set':
      `In a last-write-wins bucket, changing a set of 10,000 members takes ${growth('add-delete')} the CPU time of changing a set of ten.\n` +
      `For \`has\` the factor is ${growth('has')}, and for \`size\` ${growth('size')}.`,
  }
}

function bucketRatios(results) {
  const names = ['get-exact', 'get-lww', 'range10-lww', 'put-x64-exact', 'put-exact', 'put-20-a-second-lww']
  return markdown(
    ['Call on a bucket', 'Mode', 'Redis', 'lmdb-js'],
    names
      .map((name) => rowNamed(results, name))
      .map(({ work, mode, ringspun, redis, lmdb }) => [
        work,
        modeTitles[mode],
        ...[redis, lmdb].map((peer) => (peer === undefined ? '' : times(peer.cpu / ringspun.cpu))),
      ]),
  )
}

function cacheRatios({ rows }) {
  const [own, redis] = ['memory', 'redis'].map((name) =>
    rows.filter(({ store, value }) => store === name && value === 'row'),
  )
  // The rows are in the order of the benchmark's workloads, of which the second mixes hits and misses.
  return markdown(
    ['Call on a cache, 400 bytes, one at a time', 'Redis'],
    Object.entries({ Hit: 0, Miss: 2, '`set`': 3 }).map(([call, at]) => [
      call,
      times(redis[at]['median µs'] / own[at]['median µs']),
    ]),
  )
}

export function documentsTable(results) {
  return markdown(
    ['Value', 'Keys', 'Cache hit', 'Bucket get', 'Redis', 'lmdb', 'BentoCache', 'Redis / hit', 'Redis / get'],
    results.map(({ value, keys, stores: { cache, bucket, redis, lmdb, bento } }) => [
      value,
      keys,
      ...[cache, bucket, redis, lmdb, bento].map((one) => number(one?.cpu)),
      ...[cache, bucket].map((own) => ratioText(redis && ratio(redis, own, 'cpu'))),
    ]),
  )
}

function cacheAsideTable({ rows, breakEven }) {
  const rowsOf = (name) => rows.filter(({ store }) => store === name)
  const redis = rowsOf('redis')
  const table = markdown(
    ['Value', 'Calls', 'ringspun, CPU', 'Redis, CPU', 'ringspun, median µs', 'Redis, median µs'],
    rowsOf('memory').map((own, at) => [
      own.value,
      own.call === 'set' ? '`set`' : `${Math.round(own['hits %'])}% hits`,
      ...['CPU µs', 'median µs'].flatMap((key) => [own[key], redis[at][key]]).map(number),
    ]),
  )
  // At 0%, ringspun takes less CPU time whatever the hit ratio.
  const crossing = breakEven.filter((one) => one['break-even'] !== '0%')
  if (crossing.length === 0) return table
  const ratios = crossing.map((one) => `${one['break-even']} for a ${one.value}`).join(', and ')
  return `${table}\n\nBy interpolation, the CPU times are equal at a hit ratio of ${ratios}.`
}

function socketTable(rows) {
  const calls = ['hit', 'get', 'Redis GET', 'cache set', 'Redis SET']
  return markdown(
    ['Value', 'Callers', 'Cache hit', 'Last-write-wins `get`', 'Redis `GET`', 'Cache `set`', 'Redis `SET`'],
    rows.map((row) => [row.value, row.callers, ...calls.map((call) => number(row[call]))]),
  )
}

export function sustainedTable(rows, name) {
  const all = rows.filter(({ table }) => table === name)
  return markdown(
    ['Store', 'Value', 'Keys', 'Puts/s', 'p50, µs', 'p99, µs', 'CPU', 'Ratio'],
    all.map((one) => {
      const own = all.find(({ value, store }) => value === one.value && store === one.baseline)
      const figures = [one.keys, one.perSecond, one.p50, one.p99, one.cpu].map(number)
      return [one.store, one.value, ...figures, own === one ? '' : (own.perSecond / one.perSecond).toFixed(2)]
    }),
  )
}

function serverTable(results) {
  return markdown(
    ['Operation', 'ringspun/s', 'CPU', 'Redis/s', 'CPU', roundsRatio],
    results
      .filter(({ server }) => server === 'ringspun')
      .map((own) => {
        const { command, depth } = own
        const redis = results.find(
          (one) => one.server === 'redis' && one.command === command && one.depth === depth,
        )
        return [
          `${command.toUpperCase()}${depth === 1 ? '' : `, ${depth} per pipeline`}`,
          ...[own.perSecond, own.cpu, redis.perSecond, redis.cpu].map(number),
          ratioText(ratio(own, redis)),
        ]
      }),
  )
}

function hitsTable(single) {
  const calls = {
    'lru-cache': 'lru-cache `get`',
    "peek, 'shared'": "`peek`, `values: 'shared'`",
    "getOrSet, 'shared'": "`getOrSet`, `values: 'shared'`",
    "peek, 'own'": '`peek`, default',
    "getOrSet, 'own'": '`getOrSet`, default',
    "peek, 'own', each key once": '`peek`, default, no key read twice',
  }
  const micros = (perSecond) => (perSecond === undefined ? '' : Number((1e6 / perSecond).toPrecision(2)))
  return markdown(
    ['Call', '100 bytes, µs', '6,000 bytes, µs'],
    Object.entries(calls).map(([call, label]) => [
      label,
      micros(single[100][call]),
      micros(single[6_000][call]),
    ]),
  )
}
