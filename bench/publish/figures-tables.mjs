// Renders the results of the benchmarks as the Markdown tables of the performance page (figures.mjs).

import { ratio, ratioText } from '../tools.mjs'

/** The names that readers see. A contestant without one is left out. */
const labels = {
  'ringspun r=2': 'ringspun, r = 2',
  'ringspun r=1': 'ringspun, r = 1',
  'ringspun memory': "ringspun, `'memory'`",
  'ringspun dw=0': 'ringspun, `dw: 0`',
  'ringspun dw=1': 'ringspun, `dw: 1`',
  'ringspun dw=2': 'ringspun, `dw: 2`',
  'one node alone, n=1 dw=1': 'ringspun, one node, n = 1',
  redis: 'Redis',
  'redis WAIT 1, grouped': 'Redis, `WAIT 1` per pipeline',
  'redis appendfsync always': 'Redis, `appendfsync always`',
  lmdb: 'lmdb',
  'lmdb, fsynced': 'lmdb',
  sqlite: 'SQLite, `synchronous = NORMAL`',
  'sqlite, fsynced': 'SQLite, `synchronous = FULL`',
  'rocksdb binding, sync batches': 'RocksDB alone, batched',
  'nats kv, 3 replicas': 'NATS KV, 3 replicas',
  'etcd, 3 members': 'etcd, 3 members',
}

/** Three significant digits. */
const number = (value) => (value === undefined ? '' : Number(value.toPrecision(3)).toLocaleString('en'))
const versus = (own, other, key) => (own === other ? '' : ratioText(ratio(own, other, key)))

function markdown(titles, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`
  return [line(titles), `|${'---|'.repeat(titles.length)}`, ...rows.map(line)].join('\n')
}

export function tablesOf({ peers, durable, server, cache, copies, exact, jobs }) {
  return {
    reads: peersTable(peers.results, 'get', 'ringspun r=2'),
    writes: peersTable(peers.results, 'put', 'ringspun dw=0'),
    durable: durableTable(durable.results),
    exact: exactTable(exact.results),
    jobs: jobsTable(jobs.results),
    server: serverTable(server.results),
    hits: hitsTable(cache.results.single),
    loads: loadsTable(cache.results.results),
    replicas: markdown(
      ['Replicas', 'Entries that fit', 'Hit rate'],
      copies.results.ratios
        .slice(0, 2)
        .map((one, at) => [at + 1, number(one['entries held']), `${one['hits %'].toFixed(1)}%`]),
    ),
  }
}

/** ringspun runs again beside NATS and etcd, so each ratio uses the ringspun rounds of the same pass. */
function peersTable(results, what, base) {
  const all = results.filter((one) => one.what === what && one.inFlight === 64 && one.peer in labels)
  const find = ({ pass }, peer, bytes) =>
    all.find((one) => one.pass === pass && one.peer === peer && one.bytes === bytes)
  const ratioAt = (one, bytes) => versus(find(one, base, bytes), find(one, one.peer, bytes))
  return markdown(
    ['Store', 'Replicas', what === 'get' ? 'Gets/s' : 'Puts/s', 'CPU', 'Ratio', 'Ratio at 1 KiB'],
    all
      .filter((one) => one === all.find(({ peer }) => peer === one.peer))
      .map((one) => [
        labels[one.peer],
        one.copies,
        number(one.perSecond),
        number(one.cpu),
        ratioAt(one, 100),
        ratioAt(one, 1_024),
      ]),
  )
}

function durableTable(results) {
  const find = (peer, inFlight) => results.find((one) => one.peer === peer && one.inFlight === inFlight)
  const ratioAt = (peer, inFlight) => versus(find('ringspun dw=1', inFlight), find(peer, inFlight))
  return markdown(
    ['Store', 'Replicas', 'Puts/s', 'p50, µs', 'p99, µs', 'CPU', 'Ratio', 'Ratio, one at a time'],
    results
      .filter(({ peer, inFlight }) => inFlight === 64 && peer in labels)
      .map(({ peer, copies, perSecond, p50, p99, cpu }) => [
        labels[peer],
        copies,
        ...[perSecond, p50, p99, cpu].map(number),
        ratioAt(peer, 64),
        ratioAt(peer, 1),
      ]),
  )
}

const againstRedis = ['Operation', 'ringspun/s', 'CPU', 'Redis/s', 'CPU', 'Ratio']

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
