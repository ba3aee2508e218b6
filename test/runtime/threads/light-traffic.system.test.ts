// Light traffic leaves the cluster idle, which saves its heartbeats. These tests check that, and the
// opposite: whatever needs heartbeats ends the idle state.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { TrafficMeter } from '../../../dist/runtime/threads/traffic.js'
import { openCluster, statesSeen, until } from './cluster-helpers.js'

const writes = {
  'last-write-wins put': (cluster) => cluster.bucket('a', { conflicts: 'last-write-wins' }).put('k', 1),
  'put with siblings': (cluster) => cluster.bucket('b').put('k', 1),
  'exact put': (cluster) => cluster.bucket('c', { exact: true }).put('k', 1),
}

const others = {
  'cache set': (cluster) => cluster.cache('d').set('k', 1),
  count: async (cluster) => (await cluster.bucket('e').count()) || cluster.bucket('e').put('k', 1),
}

test.each(Object.entries({ ...writes, ...others }))(
  'a lone %s leaves the cluster idle, and the status counts it',
  async (_name, write) => {
    const cluster = await openCluster()
    const { status } = cluster.machine
    await write(cluster)
    // On a busy machine, some writes are overdue, and rightly wake the cluster.
    const staysIdle = async () => {
      await until('the cluster is idle', () => status.isIdle)
      await write(cluster)
      await sleep(100)
      return status.isIdle
    }
    await expect.poll(staysIdle, { timeout: 20_000 }).toBe(true)
    await expect.poll(() => status.greatest('objects')).toBeGreaterThan(0)
  },
)

test.each(Object.entries(writes).flatMap((row) => [1, 2, 3].map((node) => [row[0], node, row[1]])))(
  'a lone %s wakes the cluster if node %i hangs',
  async (_name, node, write) => {
    const cluster = await openCluster()
    const { status } = cluster.machine
    await write(cluster)
    await cluster.faults.stall(node, 60_000)
    // Injecting the stall has woken the cluster, which a real hang would not do.
    status.isIdle = true
    const written = write(cluster).catch(() => {})
    await until('the cluster is awake', () => status.isAwake)
    await until('the node is slow', () => statesSeen(cluster)[node] === 'slow')
    cluster.faults.kill(node)
    await written
  },
)

test('traffic is heavy from 32 requests within 100 ms', () => {
  const meter = new TrafficMeter()
  for (let at = 1_000; at < 3_000; at += 5) expect(meter.count(1, at)).toBe(false)
  expect([meter.count(31, 4_000), meter.count(1, 4_090), meter.count(1, 4_110)]).toEqual([false, true, false])
})
