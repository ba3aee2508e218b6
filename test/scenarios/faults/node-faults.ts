// Scenarios in which an application injects node faults through the public API. They run on clusters with and
// without a data directory.

import { expect, test } from 'vitest'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { statesSeen, until } from '../../runtime/threads/cluster-helpers.js'

export const count = 500

export function nodeOf(cluster: LocalCluster, node: number) {
  const found = cluster.status().nodes[node - 1]
  if (found === undefined) throw new Error(`there is no node ${node}`)
  return found
}

export async function fill(cluster: LocalCluster, from: number, options = {}): Promise<void> {
  const entries = Array.from({ length: count }, (_, i) => [`k${from + i}`, from + i] as const)
  await cluster.bucket<number>('b', { conflicts: 'last-write-wins' }).putMany(entries, options)
}

/**
 * Asserts that every key has its value on all three replicas, so that reads with r = 3 cause no read repair.
 */
export async function expectEqual(cluster: LocalCluster, keys: number): Promise<void> {
  const bucket = cluster.bucket<number>('b')
  const before = cluster.status().readRepairs
  for (let i = 0; i < keys; i++) {
    expect((await bucket.get(`k${i}`, { r: 3, pr: 3 })).values, `k${i}`).toEqual([i])
  }
  await new Promise((resolve) => setTimeout(resolve, 200))
  expect(cluster.status().readRepairs - before).toBe(0)
}

export async function healed(cluster: LocalCluster): Promise<void> {
  await until('all nodes are up and whole', () => {
    return cluster.status().nodes.every(({ state, complete }) => state === 'up' && complete)
  })
  const hasNoHint = () => cluster.status().nodes.every(({ hints }) => hints === 0)
  // A busy node publishes its hint count late, so check again after a delay.
  do {
    await until('no hint is left', hasNoHint)
    await new Promise((resolve) => setTimeout(resolve, 300))
  } while (!hasNoHint())
}

type Open = (nodes: number) => Promise<LocalCluster>

export function testNodeFaults(open: Open): void {
  endNodes(open)
  isolateNodes(open)
}

function endNodes(open: Open): void {
  test('a wiped node catches up without a client request', async () => {
    const cluster = await open(4)
    // Write to the primaries only. A hint that node 2 stored for a slow node would be wiped with it.
    await fill(cluster, 0, { w: 3, pw: 3 })
    await cluster.faults.wipe(2)
    await until('node 2 has a new life', () => nodeOf(cluster, 2).generation === 2)
    await healed(cluster)
    expect(nodeOf(cluster, 2).objects).toBeGreaterThan(0)
    await expectEqual(cluster, count)
  })

  test('two nodes that are wiped and then die while restarting never report keys as absent', async () => {
    const cluster = await open(3)
    await fill(cluster, 0, { w: 3 })
    const wipeTwice = async (node: number) => {
      await cluster.faults.wipe(node)
      await until(`node ${node} begins again`, () => {
        const { generation, state } = nodeOf(cluster, node)
        return generation === 2 && state === 'starting'
      })
      // Kill the node at a random point of its startup.
      await new Promise((resolve) => setTimeout(resolve, 40 * Math.random()))
      cluster.faults.kill(node)
      await until(`node ${node} has a new life`, () => nodeOf(cluster, node).generation === 3)
    }
    await Promise.all([wipeTwice(1), wipeTwice(2)])
    const bucket = cluster.bucket<number>('b')
    for (let i = 0; i < count; i += 5) {
      const answer = await bucket.get(`k${i}`).catch(({ code }) => ({ values: code }))
      expect([[i], 'unavailable', 'deadline']).toContainEqual(answer.values)
    }
    await healed(cluster)
    await expectEqual(cluster, count)
  })

  test('a node that is killed comes back with its data', async () => {
    const cluster = await open(4)
    await fill(cluster, 0, { w: 3, dw: 0 })
    cluster.faults.kill(3)
    await until('node 3 has a new life', () => nodeOf(cluster, 3).generation === 2)
    await healed(cluster)
    await expectEqual(cluster, count)
  })
}

function isolateNodes(open: Open): void {
  test('fallbacks take the writes for an isolated node, and it gets them later', async () => {
    const cluster = await open(5)
    await fill(cluster, 0, { w: 3 })
    cluster.faults.isolate(1)
    // Puts that are sent before the failure is detected wait for the detection. An isolated coordinator
    // responds to none of them.
    await Promise.allSettled(
      Array.from({ length: 50 }, (_, i) => cluster.bucket('b').put(`before ${i}`, i, { timeout: 1_000 })),
    )
    await until('it is suspected by this thread', () => statesSeen(cluster)[1] === 'suspected')
    await fill(cluster, count, { w: 3, dw: 0 })
    // The node is up, and the supervisor has not acted.
    await until('node 1 is up', () => nodeOf(cluster, 1).state === 'up')
    expect(nodeOf(cluster, 1).generation).toBe(1)
    cluster.faults.heal()
    await until('it is heard again', () => statesSeen(cluster)[1] === 'up')
    await healed(cluster)
    await expectEqual(cluster, 2 * count)
  })

  test('two nodes that cannot reach each other are still reached by all others', async () => {
    const cluster = await open(5)
    cluster.faults.isolate(1, 2)
    await fill(cluster, 0, { w: 2 })
    cluster.faults.heal()
    await new Promise((resolve) => setTimeout(resolve, 3_000))
    await healed(cluster)
    const bucket = cluster.bucket<number>('b')
    for (let i = 0; i < count; i++) expect((await bucket.get(`k${i}`, { r: 2 })).values).toEqual([i])
  })
}
