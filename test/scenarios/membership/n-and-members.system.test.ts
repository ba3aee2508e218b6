// A bucket's n is compared with the current members, and no stored n keeps a directory from opening.

import { once } from 'node:events'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { expect, it } from 'vitest'
import { expectRefused, openSmall } from '../../client/helpers.js'
import { folderOfFile } from '../../support/end-of-file.js'

const folder = folderOfFile('n-and-members-')
const five = { n: 5, r: 3, w: 3 }
const open = (name, options) =>
  openSmall({ dir: join(folder, name), threads: 0, timeout: 30_000, ...options })
const moved = (cluster) => expect.poll(() => cluster.admin.transfers().isChanging).toBe(false)

function begin(cluster, plan) {
  cluster.admin.plan(plan)
  return cluster.admin.commit()
}

it('refuses an n that counts a leaving node, from the commit on', async () => {
  const cluster = await open('leave', { nodes: 5 })
  const begun = begin(cluster, { leave: [5] })
  await expectRefused(() => cluster.setBucket('users', five), 'quorum-invalid')
  await begun
  await moved(cluster)
  await expectRefused(() => cluster.setBucket('users', five), 'quorum-invalid')
  expect(await cluster.setBucket('users', { n: 4 })).toMatchObject({ n: 4 })
  expect(await cluster.setBucket('carts', { n: null })).toMatchObject({ n: 3 })
})

it('refuses to commit a leave if n has risen since the plan', async () => {
  const cluster = await open('plan', { nodes: 5 })
  cluster.admin.plan({ leave: [5] })
  await cluster.setBucket('users', five)
  await expectRefused(() => cluster.admin.commit(), 'membership-invalid')
  expect(await cluster.setBucket('carts', five)).toMatchObject(five)
})

it('accepts an n that counts joining nodes, also in an attached thread and after a restart', async () => {
  const cluster = await open('join', { nodes: 3 })
  await begin(cluster, { join: 2 })
  await cluster.bucket('users', five).put('ann', 1)
  const program = `
    import(${JSON.stringify(new URL('../../../dist/index.js', import.meta.url).href)}).then(async ({ Cluster }) => {
      const attached = await Cluster.attach(require('node:worker_threads').workerData)
      await attached.bucket('carts', ${JSON.stringify(five)}).put('ann', 2)
      await attached.close()
    })`
  await once(new Worker(program, { eval: true, workerData: cluster.handle() }), 'exit')
  await cluster.close()
  const again = await open('join', { nodes: undefined })
  await moved(again)
  expect((await again.bucket('users').get('ann', { r: 5 })).value).toBe(1)
  expect((await again.bucket('carts').get('ann', { r: 5 })).value).toBe(2)
})

it('starts a change that was stored just before the process stopped', async () => {
  const cluster = await open('pending', { nodes: 4 })
  const { membership } = cluster.nodes
  membership.beginNextChange = membership.whenBegun = async () => {}
  await begin(cluster, { leave: [4] })
  await expect.poll(() => membership.history.entries.length).toBe(2)
  await cluster.close()
  const again = await open('pending', { nodes: undefined })
  await expect.poll(() => again.admin.ring().nodes.length).toBe(3)
})

it('opens a directory whose n exceeds its nodes, and warns once', async () => {
  const cluster = await open('stored', { nodes: 4 })
  await cluster.bucket('users').put('ann', 1)
  // Release 0.4.0 compared n with the number of nodes at the open.
  cluster.catalog.memberCount = () => 5
  await cluster.setBucket('users', five)
  await cluster.close()
  const logged = []
  for (let opens = 0; opens < 2; opens++) {
    const again = await open('stored', { nodes: undefined, log: (_level, text) => logged.push(text) })
    await again.admin.repair()
    expect((await again.bucket('users').get('ann', { r: 4 })).value).toBe(1)
    expect(again.status().partitionsToCopy).toBe(0)
    await again.close()
  }
  expect(logged.filter((text) => text.includes('users was stored with n = 5'))).toHaveLength(1)
})
