// A thread of the transactions benchmark, whose writers all change the same two keys.

import { once } from 'node:events'
import { parentPort, workerData } from 'node:worker_threads'
import { Cluster } from '../../dist/index.js'

const { handle, writers, seconds } = workerData
const cluster = await Cluster.attach(handle)
const hot = cluster.bucket('hot', { exact: true })
const keys = ['a', 'b'].map((key) => [hot, key])
parentPort.postMessage('ready')
await once(parentPort, 'message')
const end = performance.now() + seconds * 1000

async function write() {
  const writer = { commits: 0, failed: 0, longestMs: 0 }
  for (let from = performance.now(); from < end; from = performance.now()) {
    await cluster
      .update(keys, ([a = 0, b = 0]) => [a - 1, b + 1])
      .then(
        () => writer.commits++,
        () => writer.failed++,
      )
    writer.longestMs = Math.max(writer.longestMs, performance.now() - from)
  }
  return writer
}

parentPort.postMessage(await Promise.all(Array.from({ length: writers }, write)))
await cluster.close()
