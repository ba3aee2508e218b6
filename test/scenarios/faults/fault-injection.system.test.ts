// Fault injection through the public API, and its effects as an application sees them. No acknowledged write
// is lost, and the cluster recovers automatically once the fault is over. The scenarios in which nodes lose
// more are in fault-injection.long.test.ts.

import { expect, test } from 'vitest'
import { now } from '../../../dist/runtime/threads/clock.js'
import { temporary } from '../../cli/helpers.js'
import { openCluster, stallUntil, statesSeen, until } from '../../runtime/threads/cluster-helpers.js'
import { count, expectEqual, fill, healed, nodeOf } from './node-faults.js'

test('an isolated node delays only the few requests that it coordinates before it is suspected', async () => {
  const cluster = await openCluster({ routing: 'server' })
  const bucket = cluster.bucket<number>('b', { conflicts: 'last-write-wins' })
  cluster.faults.isolate(2)
  const slow: number[] = []
  for (let i = 0; i < 90; i++) {
    const begun = performance.now()
    // A put that gets no response is indeterminate, and the client does not retry it.
    const end = await bucket.put(`k${i}`, i, { timeout: 2_000 }).then(
      () => 'stored',
      ({ outcome }) => outcome,
    )
    if (end !== 'stored') expect(end).toBe('indeterminate')
    if (performance.now() - begun > 1_900) slow.push(i)
  }
  // The client detects the failure once, and so does each gateway that chooses the node as coordinator.
  expect(slow.length).toBeGreaterThan(0)
  expect(slow.length).toBeLessThanOrEqual(3)
  expect(Math.max(...slow)).toBeLessThan(30)
  cluster.faults.heal()
  await until('it is heard again', () => statesSeen(cluster)[2] === 'up')
  await fill(cluster, 0, { w: 3 })
})

test('an in-memory cluster closes while a killed node is still exiting', async () => {
  const cluster = await openCluster()
  cluster.faults.kill(2)
  await cluster.close()
})

test('a node that is killed with a duration stays down until a later call shortens that duration', async () => {
  const cluster = await openCluster({ nodes: 3 })
  expect(() => cluster.faults.kill(2, 0)).toThrow(/ms must be an integer from 1 to 600,?000/)
  cluster.faults.kill(2, 600_000)
  // Node 3 exits later than node 2, so without the duration it would not be the first to return.
  cluster.faults.kill(3, 300)
  await until('node 3 is back', () => cluster.status().nodes[2]?.state === 'up')
  await cluster.bucket('b').put('key', 1)
  expect(cluster.status().nodes[1]).toMatchObject({ state: 'down', generation: 1 })
  cluster.faults.kill(2, 1)
  await until('node 2 is back', () => cluster.status().nodes[1]?.state === 'up')
})

test('a cluster closes cleanly while a killed node is kept down, and keeps its writes', async () => {
  const dir = temporary()
  const cluster = await openCluster({ nodes: 3, dir })
  await cluster.bucket('b').put('key', 1, { w: 3, dw: 0 })
  cluster.faults.kill(2, 600_000)
  await cluster.close()
  const reopened = await openCluster({ nodes: 3, dir })
  expect((await reopened.bucket('b').get('key', { r: 3 })).value).toBe(1)
})

test('the log tells an injected crash from a real one', async () => {
  const lines: string[] = []
  const cluster = await openCluster({ log: (_level, text) => lines.push(text) })
  cluster.faults.kill(2)
  await expect.poll(() => lines).toContain('node 2 ended: it was killed by fault injection')
})

test('a node that is unresponsive for less than a second is not logged as slow', async () => {
  const lines: string[] = []
  const cluster = await openCluster({ log: (_level, text) => lines.push(text) })
  const told = (node: number) => lines.filter((line) => line.includes(`node ${node} is slow`))
  // A busy machine can stretch the stall beyond a second, so the test needs one that really was shorter.
  let lastBeat: number
  do {
    lines.length = 0
    lastBeat = cluster.machine.status.lastBeat(1)
    await stallUntil(cluster, 1, 500, () => nodeOf(cluster, 1).state === 'slow')
    await until('node 1 is up', () => nodeOf(cluster, 1).state === 'up')
  } while (now() - lastBeat >= 1_000)
  expect(told(1)).toEqual([])
  lines.length = 0
  await stallUntil(cluster, 2, 1_500, () => told(2).length > 0)
  expect(told(2)).toEqual([expect.stringMatching(/^node 2 is slow: .* for 1\d{3} ms$/)])
})

