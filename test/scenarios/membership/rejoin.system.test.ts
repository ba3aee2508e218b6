// A node that has left is removed only after a delay, during which its number must stay reserved.

import { expect, it } from 'vitest'
import { openSmall } from '../../client/helpers.js'

it('a node that joins right after another has left is not removed in its place', async () => {
  const logged = []
  const cluster = await openSmall({ nodes: 4, threads: 0, log: (_level, text) => logged.push(text) })
  for (const change of [{ leave: [2] }, { join: 1 }]) {
    cluster.admin.plan(change)
    await cluster.admin.commit()
    await expect.poll(() => cluster.admin.transfers().isChanging).toBe(false)
  }
  await expect.poll(() => logged).toContain('node 2 has left the cluster')
  await expect.poll(() => cluster.status().nodes.map(({ state }) => state)).toEqual(Array(4).fill('up'))
})
