// The wall clock moved backwards while the cluster was closed. In the next process, all nodes and gateways
// issue timestamps later than any stored one, including a node that has lost its store.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { closeStore, openStore, readMeta } from '../../../dist/runtime/threads/open-store.js'
import { encodeMeta, type Meta, metaRow } from '../../../dist/storage/meta.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const hour = 3_600_000

test('all nodes and the gateway adopt the timestamp floor of a node that is an hour ahead', async () => {
  const dir = temporary()
  const before = await openCluster({ dir })
  await before.bucket('default').put('k', 'before')
  await before.close()
  const { store } = await openStore(join(dir, 'node-2'), { kind: 'rocksdb' })
  const meta = (await readMeta(store)) as Meta
  const stampFloor = (Date.now() + hour) * 2048
  const row = { row: metaRow, value: encodeMeta({ ...meta, stampFloor }) }
  await new Promise((resolve) => store.commit([row], 'disk', resolve))
  await closeStore(store)
  rmSync(join(dir, 'node-1', 'objects'), { recursive: true })

  const cluster = await openCluster({ dir })
  const { status } = cluster.machine
  for (const node of [1, 2, 3]) expect(status.counter(node, 'stampFloor')).toBeGreaterThanOrEqual(stampFloor)
  expect(cluster.dispatcher.gateway.lastStamp).toBeGreaterThanOrEqual(stampFloor)
  await cluster.bucket('default').put('k', 'after')
  expect((await cluster.bucket('default').get('k', { r: 3 })).values).toEqual(['after'])
})
