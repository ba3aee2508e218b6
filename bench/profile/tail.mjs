// What is the tail latency of a put? Measures p50, p99 and p99.9 at the same offered load, for buffered puts
// (level memory, and level disk with dw 0) and write-through puts with fsync (dw 1). In Dynamo 6.1, figure 5,
// buffering reduces p99.9 by a factor of five.
//
// The load is an open loop: requests arrive at random (Poisson) intervals, without waiting for responses.
// Another thread sends the arrivals, and latency counts from the time of sending, so it includes the wait
// behind a slow request. `--loads 1000,4000` sets the rates. A message to a thread that responds immediately
// is measured too, as the lower bound on this machine.

import { Worker } from 'node:worker_threads'
import { Cluster } from '../../dist/index.js'
import { alternate, diskDirectory, flushed, offer, ratio, ratioText, table } from '../tools.mjs'

const keys = 20_000
const names = Array.from({ length: keys }, (_, i) => `user${String((i * 7919) % keys).padStart(8, '0')}`)
const value = Buffer.alloc(100, 'x')
const rounds = 5
/** At this rate, V8 takes about ten seconds to compile the put path in all threads. */
const warmUps = 3

export async function run({ seconds, options }) {
  const loads = (options.loads ?? '1000,4000').split(',').map(Number)
  const { dir, remove, fileSystem } = diskDirectory(options.dir)
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    dir: `${dir}/ringspun`,
    n: 3,
    r: 2,
    w: 2,
    dw: 0,
    log: () => {},
  })
  const bucket = cluster.bucket('default')
  const cache = cluster.bucket('cache', { conflicts: 'last-write-wins', durability: 'memory' })
  const echo = openEcho()
  const ways = [
    ['a thread, nothing else', echo.ask],
    ['memory', (name) => cache.put(name, value)],
    ['disk, dw 0', (name) => bucket.put(name, value)],
    ['disk, dw 1', (name) => bucket.put(name, value, { dw: 1 })],
  ]
  const results = []
  try {
    for (const [, put] of ways) {
      for (let at = 0; at < keys; at += 100) await Promise.all(names.slice(at, at + 100).map(put))
    }
    for (const perSecond of loads) {
      const contestants = ways.map(([way, put]) => ({
        way,
        offered: perSecond,
        // All contestants of a round get the same arrival times.
        run: async () => {
          const found = await offer((at) => put(names[at % keys]), perSecond, seconds, perSecond)
          await flushed(cluster)
          return found
        },
      }))
      results.push(...(await alternate(contestants, rounds, warmUps)))
    }
  } finally {
    await echo.close()
    await cluster.close()
    remove()
  }
  print(results)
  return results.map((result) => ({ ...result, fileSystem }))
}

/** Starts a thread that echoes each message, in order. */
function openEcho() {
  const code =
    "const { parentPort } = require('node:worker_threads'); parentPort.on('message', (at) => parentPort.postMessage(at))"
  const worker = new Worker(code, { eval: true })
  const waiting = []
  worker.on('message', () => waiting.shift()())
  return {
    ask: () =>
      new Promise((resolve) => {
        waiting.push(resolve)
        worker.postMessage(0)
      }),
    close: () => worker.terminate(),
  }
}

function print(results) {
  const through = (offered) => results.find((one) => one.way === 'disk, dw 1' && one.offered === offered)
  table(
    results.map((one) => ({
      way: one.way,
      'offered/s': String(one.offered),
      'served/s': one.perSecond,
      failed: one.failed,
      'p50 µs': one.p50,
      'p99 µs': one.p99,
      'p99.9 µs': one.p999,
      'dw 1 / this: p50': ratioText(ratio(through(one.offered), one, 'p50')),
      p99: ratioText(ratio(through(one.offered), one, 'p99')),
      'p99.9': ratioText(ratio(through(one.offered), one, 'p999')),
    })),
  )
}
