// The status shows the cleanup after a ring change until the former owners have deleted their copies.

import { expect, it } from 'vitest'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)

it('the cleanup after a join is visible until it is over, and resumes after a restart', async () => {
  const options = { dir: temporary(), threads: 0, conflicts: 'last-write-wins', timeout: 30_000 } as const
  const first = await openCluster({ ...options, nodes: 3 })
  await Promise.all(keys.map((key) => first.bucket('users').put(key, key, { w: 3 })))
  expect(first.status().partitionsToDelete).toBe(0)
  first.admin.plan({ join: 1 })
  await first.admin.commit()
  await until('the cleanup is pending', () => first.status().partitionsToDelete > 0, 60_000)
  await until('the transfers have ended', () => !first.admin.transfers().isChanging, 60_000)
  await first.close()

  const second = await openCluster({ ...options, nodes: 4 })
  await until('the cleanup is pending again', () => second.status().partitionsToDelete > 0)
  expect(second.admin.transfers().isChanging).toBe(false)
  await until('the cleanup has ended', () => second.status().partitionsToDelete === 0, 120_000)
  const copies = () => second.status().nodes.reduce((sum, { objects }) => sum + objects, 0)
  await expect.poll(copies).toBe(3 * keys.length)
  for (const key of keys) expect((await second.bucket('users').get(key)).value).toBe(key)
})
