// Application threads that use `Cluster.attach`. Each has its own connection to the nodes, and gets the same
// notifications as the owning thread.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { compileFunction } from 'node:vm'
import { expect, test } from 'vitest'
import type * as library from '../../../dist/index.js'
import {
  type BucketProperties,
  Cluster,
  type ClusterHandle,
  type ClusterStatus,
} from '../../../dist/index.js'
import { openCluster, quick, temporary } from '../../runtime/threads/cluster-helpers.js'
import { attachedWorkers, CommandWorker } from './attached-workers.js'

test('three threads read and write the same keys, each over its own connection', async () => {
  const { cluster, hands } = await attachedWorkers(3, { dir: temporary(), dw: 0 })
  const bucket = cluster.bucket<string>('default')
  const [one, two, three] = hands as [CommandWorker, CommandWorker, CommandWorker]
  expect(await one.do('put', { key: 'k', value: 'one', options: { w: 3 } })).toBe(3)
  expect(await two.do('get', { key: 'k' })).toBe('one')
  expect((await bucket.get('k')).value).toBe('one')
  await bucket.put('k', 'two', { w: 3 })
  expect(await three.do('get', { key: 'k' })).toBe('two')
  // Reads from shared memory a write that another thread has just made.
  await three.do('get', { key: 'k', options: { r: 3 } })
  expect(await three.do('getSync', { key: 'k' })).toBe('two')
  const status = async () => (await two.do('status')) as ClusterStatus
  expect((await status()).id).toBe(cluster.status().id)
  await expect.poll(async () => (await status()).nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up'])
})

/**
 * Loads the library a second time, as Jest does for each test file: with a `process` object that receives no
 * events.
 */
function loadAgain(): typeof library {
  const path = fileURLToPath(new URL('../../../dist/ringspun.cjs', import.meta.url))
  const names = ['exports', 'require', 'module', '__filename', '__dirname', 'process']
  const module = { exports: {} }
  const deaf = Object.create(process, { on: { value: () => process } })
  const load = compileFunction(readFileSync(path, 'utf8'), names)
  load(module.exports, createRequire(path), module, path, dirname(path), deaf)
  return module.exports as typeof library
}

test('a thread finds its cluster in an application that has loaded the library twice', async () => {
  const clusters = await Promise.all(
    [{ Cluster }, loadAgain()].map((copy) => copy.Cluster.open({ ...quick, nodes: 1 })),
  )
  const hands = clusters.map((cluster) => new CommandWorker(cluster.handle()))
  for (const [i, cluster] of clusters.entries()) {
    await cluster.bucket('default').put('k', i)
    await hands[i]?.do('attach')
    expect(await hands[i]?.do('get', { key: 'k' })).toBe(i)
    await cluster.close()
  }
})

/** Resolves when that thread has the bucket's new r. */
async function heard(hand: CommandWorker, r: number): Promise<void> {
  const known = async () => ((await hand.do('properties', { name: 'carts' })) as BucketProperties).r
  await expect.poll(known, { interval: 5 }).toBe(r)
}

test('any thread can set the properties of a bucket, and they take effect in all threads', async () => {
  const { cluster, hands } = await attachedWorkers(2)
  const [one, two] = hands as [CommandWorker, CommandWorker]
  await one.do('setBucket', { name: 'carts', properties: { r: 1 } })
  expect(cluster.bucket('carts').properties.r).toBe(1)
  await heard(two, 1)
  await cluster.setBucket('carts', { r: 3 })
  await heard(one, 3)
  await heard(two, 3)
  expect(await one.say('setBucket', { name: 'carts', properties: { n: 9 } })).toEqual({
    code: 'quorum-invalid',
  })
})

test('after a close, requests on either side fail with a clear error', async () => {
  const { cluster, hands } = await attachedWorkers(1)
  const handle = cluster.handle()
  await cluster.close()
  const [hand] = hands as [CommandWorker]
  // The close notification uses a different channel than the request, and may arrive a moment later.
  let said = await hand.say('get', { key: 'k' })
  for (let i = 0; i < 1_000 && said.code !== 'closed'; i++) said = await hand.say('get', { key: 'k' })
  expect(said).toEqual({ code: 'closed' })
  expect(await hand.say('attach')).toEqual({ code: 'closed' })
  const late = new CommandWorker(handle)
  expect(await late.say('attach')).toEqual({ code: 'closed' })
  expect(() => cluster.handle()).toThrow('closed')
})

test('attach refuses a handle of another version, a malformed handle, and a handle used in the owning thread', async () => {
  const cluster = await openCluster()
  const handle = cluster.handle()
  // The owning thread refuses every handle with the same code, so only the message shows which check failed.
  for (const [wrong, reason] of [
    [{ ...handle, version: '0.0.0' }, 'comes from ringspun 0.0.0'],
    [{ ...handle, format: 99 }, 'format 99'],
    [{ ...handle, process: process.ppid }, `comes from process ${process.ppid}`],
    [{ ...handle, thread: 'x' }, 'is malformed'],
    [{ kind: 'other' }, 'must be the result of cluster.handle()'],
    [undefined, 'must be the result of cluster.handle()'],
    ['handle', 'must be the result of cluster.handle()'],
    [handle, 'this thread opened the cluster itself'],
  ] as const) {
    await expect(Cluster.attach(wrong as ClusterHandle)).rejects.toMatchObject({
      code: 'handle-invalid',
      message: expect.stringContaining(reason),
    })
  }
  const elsewhere = new CommandWorker({ ...handle, name: 'another' })
  expect(await elsewhere.say('attach')).toEqual({ code: 'closed' })
})
