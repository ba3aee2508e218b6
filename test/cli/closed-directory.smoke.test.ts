// A command on a closed directory leaves it closed, so that a script can copy or replace it at once.

import { expect, onTestFinished, test } from 'vitest'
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

test('a command leaves a holder alone that an application has asked to linger', async () => {
  const dir = temporary()
  const open = () => Cluster.open({ dir, partitions: 8, shared: true, log: () => {} })
  onTestFinished(() => void ringspun('stop', '--dir', dir))
  const before = await open()
  await before.cache('prices').set('lamp', 5)
  await before.close()
  expect(ringspun('buckets', '--dir', dir).status).toBe(0)
  const after = await open()
  expect(await after.cache('prices').get('lamp')).toBe(5)
  await after.close()
})
