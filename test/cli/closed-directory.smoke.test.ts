// A command on a closed directory leaves it closed, so that a script can copy or replace it at once.

import { expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { isDataDirectoryFree } from '../../dist/storage/data-directory.js'
import { ringspun, temporary } from './helpers.js'

test('a command exits only after its holder has released the directory', async () => {
  const dir = temporary()
  const cluster = await Cluster.open({ dir, partitions: 8, log: () => {} })
  await cluster.bucket('carts').put('ann', 'lamp')
  await cluster.close()
  expect(ringspun('get', 'carts', 'ann', '--dir', dir).stdout).toContain('lamp')
  expect(isDataDirectoryFree(dir)).toBe(true)
})
