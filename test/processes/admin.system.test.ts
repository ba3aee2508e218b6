// Tests `cluster.admin` in a process that shares the cluster, and in an attached thread.

import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { Writable } from 'node:stream'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { restoreTo } from '../../dist/cli/recovery/restore.js'
import { Cluster } from '../../dist/index.js'
import { expectRefused } from '../client/helpers.js'
import { openCluster, quick, temporary, until } from '../runtime/threads/cluster-helpers.js'
import { holderOf, isRunning, sharedDirectory } from './members.js'

async function openShared(memory?: 'socket') {
  const dir = sharedDirectory()
  const cluster = await Cluster.open({ ...quick, dir, shared: { lingerMs: 0, memory } })
  onTestFinished(() => cluster.close())
  return { dir, cluster }
}

test('a backup of a shared cluster restores its buckets and their properties', async () => {
  const { cluster } = await openShared()
  const entries = Array.from({ length: 500 }, (_, index) => [`k${index}`, index] as const)
  await cluster.bucket<number>('orders', { conflicts: 'last-write-wins', ttl: 3_600_000 }).putMany(entries)
  await cluster.cache('pages').set('k', 1)
  const place = temporary()
  const report = await cluster.admin.backup(createWriteStream(join(place, 'shop.rsb')))
  expect(report.keys).toBe(500)

  await restoreTo(join(place, 'data'), join(place, 'shop.rsb'), { log: () => {} })
  const orders = (await openCluster({ dir: join(place, 'data') })).bucket('orders')
  expect(orders.properties).toMatchObject({ conflicts: 'last-write-wins', ttl: 3_600_000 })
  const found = await orders.getMany(entries.map(([key]) => key))
  expect(found.map(({ value }) => value)).toEqual(entries.map(([, value]) => value))
})

test('every other admin call works over the socket, or names the command to use', async () => {
  const { dir, cluster } = await openShared('socket')
  const { admin } = cluster
  await cluster.bucket('default').put('k', 1, { w: 3, dw: 0 })
  await admin.flush()
  expect(await admin.repair({ deep: true })).toMatchObject({ equal: true })
  await admin.pauseHints(2)
  expect(await admin.hints()).toContainEqual(expect.objectContaining({ owner: 2, paused: true }))
  await admin.dropHints(2)
  await admin.resumeHints(2)
  expect(await admin.hints()).toEqual([])
  await expectRefused(() => admin.pauseHints(9), 'option-invalid')
  await expectRefused(() => admin.dropHints((() => 2) as never), 'option-invalid')
  await expectRefused(() => admin.backup(7 as never), 'option-invalid')
  for (const method of ['ring', 'plan', 'commit', 'transfers'] as const) {
    const { message } = await expectRefused(admin[method], 'owner-only')
    expect(message).toContain(`ringspun ${method} --dir`)
  }

  // Closing the cluster aborts a backup whose stream has stalled, so the backup does not keep the holder
  // running.
  const stalled = new Writable({ highWaterMark: 1, write: () => stalled.emit('written') })
  const backup = expectRefused(() => admin.backup(stalled), 'closed')
  await once(stalled, 'written')
  const holder = holderOf(dir)
  await cluster.close()
  await backup
  await until('the holder has exited', () => !isRunning(holder))
})

test('an attached thread can flush and create a backup', async () => {
  const place = temporary()
  const cluster = await openCluster({ dir: join(place, 'data') })
  await cluster.bucket('default').put('k', 1)
  const program = `
    const { parentPort, workerData: { library, handle, file } } = require('node:worker_threads')
    import(library).then(async ({ Cluster }) => {
      const cluster = await Cluster.attach(handle)
      await cluster.admin.flush()
      parentPort.postMessage(await cluster.admin.backup(require('node:fs').createWriteStream(file)))
      await cluster.close()
    })`
  const library = new URL('../../dist/ringspun.js', import.meta.url).href
  const workerData = { library, handle: cluster.handle(), file: join(place, 'shop.rsb') }
  const worker = new Worker(program, { eval: true, workerData })
  const [[report]] = await Promise.all([once(worker, 'message'), once(worker, 'exit')])
  expect(report).toMatchObject({ keys: 1 })
})
