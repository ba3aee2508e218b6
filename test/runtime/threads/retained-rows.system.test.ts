// Tests that a cluster without a directory keeps the exact keys that are no longer in its object buffers.

import { expect, it } from 'vitest'
import { openSmall } from '../../client/helpers.js'

const patient = { timeout: 60_000 }

it.each([
  ['all nodes share one thread', { threads: 1 }],
  ['all nodes run in the owning thread', { threads: 0 }],
  ['there is only one node', { nodes: 1 }],
])('keys that are only in the store survive the death of all their replicas when %s', async (_, options) => {
  const cluster = await openSmall({ ...options, memory: 4 * 1024 * 1024 })
  const orders = cluster.bucket('orders', { exact: true, indexes: { rank: ['rank'] } })
  const keys = []
  for (const round of [1, 2]) {
    for (let batch = 0; batch < 4; batch++) {
      const added = Array.from({ length: 20 }, (_, at) => `${round}.${batch}.${at}`)
      const entries = added.map((key) => [key, { rank: key, note: 'x'.repeat(15_000) }])
      await orders.putMany(entries, patient)
      keys.push(...added)
    }
    // A brief budget moves most keys out of the object buffers.
    await cluster.admin.flush()
    await cluster.setBucket('orders', { memory: 2 ** 20 })
    await expect
      .poll(() => keys.some((key) => orders.getSync(key) === undefined), { timeout: 30_000 })
      .toBe(true)
    await cluster.setBucket('orders', { memory: 0 })
    await orders.delete(keys.shift(), patient)
    const { machine } = cluster
    if (options.threads === 0) for (const node of cluster.ring.nodes) machine.kill(node)
    else await Promise.allSettled([machine.control(1).call((control) => control.crash(), 10_000)])
    const isBack = ({ generation, state, complete }) => generation > round && state === 'up' && complete
    await expect.poll(() => cluster.status().nodes.every(isBack), patient).toBe(true)
    expect((await orders.getMany(keys, patient)).map(({ value }) => value?.rank)).toEqual(keys)
    expect(await orders.count(patient)).toBe(keys.length)
    expect(await orders.count({ ...patient, index: 'rank' })).toBe(keys.length)
  }
})
