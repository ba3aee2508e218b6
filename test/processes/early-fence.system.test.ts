// A successor lets other processes read the old holder's memory while it opens, unless one of its steps could
// make that memory wrong.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { openCluster } from '../../dist/owner/cluster/open-cluster.js'
import { isDataDirectoryFree } from '../../dist/storage/data-directory.js'
import { until } from '../runtime/threads/cluster-helpers.js'
import { killHolderSync, sharedDirectory } from './members.js'

const shape = { nodes: 3, threads: 0, partitions: 8, memory: 16 << 20, timeout: 60_000, log: () => {} }

test.runIf(process.platform === 'linux').each([
  ['continue while a successor recovers', { value: 'row' }],
  ['stop before a successor lowers n', { options: { n: 1, r: 1, w: 1 } }],
  ['stop before a successor repairs a store', { removed: 'node-1/objects' }],
  ['stop before a successor changes the ring', { changesRing: true }],
])('reads of the old memory %s', async (_, row) => {
  const dir = sharedDirectory()
  const reader = await Cluster.open({ conflicts: 'siblings', ...shape, dir, shared: { lingerMs: 0 } })
  onTestFinished(() => reader.close())
  const bucket = reader.bucket('rows')
  await bucket.put('key', 'row', { w: 3, dw: 3 })
  await until('memory is readable', () => bucket.getSync('key') !== undefined)

  const seen: unknown[] = []
  const { beginRequests } = LocalCluster.prototype
  const spy = vi.spyOn(LocalCluster.prototype, 'beginRequests').mockImplementation(function () {
    // Membership gossip makes this call if it arrives while the cluster is opening.
    if (row.changesRing) this.nodes.beginChange(this.ring.owners)
    seen.push(bucket.getSync('key')?.value)
    return beginRequests.call(this)
  })
  onTestFinished(() => spy.mockRestore())
  killHolderSync(dir, () => isDataDirectoryFree(dir) || undefined)
  if (row.removed !== undefined) rmSync(join(dir, row.removed), { recursive: true })
  const successor = await openCluster({ ...shape, ...row.options, dir }, undefined, { hasReaders: true })
  // The reader would spawn a holder as soon as the directory is free.
  await reader.close()
  await successor.close()
  expect(seen).toEqual([row.value])
})
