// One client of bench/compare/processes.mjs: a thread or a process with a cluster, or a process with ioredis.
// It runs a measurement for each message.

import { parentPort, workerData } from 'node:worker_threads'
import { Redis } from 'ioredis'
import { Cluster } from '../../dist/index.js'
import { rate, rateSync } from '../tools.mjs'

const { handle, dir, options, socket } = workerData ?? JSON.parse(process.argv[2])
const keys = 20_000
const names = Array.from({ length: keys }, (_, i) => `user${String((i * 7919) % keys).padStart(8, '0')}`)
const value = Buffer.alloc(100, 'x')
/** A long timeout, for busy machines. */
const patient = { timeout: 120_000 }
const keyOf = (i) => names[i % keys]

async function openCluster() {
  const cluster =
    handle === undefined
      ? await Cluster.open({ conflicts: 'siblings', ...options, dir, shared: { lingerMs: 0 } })
      : await Cluster.attach(handle)
  const bucket = cluster.bucket('default')
  await bucket.putMany(
    names.map((name) => [name, value]),
    patient,
  )
  for (let i = 0; i < 3; i++) await bucket.getMany(names, patient)
  return {
    getSync: (i) => bucket.getSync(keyOf(i)),
    get: (i) => bucket.get(keyOf(i), patient),
    put: (i) => bucket.put(keyOf(i), value, patient),
    close: () => cluster.close(),
  }
}

async function openRedis() {
  const redis = new Redis(socket, { enableAutoPipelining: true })
  await Promise.all(names.map((name) => redis.set(name, value)))
  return {
    get: (i) => redis.getBuffer(keyOf(i)),
    put: (i) => redis.set(keyOf(i), value),
    close: async () => redis.disconnect(),
  }
}

const store = await (socket === undefined ? openCluster() : openRedis())
const measures = {
  getSync: (seconds) => rateSync(store.getSync, seconds),
  get: (seconds) => rate(store.get, 64, seconds),
  put: (seconds) => rate(store.put, 64, seconds),
  putOne: (seconds) => rate(store.put, 1, seconds),
}
const port = parentPort ?? process
const say = (message) => (parentPort === null ? process.send(message) : parentPort.postMessage(message))
port.on('message', async ({ what, seconds }) => {
  if (what !== 'end') return say(await measures[what](seconds))
  await store.close()
  if (parentPort === null) process.disconnect()
  else parentPort.close()
})
say('ready')
