// How fast is a cluster from another process (`shared: true`)? Compares such a client with a thread in the
// process that runs the nodes, and with ioredis on the Unix socket of a Redis server. One client of each kind
// runs at a time. Values have 100 bytes and are kept in memory, with (n, r, w) = (3, 2, 2), last-write-wins,
// and no fsync anywhere.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import { Cluster } from '../../dist/index.js'
import { startProgram } from '../../scripts/servers/program.mjs'
import { alternate, ratio, ratioText, table, temporaryDirectory } from '../tools.mjs'

const options = { nodes: 3, conflicts: 'last-write-wins', durability: 'memory', dw: 0, log: () => {} }
const script = fileURLToPath(new URL('./processes-worker.mjs', import.meta.url))
const operations = {
  getSync: 'getSync',
  get: 'get, 64 at once',
  put: 'put, 64 at once',
  putOne: 'put, one by one',
}
const rounds = 5

export async function run({ seconds }) {
  const { dir, remove } = temporaryDirectory()
  const cluster = await Cluster.open(options)
  const socket = join(dir, 'redis.sock')
  const redis = await startProgram(
    'redis-server',
    ['--port', '0', '--unixsocket', socket, '--save', '', '--appendonly', 'no'],
    join(dir, 'redis'),
  )
  const clients = [
    ['a thread', inThread({ handle: cluster.handle() })],
    ['a process', inProcess({ dir: join(dir, 'data'), options: { ...options, log: undefined } })],
    ...(redis === undefined ? [] : [['ioredis', inProcess({ socket })]]),
  ]
  const results = []
  try {
    for (const [, client] of clients) await client.answer()
    for (const what of Object.keys(operations)) {
      const contestants = clients
        .filter(([name]) => what !== 'getSync' || name !== 'ioredis')
        .map(([name, client]) => ({ what, name, run: () => client.ask({ what, seconds: seconds / 5 }) }))
      results.push(...(await alternate(contestants, rounds, 1)))
    }
  } finally {
    for (const [, client] of clients) await client.end()
    await redis?.stop()
    await cluster.close()
    remove()
  }
  const of = (what, name) => results.find((one) => one.what === what && one.name === name)
  const against = (one, name) =>
    of(one.what, name) === undefined ? '' : ratioText(ratio(one, of(one.what, name)))
  table(
    results.map((one) => ({
      operation: operations[one.what],
      from: one.name,
      'per second': one.perSecond,
      'vs a thread': against(one, 'a thread'),
      'vs ioredis': against(one, 'ioredis'),
    })),
  )
  return results
}

function inThread(data) {
  const worker = new Worker(script, { workerData: data })
  return client(worker, (message) => worker.postMessage(message))
}

function inProcess(data) {
  const child = fork(script, [JSON.stringify(data)])
  return client(child, (message) => child.send(message))
}

function client(emitter, post) {
  const answer = async () => (await once(emitter, 'message'))[0]
  return {
    answer,
    ask: (message) => {
      post(message)
      return answer()
    },
    end: async () => {
      const exit = once(emitter, 'exit')
      post({ what: 'end' })
      await exit
    },
  }
}
