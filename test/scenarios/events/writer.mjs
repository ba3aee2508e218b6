// An attached thread that writes for a test: each message names a method of its bucket, and the arguments.

import { parentPort, workerData } from 'node:worker_threads'
import { Cluster } from '../../../dist/ringspun.js'

const cluster = await Cluster.attach(workerData)
const bucket = cluster.bucket('watched')
parentPort.on('message', async ([method, ...args]) => {
  const on = method === 'publish' ? cluster : bucket
  const result = await on[method](...args)
  parentPort.postMessage(method === 'publish' ? result : result.context)
})
parentPort.postMessage('ready')
