// Tests an opening that raises n while fallbacks still store hints.

import { expect, test } from 'vitest'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { openSmall } from '../helpers.js'

test('the first count after n was raised includes the keys that existed only as hints', async () => {
  const options = { dir: temporary(), threads: 0, conflicts: 'last-write-wins', timeout: 30_000 }
  const before = await openSmall({ ...options, n: 1 })
  const entries = Array.from({ length: 200 }, (_, at) => [`user ${at}`, at])
  const hints = () => before.status().nodes.reduce((sum, node) => sum + node.hints, 0)
  before.faults.isolate(2)
  await expect.poll(() => before.bucket('users').putMany(entries), { timeout: 30_000 }).toBeDefined()
  await expect.poll(hints, { timeout: 30_000 }).toBeGreaterThan(0)
  await before.close()
  const after = await openSmall({ ...options, n: 3 })
  expect(await after.bucket('users').count()).toBe(entries.length)
})
