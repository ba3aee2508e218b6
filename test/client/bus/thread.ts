// Runs code in a worker thread that is attached to a cluster.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Cluster } from '../../../dist/index.js'

/** `body` may use `cluster` and `await`. The promise is rejected if it throws. */
export async function inThread(cluster: Cluster, body: string): Promise<void> {
  const source = `import('${new URL('../../../dist/index.js', import.meta.url)}').then(async ({ Cluster }) => {
    const cluster = await Cluster.attach(require('node:worker_threads').workerData)
    ${body}
    await cluster.close()
  })`
  await once(new Worker(source, { eval: true, workerData: cluster.handle() }), 'exit')
}
