// Application threads that attach to a cluster and run a test's commands.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { onTestFinished } from 'vitest'
import type { ClusterHandle, ClusterOptions } from '../../../dist/index.js'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'

const script = new URL('./attached.mjs', import.meta.url)
export const url = new URL('../../../dist/ringspun.js', import.meta.url).href

interface Said {
  readonly result?: unknown
  readonly code?: string
}

/** A worker thread that runs commands. */
export class CommandWorker {
  readonly worker: Worker

  constructor(handle: ClusterHandle) {
    this.worker = new Worker(script, { workerData: { url, handle } })
    onTestFinished(async () => {
      await this.worker.terminate()
    })
  }

  async say(order: string, what: object = {}): Promise<Said> {
    const answer = once(this.worker, 'message').then(([said]) => said as Said)
    this.worker.postMessage({ order, ...what })
    return answer
  }

  async do(order: string, what: object = {}): Promise<unknown> {
    const { result, code } = await this.say(order, what)
    if (code !== undefined) throw new Error(`${order} failed in the worker with ${code}`, { cause: { code } })
    return result
  }
}

export async function attachedWorkers(count: number, options: ClusterOptions = {}) {
  const cluster = await openCluster(options)
  const hands = Array.from({ length: count }, () => new CommandWorker(cluster.handle()))
  await Promise.all(hands.map((hand) => hand.do('attach')))
  return { cluster, hands }
}
