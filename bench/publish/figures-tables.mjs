// Renders the results of the benchmarks as the Markdown tables of the performance page (figures.mjs).

import { ratio, ratioText } from '../tools.mjs'

/** The names that readers see. A contestant without one is left out. */
const labels = {
  'ringspun r=2': 'ringspun, r = 2',
  'ringspun r=1': 'ringspun, r = 1',
  redis: 'Redis',
  lmdb: 'lmdb',
  sqlite: 'SQLite',
  'nats kv, 3 replicas': 'NATS KV, 3 replicas',
  'etcd, 3 members': 'etcd, 3 members',
}

/** Three significant digits. */
const number = (value) => (value === undefined ? '' : Number(value.toPrecision(3)).toLocaleString('en'))
const versus = (own, other, key) => (own === other ? '' : ratioText(ratio(own, other, key)))

/** This ratio need not be the quotient of the medians beside it, so its title says what it is. */
const roundsRatio = 'Median ratio of the rounds'

function markdown(titles, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`
  return [line(titles), `|${'---|'.repeat(titles.length)}`, ...rows.map(line)].join('\n')
}

/** For each benchmark, a function that turns its results into sections of the page. */
export const renderers = {
  peers: (results) => ({ reads: readsTable(results) }),
  documents: (results) => ({ documents: documentsTable(results) }),
  prefix: (results) => ({ prefix: prefixTable(results) }),
  'cache-aside': (results) => ({ 'cache-aside': cacheAsideTable(results) }),
  keyv: (results) => ({ keyv: keyvTable(results) }),
  socket: (results) => ({ socket: socketTable(results) }),
  sustained: (results) =>
    Object.fromEntries(results.rows.map(({ table }) => [table, sustainedTable(results, table)])),
  serial: (results) => ({ serial: serialTable(results) }),
  exact: (results) => ({ exact: exactTable(results) }),
  jobs: (results) => ({ jobs: jobsTable(results) }),
  server: (results) => ({ server: serverTable(results) }),
  cache: ({ single, results }) => ({
    hits: hitsTable(single),
    ...(results.length > 0 && { loads: loadsTable(results) }),
  }),
}

function prefixTable(results) {
  const columns = Object.values(results)
  return markdown(
    ['Call', ...Object.keys(results).map((size) => `${number(Number(size))} keys`)],
    columns[0].map(({ call }, at) => [call, ...columns.map((column) => number(column[at].ms))]),
  )
}

/** ringspun runs again beside NATS and etcd. That pass is the baseline of their ratios, so it has a row. */
function readsTable(results) {
  const all = results.filter((one) => one.what === 'get' && one.inFlight === 64 && one.peer in labels)
  const baselineOf = ({ pass }) => all.find((one) => one.pass === pass && one.peer === 'ringspun r=2')
  const isRepeated = (one) => one !== all.find(({ peer }) => peer === one.peer)
  return markdown(
    ['Store', 'Replicas', 'Gets/s', 'CPU', roundsRatio],
    all
      .filter((one) => !isRepeated(one) || one === baselineOf(one))
      .map((one) => [
        `${labels[one.peer]}${isRepeated(one) ? ', beside the servers below' : ''}`,
        one.copies,
        number(one.perSecond),
        number(one.cpu),
        versus(baselineOf(one), one),
      ]),
  )
}

function documentsTable(results) {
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
    [
      'Value',
      'Calls',
      'ringspun, CPU',
      'Redis, CPU',
      'ringspun, median µs',
      'Redis, median µs',
      'Ratio of medians',
    ],
    rowsOf('memory').map((own, at) => [
      own.value,
      own.call === 'set' ? '`set`' : `${Math.round(own['hits %'])}% hits`,
      ...['CPU µs', 'median µs'].flatMap((key) => [own[key], redis[at][key]]).map(number),
      (redis[at]['median µs'] / own['median µs']).toFixed(1),
    ]),
  )
  if (breakEven.every((one) => one['break-even'] === '0%')) return table
  const ratios = breakEven.map((one) => `${one['break-even']} for a ${one.value}`).join(', and ')
  return `${table}\n\nBy interpolation, the CPU times are equal at a hit ratio of ${ratios}.`
}

function keyvTable({ rows }) {
  const stores = {
    cache: 'Cache',
    socket: 'Cache, through the socket',
    bucket: 'Memory-only bucket, n = 1',
    redis: 'Redis',
  }
  return markdown(
    ['Behind Keyv', 'Callers', 'Hit', 'Miss', 'Set', 'Delete'],
    rows.map((row) => [
      stores[row.store],
      row.callers,
      ...[row.hit, row.miss, row.set, row.delete].map(number),
    ]),
  )
}

function socketTable(rows) {
  const calls = ['hit', 'get', 'Redis GET', 'cache set', 'Redis SET']
  return markdown(
    ['Value', 'Callers', 'Cache hit', 'Bucket get', 'Redis `GET`', 'Cache `set`', 'Redis `SET`'],
    rows.map((row) => [row.value, row.callers, ...calls.map((call) => number(row[call]))]),
  )
}

function sustainedTable({ seconds, rows }, name) {
  const all = rows.filter(({ table }) => table === name)
  const table = markdown(
    ['Store', 'Value', 'Keys', 'Puts/s', 'p50, µs', 'p99, µs', 'CPU', 'Ratio'],
    all.map((one) => {
      const own = all.find(({ value, store }) => value === one.value && store === one.baseline)
      const figures = [one.keys, one.perSecond, one.p50, one.p99, one.cpu].map(number)
      return [one.store, one.value, ...figures, own === one ? '' : (own.perSecond / one.perSecond).toFixed(2)]
    }),
  )
  return `Each row is one round of ${seconds} seconds with random keys, after a warm-up. The time includes ringspun's final flush.\n\n${table}`
}

