// What does a home cost? Puts of a bucket that several hosts share by JetStream, beside puts of a bucket without a home; and puts that wait for
// the home, beside puts of JetStream's own key-value store with as many in flight. In turn, in one run. `--servers 1` for a home on one server
// in place of three, `--keys 1000` for another number of keys, `--rate 500` for another number of puts at a fixed rate.
//
// All is on one machine, so the carrier and the servers take processor time from puts that do not wait. With the servers stopped, the table
// shows what a put itself costs more. Between rounds the home gets what it lacks.

import { readFileSync } from 'node:fs'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { Cluster } from '../../dist/index.js'
import { openKv, startNats } from '../stores/nats.mjs'
import { optional, until } from '../stores/program.mjs'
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

/** Short ones, and many, to average out other load on the machine. */
const rounds = 9
const warmUps = 3
const inFlight = 256
/** The carrier lets requests go first, but not for long: so one round takes so many times as long. */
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

/** Processor time of this thread, which opens the cluster, and so brings its writes to the home. Linux tells it. */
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

/** How fast the other is. At a fixed rate the latency tells. */
const speed = (base, other) => (base.isSteady ? ratio(base, other, 'p50') : ratio(other, base))

function print(pairs) {
  const rows = pairs.flatMap(([base, other]) =>
    [base, other].map((each) => ({
      'puts of a bucket with': each.name,
      beside: each === base ? '' : base.name,
      'puts/s': each.perSecond,
      ratio: each === base ? '' : ratioText(speed(base, other)),
      'us of CPU': each.cpu ?? '',
      'in this thread': each.own ?? '',
      'p50 us': each.p50,
      'p99 us': each.p99,
    })),
  )
  table(rows)
}
