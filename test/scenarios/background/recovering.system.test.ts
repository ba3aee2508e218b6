// A node on a real thread publishes whether it is recovering, which keeps it out of the log shifts.

import { expect, it } from 'vitest'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

it('a restarted node is recovering for a while, and meanwhile serves the puts that need it', async () => {
  const cluster = await openCluster({ nodes: 3, dir: temporary(), conflicts: 'last-write-wins' })
  const recovering = () => [1, 2, 3].filter((node) => cluster.client.status.isRecovering(node))
  expect(recovering()).toEqual([])
  cluster.faults.kill(2)
  await until('node 2 is up', () => recovering().length > 0 && cluster.status().nodes[1].state === 'up')
  expect(recovering()).toEqual([2])
  const bucket = cluster.bucket('all', { w: 3, dw: 3 })
  await expect.poll(() => bucket.put('key', 'value')).toBeDefined()
  await until('node 2 has recovered', () => recovering().length === 0)
})
