// Fault injection through the public API: what an application can do to its own cluster, and what it then sees. No
// acknowledged write is lost, and the cluster recovers by itself when the fault is over. faults-on-purpose.long.test.ts has the stories
// in which nodes lose more.

import { expect, test } from 'vitest'
import { now } from '../../../src/runtime/threads/clock.js'
import { openCluster, statesSeen, until } from '../../runtime/threads/cluster-helpers.js'
import { count, expectEqual, fill, healed, nodeOf } from './hurt-nodes.js'

test('an isolated node costs the few requests that it coordinates before it is suspected, and then none', async () => {
  const cluster = await openCluster({ routing: 'server' })
  const bucket = cluster.bucket<number>('b', { conflicts: 'last-write-wins' })
  cluster.faults.isolate(2)
  const slow: number[] = []
  for (let i = 0; i < 90; i++) {
    const begun = performance.now()
    // The outcome of an unanswered put is unknown, and the client does not send it again.
    const end = await bucket.put(`k${i}`, i, { timeout: 2_000 }).then(
      () => 'stored',
      ({ outcome }) => outcome,
    )
    if (end !== 'stored') expect(end).toBe('indeterminate')
    if (performance.now() - begun > 1_900) slow.push(i)
  }
  // The client detects it once, and so does each gateway that chooses it as coordinator.
  expect(slow.length).toBeGreaterThan(0)
  expect(slow.length).toBeLessThanOrEqual(3)
  expect(Math.max(...slow)).toBeLessThan(30)
  cluster.faults.heal()
  await until('it is heard again', () => statesSeen(cluster)[2] === 'up')
  await fill(cluster, 0, { w: 3 })
})

test('a cluster in memory closes while a killed node is still ending', async () => {
  const cluster = await openCluster()
  cluster.faults.kill(2)
  await cluster.close()
})

test('a node that is silent for less than a second makes no line in the log', async () => {
  const lines: string[] = []
  const cluster = await openCluster({ log: (_level, text) => lines.push(text) })
  const told = () => lines.filter((line) => line.includes('is slow'))
  await cluster.faults.stall(1, 500)
  await until('node 1 is slow', () => nodeOf(cluster, 1).state === 'slow')
  await until('node 1 is up', () => nodeOf(cluster, 1).state === 'up')
  expect(told()).toEqual([])
  await cluster.faults.stall(2, 1_500)
  await until('the log names node 2', () => told().length > 0)
  expect(told()).toEqual([expect.stringMatching(/^node 2 is slow: .* for 1\d{3} ms$/)])
})

test('no node counts as slow in the moment in which a request ends the rest', async () => {
  const cluster = await openCluster()
  const { status } = cluster.machine
  status.isResting = true
  await until('node 1 beats seldom', () => now() - status.lastBeat(1) > 400)
  const read = cluster.bucket('b').scan({ limit: 1 })
  expect(status.isResting).toBe(false)
  expect(cluster.status().nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up'])
  await read
  await until('the nodes are awake', () => status.isAwake)
})

test('a node that hangs while the cluster rests is noticed; a request ends the rest', async () => {
  const cluster = await openCluster()
  const { status } = cluster.machine
  const seen = (node: number) => cluster.dispatcher.nodesSeen().find((view) => view.node === node)?.state
  const beats = () => status.counter(1, 'beats')
  // As after a minute without writes.
  status.isResting = true
  await cluster.faults.stall(2, 4_000)
  await until('the opener notices it', () => seen(2) === 'slow')
  expect(status.isResting).toBe(true)
  await cluster.bucket('b').put('k', 1)
  expect(status.isResting).toBe(false)
  const before = beats()
  await until('node 1 beats as usual', () => beats() > before + 10)
  await until('node 2 is back', () => seen(2) === 'up')
})

test('a node that is stalled is slow and comes back', async () => {
  const cluster = await openCluster({ nodes: 4 })
  await cluster.faults.stall(2, 1_000)
  await until('node 2 is slow', () => nodeOf(cluster, 2).state === 'slow')
  await fill(cluster, 0, { w: 2 })
  await healed(cluster)
  expect(nodeOf(cluster, 2).generation).toBe(1)
  await expectEqual(cluster, count)
})

test('an invalid node or duration is refused, and harms no node', async () => {
  const { faults, ...cluster } = await openCluster()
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
