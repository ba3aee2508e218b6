// A restore writes every replica itself, without the help of anti-entropy or read repair.

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { quick, temporary } from '../../runtime/threads/cluster-helpers.js'
import { buildWithoutAntiEntropy } from '../../support/without-anti-entropy.mjs'

const golden = fileURLToPath(new URL('../../fixtures/backup-1.rsb', import.meta.url))

test('all replicas are equal after a restore onto five nodes', async () => {
  const dist = await buildWithoutAntiEntropy(temporary())
  const { Cluster } = await import(`${dist}/index.js`)
  const { restoreTo } = await import(`${dist}/cli/recovery/restore.js`)
  const dir = join(temporary(), 'new')
  const options = { ...quick, nodes: 5, partitions: 8 }
  await restoreTo(dir, golden, options)
  const cluster = await Cluster.open({ conflicts: 'siblings', ...options, dir })
  onTestFinished(() => cluster.close())
  // A node that was slow receives its writes later, from hints.
  await expect.poll(() => cluster.verify({ deep: true })).toMatchObject({ equal: true })
  expect(cluster.status()).toMatchObject({ readRepairs: 0, nodes: Array(5).fill({ compared: 0 }) })
  expect((await cluster.bucket('carts').get('ann')).values).toEqual([['bread'], ['milk']])
})
