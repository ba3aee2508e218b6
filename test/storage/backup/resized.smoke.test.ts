// A backup of a cluster that has grown or shrunk restores as that cluster, and opens with the same options.

import { join } from 'node:path'
import { expect, test } from 'vitest'
import { checkBackup } from '../../../dist/cli/recovery/backup-file.js'
import { restoreTo } from '../../../dist/cli/recovery/restore.js'
import { backupOf } from '../../../dist/client/operator/backup.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { salvageDirectory } from '../../../dist/owner/operator/salvage/salvage.js'
import { writeAtomically } from '../../../dist/storage/atomic-file.js'
import { openCluster, refusalOf, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const MiB = 1024 * 1024
const options = { nodes: 2, n: 1, partitions: 4, threads: 0, memory: 8 * MiB, timeout: 60_000 }
const open = (dir: string) => openCluster({ ...options, dir })

async function backUp(cluster: LocalCluster): Promise<string> {
  const file = join(temporary(), 'shop.rsb')
  await writeAtomically(file, backupOf(cluster))
  return file
}

test.each([
  { change: 'grown', plan: { join: 1 }, nodes: 3 },
  { change: 'shrunk', plan: { leave: [1] }, nodes: 1 },
])(
  'a cluster that has $change is restored with its current size and its initial options',
  async ({ plan, nodes }) => {
    const [dir, restoredDir] = [temporary(), temporary()]
    // This budget needs both of the initial nodes.
    const cartsOf = (cluster: LocalCluster) => cluster.bucket('carts', { memory: 10 * MiB })
    const source = await open(dir)
    await cartsOf(source).put('ann', 'tea')
    source.admin.plan(plan)
    await source.admin.commit()
    const duringChange = await backUp(source)
    await until('the change is complete', () => !source.admin.transfers().isChanging)
    const afterChange = await backUp(source)
    await source.close()

    await restoreTo(restoredDir, afterChange, { log: () => {} })
    expect(await refusalOf({ ...options, dir: restoredDir, nodes: 4 })).toMatchObject({
      code: 'data-dir-layout',
    })
    const restored = await open(restoredDir)
    expect(restored.admin.ring().nodes).toHaveLength(nodes)
    expect((await cartsOf(restored).get('ann')).value).toBe('tea')

    const head = { nodesAtFirst: 2, options: { nodes } }
    for (const file of [duringChange, await backUp(restored)])
      expect(await checkBackup(file)).toMatchObject({ head })
    expect(await salvageDirectory(dir, {})).toMatchObject({ head })
  },
)
