// A thread may open one shared directory any number of times, as a development server does after each edit.
// The handles share one attachment, and each of them is closed separately.

import { spawnSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { type AnyCluster, Cluster, type SharedClusterOptions, type Tier } from '../../dist/index.js'
import { expectRefused } from '../client/helpers.js'
import { all, quick, temporary, until } from '../runtime/threads/cluster-helpers.js'
import { holderOf, isRunning, killHolder, sharedDirectory } from './members.js'

const patient = { timeout: 60_000 }

async function open(
  dir: string,
  more: Partial<SharedClusterOptions> = {},
  from = Cluster,
): Promise<AnyCluster> {
  const cluster = await from.open({ ...quick, dir, shared: { lingerMs: 0 }, ...more })
  onTestFinished(() => cluster.close())
  return cluster
}

test('a thread can open a directory more times than there are client slots, even with a second copy of ringspun', async () => {
  const dir = sharedDirectory()
  const copy = createRequire(import.meta.url)('../../dist/ringspun.cjs') as { Cluster: typeof Cluster }
  const handles = await Promise.all(
    Array.from({ length: 10 * limits.clientsMax }, (_, edit) =>
      open(dir, {}, edit % 2 ? Cluster : copy.Cluster),
    ),
  )
  const values = new Set<number>()
  for (const [edit, handle] of handles.entries())
    values.add(await handle.cache<number>('c', { ttl: 600_000 }).getOrSet('k', () => edit))
  expect([...values]).toEqual([0])

  const last = handles.pop() as AnyCluster
  await Promise.all(handles.map((handle) => handle.close()))
  await last.bucket('default').put('k', 1)
  const holder = holderOf(dir)
  await last.close()
  await until('the holder has exited', () => !isRunning(holder))
})

test('closing a handle stops everything that was created through it, and leaves the other handles working', async () => {
  const dir = sharedDirectory()
  const [first, second] = [await open(dir), await open(dir)]
  const [ownBucket, otherBucket] = [first.bucket<number>('default'), second.bucket<number>('default')]
  const [ownCache, otherCache] = [first.cache<number>('c'), second.cache<number>('c')]
  await ownCache.set('k', 1)
  for (let hit = 0; hit < 5; hit++) expect(await ownCache.get('k')).toBe(1)
  const [ownNews, otherNews] = [await first.subscribe('news'), await second.subscribe('news')]
  const ownEvents = all(ownBucket.watch())
  const ownLoad = expectRefused(() => ownCache.getOrSet('slow', () => new Promise(() => {})), 'closed')
  const ownWait = expectRefused(() => ownBucket.range({ from: 'x', wait: 60_000 }), 'closed')
  let isWritten = false
  void ownBucket.put('k', 1).then(() => {
    isWritten = true
  })

  const closing = first.close()
  expect(first.close()).toBe(closing)
  await closing
  expect(isWritten).toBe(true)
  await Promise.all([ownEvents, ownLoad, ownWait])
  expect(await all(ownNews)).toEqual([])
  for (const call of [
    () => ownBucket.get('k'),
    () => ownBucket.getSync('k'),
    () => ownBucket.put('k', 2),
    () => ownBucket.clear(),
    () => ownCache.get('k'),
    () => ownCache.set('k', 2),
    () => first.bucket('new').put('k', 2),
    () => first.cache('new'),
    () => first.setBucket('default', { ttl: 1 }),
    () => first.publish('news', 'x'),
    () => first.admin.flush(),
  ])
    await expectRefused(call, 'closed')

  expect((await otherBucket.get('k')).value).toBe(1)
  expect(await otherCache.get('k')).toBe(1)
  expect(await otherCache.getOrSet('slow', () => 2)).toBe(2)
  expect(second.buckets().map(({ name }) => name)).toEqual(['default'])
  await second.publish('news', 'hello')
  expect(String(Buffer.from((await otherNews.next()).value.message))).toBe('hello')
})

test('open handles move to the next holder with their own tiers, and the newest one receives the log', async () => {
  const dir = sharedDirectory()
  const watches: { name: string; isActive: boolean }[] = []
  const watching = () => watches.filter(({ isActive }) => isActive).map(({ name }) => name)
  const logged = new Set<string>()
  const openAs = async (name: string) => {
    const tier: Tier<number> = {
      get: async () => undefined,
      set: async () => {},
      delete: async () => {},
      watch: () => {
        const watch = { name, isActive: true }
        watches.push(watch)
        return () => {
          watch.isActive = false
        }
      },
    }
    const cluster = await open(dir, { log: () => logged.add(name) })
    return { cluster, bucket: cluster.bucket('default'), cache: cluster.cache('c', { tier }) }
  }
  const [oldest, newer, closed] = [await openAs('oldest'), await openAs('newer'), await openAs('closed')]
  await oldest.bucket.put('k', 1)
  await closed.cluster.close()
  expect(watching()).toEqual(['oldest', 'newer'])

  logged.clear()
  await killHolder(dir)
  for (const { bucket } of [oldest, newer]) expect((await bucket.get('k', patient)).value).toBe(1)
  // Shared memory can serve those gets before the handles have moved.
  await expect.poll(() => watches.length, patient).toBe(5)
  await expectRefused(() => closed.bucket.get('k'), 'closed')
  expect(watching()).toEqual(['oldest', 'newer'])
  await expect.poll(() => [...logged]).toEqual(['newer'])
})

test('a reloaded module keeps its cluster with the documented recipe, and leaks no listeners', () => {
  const program = fileURLToPath(new URL('./reloads.mjs', import.meta.url))
  const args = ['--expose-gc', program, join(temporary(), 'data'), sharedDirectory()]
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 })
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' })
})
