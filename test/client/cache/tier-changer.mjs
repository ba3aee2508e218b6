// A thread that runs the cache calls it is sent, and reports each call of its tier.

import { parentPort, workerData } from 'node:worker_threads'
import { Cluster } from '../../../dist/index.js'

const cluster = await Cluster.open({ ...workerData, log: () => {} })
const report = async () => parentPort.postMessage('tier')
const tier = { get: async () => undefined, set: report, delete: report, invalidate: report }
const cache = cluster.cache('rights', { tier })
const reload = (key) => cache.getOrSet(key, () => 'reloaded', { mode: 'load' })
parentPort.on('message', ([method, ...args]) =>
  (method === 'reload' ? reload(...args) : cache[method](...args)).then(
    () => parentPort.postMessage('ok'),
    ({ code }) => parentPort.postMessage(code),
  ),
)
parentPort.postMessage('ready')
