// Attached threads die, sit idle, reach their limit and go through membership changes. The cluster keeps
// working, and a thread that has exited leaves nothing behind.

import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import type { ClusterStatus } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { attachedWorkers, CommandWorker, url } from './attached-workers.js'

/** The numbers of the threads that are attached. */
function attached({ machine: { status } }: LocalCluster): number[] {
  const numbers = Array.from({ length: limits.clientsMax }, (_, i) => 1 + limits.nodesMax + i)
  return numbers.filter((thread) => status.isAlive(thread, status.startCount(thread)))
}

test('three threads read their own writes while nodes are killed and wiped', async () => {
  const { cluster, hands } = await attachedWorkers(3, { nodes: 4, dir: temporary(), dw: 0 })
  const end = Date.now() + 3_000
  const loads = hands.map((hand, name) => hand.say('load', { name: `h${name}`, until: end }))
  for (let kills = 0; Date.now() < end - 700; kills++) {
    await new Promise((resolve) => setTimeout(resolve, 600))
    if (kills === 1) await cluster.faults.wipe(1)
    else cluster.faults.kill(2 + (kills % 3))
  }
  for (const load of await Promise.all(loads)) {
    expect(load.code).toBeUndefined()
    expect(load.result, JSON.stringify(load.result)).toMatchObject({ missed: 0 })
  }
  await until('all are up again', () => cluster.status().nodes.every(({ state }) => state === 'up'))
  for (const hand of hands) {
    await hand.do('put', { key: 'after', value: 'all' })
    expect(await hand.do('get', { key: 'after' })).toBe('all')
  }
})

test('a thread that is terminated with requests in flight leaves nothing behind', async () => {
  const { cluster, hands } = await attachedWorkers(3)
  const [one, two, three] = hands as [CommandWorker, CommandWorker, CommandWorker]
  await one.say('freeze', { count: 2_000 })
  const before = attached(cluster)
  expect(before.length).toBe(3)
  await one.worker.terminate()
  await until('its number is free', () => attached(cluster).length === 2)
  // The other threads continue. The next thread gets the same number, but none of the old messages.
  expect(await two.do('put', { key: 'k', value: 'on' })).toBeGreaterThanOrEqual(2)
  const next = new CommandWorker(cluster.handle())
  await next.do('attach')
  expect(attached(cluster)).toEqual(before)
  for (let i = 0; i < 200; i++) expect(await next.do('put', { key: `n${i}`, value: String(i) })).toBeTruthy()
  for (let i = 0; i < 200; i++) expect(await next.do('get', { key: `n${i}` })).toBe(String(i))
  expect(await three.do('get', { key: 'k' })).toBe('on')
  await next.do('close')
  await until('it has gone', () => attached(cluster).length === 2)
})

test('attached threads also use a node that joins later', async () => {
  const { cluster, hands } = await attachedWorkers(1, { dir: temporary(), dw: 0 })
  const [hand] = hands as [CommandWorker]
  for (let i = 0; i < 50; i++) await hand.do('put', { key: `k${i}`, value: String(i), options: { w: 3 } })
  cluster.admin.plan({ join: 1 })
  await cluster.admin.commit()
  await until('the ring has settled', () => !cluster.admin.transfers().isChanging, 60_000)
  const seen = async () => ((await hand.do('status')) as ClusterStatus).nodes.length
  await expect.poll(seen).toBeGreaterThanOrEqual(4)
  for (let i = 0; i < 50; i++) {
    expect(await hand.do('get', { key: `k${i}`, options: { r: 3 } })).toBe(String(i))
    await hand.do('put', { key: `k${i}`, value: `again ${i}`, options: { w: 3 } })
    expect(await hand.do('get', { key: `k${i}` })).toBe(`again ${i}`)
  }
})

test('the in-flight requests of other threads complete before the cluster closes', async () => {
  const { cluster, hands } = await attachedWorkers(2, { dir: temporary() })
  await Promise.all(hands.map((hand) => hand.do('begin', { count: 300 })))
  await cluster.close()
  for (const hand of hands) expect(await hand.do('outcomes')).toEqual(['ok'])
  expect(await hands[0]?.say('put', { key: 'k', value: 'v' })).toEqual({ code: 'closed' })
})

test('an idle worker that attaches to a closed cluster gets an error instead of exiting silently', async () => {
  const cluster = await openCluster()
  const handle = cluster.handle()
  await cluster.close()
  const program = `
    import { parentPort, workerData } from 'node:worker_threads'
    import { Cluster } from '${url}'
    parentPort.postMessage(await Cluster.attach(workerData).catch(({ code }) => code))`
  for (let i = 0; i < 5; i++) {
    const late = new Worker(new URL(`data:text/javascript,${encodeURIComponent(program)}`), {
      workerData: handle,
    })
    const said = await new Promise((resolve) => {
      late.once('message', resolve)
      late.once('exit', (code) => resolve(`ended with ${code}`))
    })
    expect(said).toBe('closed')
    await late.terminate()
  }
})

test('threads beyond the limit are refused with too-many-clients', async () => {
  const { cluster, hands } = await attachedWorkers(1)
  const [crowd] = hands as [CommandWorker]
  await crowd.do('attachMore', { count: limits.clientsMax - 1 })
  const one = new CommandWorker(cluster.handle())
  expect(await one.say('attach')).toEqual({ code: 'too-many-clients' })
  await crowd.do('detachOne')
  await until('a place is free', () => attached(cluster).length === limits.clientsMax - 1)
  await one.do('attach')
  expect(await one.do('put', { key: 'k', value: 'in' })).toBeGreaterThanOrEqual(2)
})
