// What does a home cost? Compares puts into a bucket with a JetStream home with puts into a bucket without
// one. Also compares puts that wait for the home with puts into JetStream's own key-value store, with as many
// in flight. They take turns in one run. `--servers 1` runs the home on one server instead of three, `--keys
// 1000` sets the number of keys, and `--rate 500` sets the rate of the fixed-rate puts.
//
// Everything runs on one machine, so the replicator and the servers take CPU time from puts that do not wait.
// The rows with the servers stopped show the overhead of the put itself. The home catches up between rounds.

import { readFileSync } from 'node:fs'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { Cluster } from '../../dist/index.js'
import { startNats } from '../../scripts/servers/nats.mjs'
import { optional, until } from '../../scripts/servers/program.mjs'
import { openKv } from '../stores/nats.mjs'
import {
  alternate,
  diskDirectory,
  flushed,
  measure,
  offer,
  priced,
  ratio,
  ratioText,
  table,
} from '../tools.mjs'

/** There are many short rounds, to average out other load on the machine. */
const rounds = 9
const warmUps = 3
const inFlight = 256
/**
 * The replicator yields to requests, but only for a while. One round is therefore this many times as long.
 */
const longer = 18
const patient = { timeout: 60_000 }
const value = Buffer.alloc(100, 'x')

export async function run({ seconds, options }) {
  const { dir, remove } = diskDirectory(options.dir)
  const count = Number(options.servers ?? 3)
  const kv = await optional('@nats-io/kv')
  const nats = await startNats(dir, count, { noAsyncTraces: true, maxReconnectAttempts: -1 })
  if (kv === undefined || nats === undefined) return []
  const theirs = await openKv(kv, nats.jetstream.jetstream(nats.connection), count)
  const cluster = await open(dir, nats)
  const signal = (name) => {
    for (const pid of nats.pids) process.kill(pid, name)
  }
  try {
    const make = contestants(cluster, nats.pids, seconds, options)
    const results = [
      await alternate([make.plain(), make.homed()], rounds, warmUps),
      await alternate([make.plain(longer), make.homed(longer)], 1),
      await alternate([make.steadyPlain(), make.steadyHomed()], rounds),
      await alternate([make.theirs(theirs), make.waiting()], rounds, warmUps),
    ]
    signal('SIGSTOP')
    results.push(await alternate([make.plain(), make.away()], rounds, 1))
    print(results)
    return results.flat()
  } finally {
    signal('SIGCONT')
    await cluster.close()
    await nats.close()
    remove()
  }
}

function contestants(cluster, pids, seconds, { keys = 10_000, rate = 1_000 }) {
  const buckets = { plain: cluster.bucket('plain'), homed: cluster.bucket('homed', { home: 'all' }) }
  const flush = () => flushed(cluster)
  const carry = async () => {
    await until('the home', () => cluster.status().home.owedKeys === 0)
    await flush()
  }
  const keyOf = (i) => `user${(i * 7919) % Number(keys)}`
  const contestant = (name, put, settle, times = 1) => ({
    name: times === 1 ? name : `${name}, without a pause`,
    run: async () => {
      const before = ownMicros()
      const work = () => measure((i) => put(keyOf(i)), inFlight, (seconds * times) / 6)
      const found = await priced(work, pids, settle)
      return { ...found, own: (ownMicros() - before) / found.count }
    },
  })
  const steady = (name, put, settle) => ({
    name: `${name}, ${rate} a second`,
    isSteady: true,
    run: async () => {
      const found = await offer((i) => put(keyOf(i)), Number(rate), seconds / 3, 1)
      await settle()
      return found
    },
  })
  const plain = (key) => buckets.plain.put(key, value, patient)
  const homed = (key) => buckets.homed.put(key, value, patient)
  const waiting = (key) => buckets.homed.put(key, value, { home: true, ...patient })
  return {
    plain: (times) => contestant('no home', plain, flush, times),
    homed: (times) => contestant('a home', homed, carry, times),
    steadyPlain: () => steady('no home', plain, flush),
    steadyHomed: () => steady('a home', homed, carry),
    waiting: () => contestant('a home, waiting for it', waiting, carry),
    theirs: (kv) => contestant('JetStream KV', (key) => kv.put(key, value), flush),
    away: () => contestant('a home that is away', homed, flush),
  }
}

/**
 * Returns the CPU time of this thread (Linux only). It is the owning thread, so it replicates the writes to
 * the home.
 */
function ownMicros() {
  try {
    return Number(readFileSync('/proc/self/schedstat', 'utf8').split(' ')[0]) / 1000
  } catch {
    return Number.NaN
  }
}

function open(dir, { connect }) {
  return Cluster.open({
    dir: `${dir}/ringspun`,
    nodes: 3,
    conflicts: 'last-write-wins',
    memory: 256 * 1024 * 1024,
    log: () => {},
    home: jetstream({ name: 'bench', host: 'one', connect }),
  })
}

/**
 * Returns the speed of `other` relative to `base`. At a fixed rate, latencies are compared instead of
 * throughput.
 */
const speed = (base, other) => (base.isSteady ? ratio(base, other, 'p50') : ratio(other, base))

function print(pairs) {
  const rows = pairs.flatMap(([base, other]) =>
    [base, other].map((each) => ({
      'puts of a bucket with': each.name,
      'compared with': each === base ? '' : base.name,
      'puts/s': each.perSecond,
      ratio: each === base ? '' : ratioText(speed(base, other)),
      'CPU µs': each.cpu ?? '',
      'owning thread µs': each.own ?? '',
      'p50 µs': each.p50,
      'p99 µs': each.p99,
    })),
  )
  table(rows)
}
