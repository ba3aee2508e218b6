// Hints whose owner or keeper leaves the cluster, with real nodes.

import { expect, test } from 'vitest'
import {
  openCluster,
  quick,
  stallUntil,
  statesSeen,
  temporary,
  until,
} from '../../runtime/threads/cluster-helpers.js'

test('hints for a node that has left the cluster can be paused, resumed and dropped', async () => {
  const cluster = await openCluster({ ...quick, nodes: 4, dir: temporary() })
  const { admin } = cluster
  await admin.pauseHints(2)
  await stallUntil(cluster, 2, 2_000, () => statesSeen(cluster)[2] === 'slow')
  const entries = Array.from({ length: 200 }, (_, index) => [`k${index}`, 'v'] as const)
  const bucket = cluster.bucket<string>('kept', { conflicts: 'last-write-wins' })
  await bucket.putMany(entries, { w: 3, dw: 1, timeout: 30_000 })
  await until('node 2 is back', () => cluster.status().nodes.every(({ state }) => state === 'up'))

  admin.plan({ leave: [2] })
  await admin.commit()
  await until('it has left', () => !admin.ring().nodes.some(({ node }) => node === 2), 30_000)
  const owners = async () => new Set((await admin.hints()).map(({ owner }) => owner))
  // On a busy machine, hints for other nodes may still await delivery.
  await expect.poll(async () => [...(await owners())].filter((owner) => owner !== 2)).toEqual([])
  expect(await owners()).toContain(2)

  await admin.pauseHints(2)
  await admin.dropHints(2)
  await until('the hints are dropped', () => cluster.status().nodes.every(({ hints }) => hints === 0))
  await admin.resumeHints(2)
  // A node removes its record of the owner at the next delivery, when it finds no hints.
  await expect.poll(async () => (await owners()).size).toBe(0)
  // At this point the cluster has no record of node 2.
  await expect(admin.dropHints(2)).rejects.toThrow('node must be the number of a node (1 3 4), got 2')
})

test('a leave delivers paused hints that are the only copies, so a restart after it loses nothing', async () => {
  const options = { ...quick, nodes: 3, n: 1, threads: 0, dir: temporary(), timeout: 30_000 }
  const cluster = await openCluster(options)
  const { admin, faults } = cluster
  const keys = Array.from({ length: 200 }, (_, index) => `k${index}`)
  await admin.pauseHints(1)
  faults.isolate(1)
  await cluster.bucket('kept').putMany(keys.map((key) => [key, 'v']))
  faults.heal()
  const { keeper } = (await admin.hints()).find(({ owner, count }) => owner === 1 && count > 0)

  admin.plan({ leave: [keeper] })
  await admin.commit()
  await until('the leave has ended', () => !admin.transfers().isChanging, 30_000)
  const kept = (await admin.hints()).filter(({ owner, count }) => owner === 1 && count > 0)
  expect(kept.map((each) => each.keeper)).not.toContain(keeper)
  expect(kept.filter(({ paused }) => !paused)).toEqual([])
  await cluster.close()

  const found = await (await openCluster(options)).bucket('kept').getMany(keys)
  expect(found.filter(({ values }) => !values.includes('v'))).toEqual([])
})
