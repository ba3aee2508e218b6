// Tests the cluster option `timeout` through the deadlines of the requests that calls send.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { now } from '../../dist/runtime/threads/clock.js'
import { sharedDirectory } from '../processes/members.js'
import { all, quick } from '../runtime/threads/cluster-helpers.js'

const timeout = 3_000_000

async function open(options: object) {
  const cluster = await Cluster.open({ ...quick, ...options })
  onTestFinished(() => cluster.close())
  return cluster
}

test("calls use the cluster's timeout unless they have their own", async () => {
  const cluster = await open({ timeout, threads: 0, routing: 'server' })
  const [bucket, cache] = [cluster.bucket('b', { exact: true }), cluster.cache('c')]
  const deliver = cluster.client.deliver.bind(cluster.client)
  const longestTimeoutOf = async (call: () => Promise<unknown>) => {
    let longest = 0
    cluster.client.deliver = (envelope) => {
      longest = Math.max(longest, envelope.deadline - now())
      deliver(envelope)
    }
    await call()
    return longest
  }
  expect(await longestTimeoutOf(() => bucket.put('k', 1, { timeout: 60_000 }))).toBeLessThan(timeout / 2)
  for (const call of [
    () => bucket.put('k', 1),
    () => bucket.get('k'),
    () => bucket.getMany(['k']),
    () => bucket.putMany([['k', 1]]),
    () => bucket.update('k', () => 2),
    () => bucket.delete('k'),
    () => bucket.counter('n').add(1),
    () => all(bucket.keys()),
    () => cache.set('k', 1),
    () => cache.delete('k'),
    () => cluster.publish('news', 'text'),
    () => cluster.verify(),
    () => cluster.lock('l', () => {}),
    () => cluster.update([[bucket, 'x']], () => [1]),
  ])
    expect(await longestTimeoutOf(call), String(call)).toBeGreaterThan(timeout / 2)
})

test('an attached thread inherits the timeout', async () => {
  const cluster = await open({ timeout, threads: 1 })
  const code = `import { parentPort, workerData } from 'node:worker_threads'
    import { Cluster } from '${new URL('../../dist/index.js', import.meta.url)}'
    const cluster = await Cluster.attach(workerData)
    await cluster.close()
    parentPort.postMessage(cluster.options.timeout)`
  const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(code)}`), {
    workerData: cluster.handle(),
  })
  expect(await once(worker, 'message')).toEqual([timeout])
})

test('each user of a shared cluster has its own timeout', async () => {
  const shared = { dir: sharedDirectory(), shared: { lingerMs: 0 } }
  const handles = [await open({ ...shared, timeout }), await open(shared)]
  expect(handles.map(({ options }) => options.timeout)).toEqual([timeout, 5_000])
})