/** Omits the cache rows, whose rounds end before the nodes have spent all their CPU time on them. */
function serialTable(results) {
  return markdown(
    ['Store', 'New, median µs', 'New, CPU', 'Warm, median µs', 'Warm, CPU'],
    results
      .filter(({ write }) => write === 'durable put')
      .map(({ write: _write, store, ...costs }) => [store, ...Object.values(costs).map(number)]),
  )
}

const againstRedis = ['Operation', 'ringspun/s', 'CPU', 'Redis/s', 'CPU', roundsRatio]

function exactTable(results) {
  return markdown(
    againstRedis,
    Object.entries(results).map(([what, [own, redis]]) => [
      what,
      ...[own.perSecond, own.cpu, redis.perSecond, redis.cpu].map(number),
      versus(own, redis),
    ]),
  )
}

function jobsTable([own, redis]) {
  return markdown(
    againstRedis,
    Object.keys(own)
      .filter((what) => `${what}, CPU` in own)
      .map((what) => [
        what,
        ...[own, redis].flatMap((one) => [one[what], one[`${what}, CPU`]]).map(number),
        versus(own, redis, what),
      ]),
  )
}

function serverTable(results) {
  return markdown(
    againstRedis,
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
          versus(own, redis),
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
    cacheable: 'cacheable `getOrSet`',
    BentoCache: 'BentoCache `getOrSet`',
    "peek, 'shared', each key once": "`peek`, `values: 'shared'`, no key read twice",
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

function loadsTable(results) {
  const find = ({ source, threads }, name) =>
    results.find((one) => one.source === source && one.threads === threads && one.name === name)
  return markdown(
    ['Workload', 'Threads', 'ringspun, one shared cache', 'Redis', 'Redis with client-side caching'],
    results
      .filter(({ name }) => name === 'lru-cache')
      .map((lru) => [
        lru.source,
        lru.threads,
        ...['ringspun, shared', 'redis', 'redis, client-side caching'].map((name) =>
          (find(lru, name).loads / lru.loads).toFixed(2),
        ),
      ]),
  )
}
