// "Always writeable", on real threads. Two of three primaries are blocked or dead, and every write succeeds.
// Beside two blocked primaries, that takes w = 1. Their hints are delivered later, and all replicas end up
// equal. A node fails through a blocked event loop or `terminate()`.

import { describe, expect, test } from 'vitest'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster, statesSeen, temporary, until } from '../../runtime/threads/cluster-helpers.js'

function hints(cluster: LocalCluster): number {
  return cluster.status().nodes.reduce((sum, node) => sum + node.hints, 0)
}

async function stall(cluster: LocalCluster, nodes: readonly number[], ms: number): Promise<void> {
  for (const node of nodes) {
    await cluster.machine.control(node)?.call((control) => control.stall(ms), 10_000)
  }
  // A put that was sent to a coordinator before the failure is detected has to wait for that coordinator,
  // which alone knows the outcome.
  await until('this thread was told that they are slow', () => {
    return nodes.every((node) => statesSeen(cluster)[node] === 'slow')
  })
}

function partitionsThatMiss(cluster: LocalCluster, away: readonly number[]): number {
  const { preferences } = cluster.admin.ring()
  return preferences.filter((list) => away.every((node) => list.slice(0, 3).includes(node))).length
}

/** Asserts that reads of all three replicas cause no read repair. */
async function expectEqualReplicas(cluster: LocalCluster, keys: readonly string[]): Promise<void> {
  const bucket = cluster.bucket<number>('kept', { conflicts: 'last-write-wins' })
  const before = cluster.status().readRepairs
  for (const [i, key] of keys.entries()) {
    expect((await bucket.get(key, { r: 3, pr: 3 })).values, key).toEqual([i])
  }
  await new Promise((resolve) => setTimeout(resolve, 200))
  expect(cluster.status().readRepairs - before).toBe(0)
}

describe.each(['in a directory', 'in memory only'])('%s', (where) => {
  const options = () => ({ nodes: 5, ...(where === 'in a directory' ? { dir: temporary() } : {}) })

  test.each([
    [1, 2],
    [3, 1],
  ])(
    'every put with w = %i succeeds beside %i blocked nodes, and its hints are delivered',
    async (w, blocked) => {
      const cluster = await openCluster(options())
      const bucket = cluster.bucket<number>('kept', { conflicts: 'last-write-wins' })
      const away = (cluster.admin.ring().preferences[0] ?? []).slice(0, blocked)
      expect(partitionsThatMiss(cluster, away)).toBeGreaterThan(0)
      await stall(cluster, away, 15_000)
      const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`)
      await bucket.putMany(
        keys.map((key, i) => [key, i] as const),
        { w, dw: 0, timeout: 20_000 },
      )
      // The nodes are still blocked, so no write waited for them. Poll, because on a busy machine a node may
      // have been slow earlier, and only just be detected again.
      await expect
        .poll(() => away.map((node) => cluster.status().nodes[node - 1]?.state))
        .toEqual(away.map(() => 'slow'))
      await until('a hint is reported', () => hints(cluster) > 0)
      // At least three in five keys have a blocked node among their primaries.
      const strict = Array.from({ length: 20 }, (_, i) => {
        return bucket.put(`strict ${i}`, i, { w: 3, pw: 3, timeout: 100 })
      })
      const outcomes = await Promise.allSettled(strict)
      expect(outcomes.filter(({ status }) => status === 'rejected')).not.toEqual([])
      await until('all are healthy', () => cluster.status().nodes.every(({ state }) => state === 'up'))
      await until('no hint is left', () => hints(cluster) === 0)
      expect(cluster.status().nodes.map(({ generation }) => generation)).toEqual([1, 1, 1, 1, 1])
      await expectEqualReplicas(cluster, keys)
    },
  )

  test('all replicas get every acknowledged write although nodes keep dying during the puts', async () => {
    const cluster = await openCluster(options())
    const bucket = cluster.bucket<number>('kept', { conflicts: 'last-write-wins' })
    const failures = new Map<string, number>()
    const keys: string[] = []
    const write = async (key: string, i: number): Promise<void> => {
      for (;;) {
        try {
          await bucket.put(key, i, { w: 2, dw: 0 })
          return
        } catch (error) {
          const { code } = error as { code: string }
          failures.set(code, (failures.get(code) ?? 0) + 1)
        }
      }
    }
    for (let death = 0; death < 6; death++) {
      const begun = Array.from({ length: 200 }, (_, i) => {
        const number = death * 200 + i
        keys.push(`k${number}`)
        return write(`k${number}`, number)
      })
      cluster.machine.kill(1 + (death % 5))
      cluster.machine.kill(1 + ((death + 1) % 5))
      await Promise.all(begun)
      await until('all live', () => cluster.status().nodes.every(({ state }) => state === 'up'))
      // The gateway does not use a node until it has been notified of the restart.
      await until('this thread was told so', () =>
        Object.values(statesSeen(cluster)).every((state) => state === 'up'),
      )
    }
    // Only a put whose coordinator died is indeterminate, and none is refused for lack of replicas. The
    // exception is a busy machine, where the surviving nodes may also be blocked, so that a quorum really is
    // missing. A blocked node does not serve as a fallback.
    const { decisions = [] } = cluster.status({ verbose: true })
    const wasBlocked = decisions.some(({ text }) => / is slow, and was |^suspects /.test(text))
    const allowed = wasBlocked ? ['coordinator-lost', 'quorum-lost', 'unavailable'] : ['coordinator-lost']
    expect([...failures.keys()].filter((code) => !allowed.includes(code))).toEqual([])
    await until('all are whole', () => cluster.status().nodes.every(({ complete }) => complete))
    await until('no hint is left', () => hints(cluster) === 0)
    await expectEqualReplicas(cluster, keys)
  })
})

test('every put with w = 1 succeeds when only one node of five is responsive', async () => {
  const cluster = await openCluster({ nodes: 5 })
  const bucket = cluster.bucket<number>('kept', { conflicts: 'last-write-wins' })
  await stall(cluster, [1, 2, 3, 5], 4_000)
  const keys = Array.from({ length: 300 }, (_, i) => `k${i}`)
  await bucket.putMany(
    keys.map((key, i) => [key, i] as const),
    { w: 1 },
  )
  // On a busy machine node 4 may count as slow, too.
  expect(statesSeen(cluster)).toMatchObject({ 1: 'slow', 2: 'slow', 3: 'slow', 5: 'slow' })
  await until('all are healthy', () => cluster.status().nodes.every(({ state }) => state === 'up'))
  await until('no hint is left', () => hints(cluster) === 0)
  await expectEqualReplicas(cluster, keys)
})
