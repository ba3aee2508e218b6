// Node deaths as clients see them: in-flight requests settle, later requests succeed, and a node that crashes
// repeatedly is marked as failed. `npm run chaos` covers nodes that die under load.

import { expect, test } from 'vitest'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

type Node = ReturnType<LocalCluster['status']>['nodes'][number]

function nodeOf(cluster: LocalCluster, node: number): Node {
  return cluster.status().nodes[node - 1] as Node
}

function serves(cluster: LocalCluster, node: number): boolean {
  return ['up', 'slow'].includes(nodeOf(cluster, node).state)
}

async function crash(cluster: LocalCluster, node: number): Promise<void> {
  try {
    await cluster.machine.control(node)?.call((control) => control.crash(), 10_000)
  } catch (error) {
    // The thread may exit before it can respond.
    expect(error).toMatchObject({ code: 'node-failed' })
  }
}

/** The errors of a put whose coordinator dies. Any other error is a bug. */
const expected = new Set([
  'coordinator-lost',
  'quorum-lost',
  'unavailable',
  'deadline',
  'overloaded',
  'recovering',
])

test('reads through the gateway of a dying node succeed or are refused, and later reads succeed', async () => {
  const cluster = await openCluster({ routing: 'server' })
  const bucket = cluster.bucket<number>('reads')
  await bucket.putMany(
    Array.from({ length: 200 }, (_, i) => [`k${i}`, i] as const),
    { w: 3 },
  )
  const reads = Array.from({ length: 200 }, (_, i) => bucket.get(`k${i}`, { timeout: 5_000 }))
  cluster.machine.kill(2)
  for (const [i, settled] of (await Promise.allSettled(reads)).entries()) {
    if (settled.status === 'fulfilled') expect(settled.value.values).toEqual([i])
    else expect(settled.reason).toMatchObject({ name: 'RingspunError', outcome: 'refused' })
  }
  await until('node 2 serves again', () => nodeOf(cluster, 2).generation === 2 && serves(cluster, 2))
  for (let i = 0; i < 200; i++) expect((await bucket.get(`k${i}`)).values).toEqual([i])
})

test('a client that retries refused puts without a pause does not keep the nodes from coming back', async () => {
  const cluster = await openCluster({ dir: temporary(), dw: 0 })
  // An indeterminate attempt may be stored besides the acknowledged one, so use last-write-wins to read a
  // single value.
  const bucket = cluster.bucket<number>('again', { conflicts: 'last-write-wins' })
  cluster.machine.kill(1)
  cluster.machine.kill(2)
  let refusals = 0
  for (let done = false; !done;) {
    try {
      await bucket.put('k', 1, { w: 3 })
      done = true
    } catch (error) {
      expect(expected).toContain((error as { code: string }).code)
      refusals++
    }
  }
  expect(refusals).toBeGreaterThan(0)
  expect((await bucket.get('k')).values).toEqual([1])
})

test('a node that crashes too often is marked as failed while the others serve, and a graceful shutdown saves its memory', async () => {
  const lines: string[] = []
  const log = (_level: string, text: string) => lines.push(text)
  const dir = temporary()
  const cluster = await openCluster({ dir, dw: 0, log })
  const bucket = cluster.bucket<number>('left')
  await bucket.putMany(Array.from({ length: 100 }, (_, i) => [`k${i}`, i] as const))
  const alone = cluster.bucket<number>('alone', { n: 1, r: 1, w: 1 })
  await alone.putMany(Array.from({ length: 100 }, (_, i) => [`k${i}`, i] as const))
  for (let life = 1; life <= 11; life++) {
    await until(`node 1 is in life ${life}`, () => {
      return nodeOf(cluster, 1).generation === life && serves(cluster, 1)
    })
    await crash(cluster, 1)
    await until('it has ended', () => !serves(cluster, 1))
  }
  await until('node 1 is given up', () => nodeOf(cluster, 1).state === 'failed')
  for (let i = 0; i < 100; i++) expect((await bucket.get(`k${i}`)).values).toEqual([i])
  await bucket.putMany(Array.from({ length: 100 }, (_, i) => [`k${i} later`, i] as const))
  await expect(bucket.put('k', 1, { w: 3 })).rejects.toMatchObject({
    code: 'unavailable',
    outcome: 'refused',
  })
  expect((await bucket.get('k')).values).toEqual([])
  expect([nodeOf(cluster, 1).state, serves(cluster, 2), serves(cluster, 3)]).toEqual(['failed', true, true])
  expect(lines).toContainEqual(expect.stringContaining('node 1 has failed too often'))
  await cluster.close()
  expect(await (await openCluster({ dir })).bucket('alone').count()).toBe(100)
})