test('no node counts as slow at the moment when a request wakes an idle cluster', async () => {
  const cluster = await openCluster()
  const { status } = cluster.machine
  status.isIdle = true
  await until('node 1 beats seldom', () => now() - status.lastBeat(1) > 400)
  const read = cluster.bucket('b').scan({ limit: 1 })
  // The scan starts with a count, which wakes the cluster in the gateway's turn. That is usually a microtask.
  await null
  if (status.isIdle) await new Promise(setImmediate)
  expect(status.isIdle).toBe(false)
  expect(cluster.status().nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up'])
  // Otherwise the cluster is awake for only 50 ms. No node 4 is running that could reset this counter.
  status.setCounter(4, 'busyAt', now() + 60_000)
  await read
  await until('the nodes are awake', () => status.isAwake)
})

test('a node that hangs while the cluster is idle is detected, and a request wakes the cluster', async () => {
  const cluster = await openCluster()
  const { status } = cluster.machine
  const seen = (node: number) =>
    cluster.dispatcher.cluster.seen?.nodes.find((view) => view.node === node)?.state
  const beats = () => status.counter(1, 'beats')
  await cluster.faults.stall(2, 10_000)
  // Injecting the stall has woken the cluster, which a real hang would not do.
  status.isIdle = true
  await until('the opener notices it', () => seen(2) === 'slow')
  expect(status.isIdle).toBe(true)
  await cluster.bucket('b').put('k', 1)
  expect(status.isIdle).toBe(false)
  const before = beats()
  await until('node 1 beats as usual', () => beats() > before + 10)
  await until('node 2 is back', () => seen(2) === 'up')
})

test('a cluster becomes idle soon after a write, and still stores hints for a node that then hangs', async () => {
  const cluster = await openCluster({ nodes: 4 })
  const { status } = cluster.machine
  await fill(cluster, 0, { w: 3 })
  await until('the cluster is idle', () => status.isIdle)
  await cluster.faults.stall(2, 60_000)
  status.isIdle = true
  await cluster.bucket('b').put('k', 1)
  await until('node 2 is slow', () => statesSeen(cluster)[2] === 'slow')
  await fill(cluster, count, { w: 3 })
  await until('a node has hints', () => status.greatest('hints') > 0)
  cluster.faults.kill(2)
  await healed(cluster)
})

test('a stalled node is reported as slow, and recovers without a restart', async () => {
  const cluster = await openCluster({ nodes: 4 })
  await stallUntil(cluster, 2, 1_000, () => nodeOf(cluster, 2).state === 'slow')
  await fill(cluster, 0, { w: 2 })
  await healed(cluster)
  expect(nodeOf(cluster, 2).generation).toBe(1)
  await expectEqual(cluster, count)
})

test('an invalid node or duration is refused, and harms no node', async () => {
  const cluster = await openCluster()
  const { faults } = cluster
  const bad = [0, -1, 4, 1.5, Number.NaN, '1', undefined, null] as number[]
  for (const node of bad) {
    expect(() => faults.kill(node)).toThrow(expect.objectContaining({ code: 'option-invalid' }))
    expect(() => faults.isolate(node)).toThrow(expect.objectContaining({ code: 'option-invalid' }))
    await expect(faults.wipe(node)).rejects.toMatchObject({ code: 'option-invalid' })
    await expect(faults.stall(node, 1)).rejects.toMatchObject({ code: 'option-invalid' })
    if (node !== undefined) {
      expect(() => faults.isolate(1, node)).toThrow(expect.objectContaining({ code: 'option-invalid' }))
    }
  }
  for (const ms of [0, -1, 600_001, Number.NaN, '5'] as number[]) {
    await expect(faults.stall(1, ms)).rejects.toMatchObject({ code: 'option-invalid' })
  }
  expect(cluster.machine.status.runningNodes()).toHaveLength(3)
})
