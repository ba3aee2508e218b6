// The adapters keep a cache's behavior during faults and restarts.

import { readFileSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { openSmall, small } from '../client/helpers.js'
import { openHost, startHome } from '../client/home/hosts.js'
import { holderOf, sharedDirectory } from '../processes/members.js'
import { until } from '../runtime/threads/cluster-helpers.js'
import { type Adapted, adapters, libraries } from './cache-stores.js'

const home = startHome()
const keys = Array.from({ length: 60 }, (_, index) => `users:${index}`)
const setAll = (store: Adapted, value: string) => Promise.all(keys.map((key) => store.set(key, value)))

async function expectAll(store: Adapted, value: string | undefined): Promise<void> {
  expect(await Promise.all(keys.map((key) => store.get(key)))).toEqual(keys.map(() => value))
}

/** Makes every kind of change, starting from the value 'old'. The reader has its own cache object. */
async function exercise(store: Adapted, reader: Adapted): Promise<void> {
  await expectAll(reader, 'old')
  await setAll(store, 'new')
  await expectAll(reader, 'new')
  await Promise.all(keys.map((key) => store.delete(key)))
  await expectAll(reader, undefined)
  await setAll(store, 'cleared')
  await store.clear()
  await expectAll(reader, undefined)
  await setAll(store, 'last')
  await expectAll(reader, 'last')
}

describe.each(libraries)('%s on a cache', (library) => {
  const adapt = adapters[library]

  test.runIf(process.platform === 'linux')('calls continue while the holder is stopped', async () => {
    const dir = sharedDirectory()
    const cluster = await Cluster.open({ ...small, dir, shared: { lingerMs: 0 } })
    const holder = holderOf(dir)
    onTestFinished(async () => {
      process.kill(holder, 'SIGCONT')
      await cluster.close()
    })
    const [store, reader] = [adapt(cluster.cache('users')), adapt(cluster.cache('users'))]
    await setAll(store, 'old')
    process.kill(holder, 'SIGSTOP')
    await until('the holder has stopped', () => /\) T /.test(readFileSync(`/proc/${holder}/stat`, 'latin1')))
    await exercise(store, reader)
    process.kill(holder, 'SIGCONT')
    await cluster.bucket('probe').put('key', 'value')
    await expectAll(reader, 'last')
  })

  test('calls continue while a node stalls', async () => {
    const cluster = await openSmall({ threads: 3, timeout: 1_000 })
    const [store, reader] = [adapt(cluster.cache('users')), adapt(cluster.cache('users'))]
    await setAll(store, 'old')
    // A call that needed the node would exceed its timeout.
    await cluster.faults.stall(1, 3_000)
    await exercise(store, reader)
    await cluster.bucket('probe').put('key', 'value', { w: 3, pw: 3, timeout: 60_000 })
    await expectAll(reader, 'last')
  })

  test("with keep: 'restart', values and clears survive a restart", async () => {
    const dir = sharedDirectory()
    const run = async (use: (store: Adapted) => Promise<unknown>) => {
      const cluster = await Cluster.open({ ...small, dir })
      await use(adapt(cluster.cache('users', { keep: 'restart' }))).finally(() => cluster.close())
    }
    await run(async (store) => {
      await store.set('cleared', 'old')
      await Promise.all([store.clear(), setAll(store, 'kept')])
    })
    await run(async (store) => {
      await expectAll(store, 'kept')
      expect(await store.get('cleared')).toBeUndefined()
    })
  })

  test("with home: 'all', sets, deletes and clears remove the values of other hosts", async () => {
    const open = async (host: string) => {
      const cluster = await openHost(home, `${library}-${host}`, { nodes: 1, threads: 0, partitions: 4 })
      return adapt(cluster.cache(library, { home: 'all' }))
    }
    const [here, there] = [await open('a'), await open('b')]
    for (const change of [() => here.set('key', 'new'), () => here.delete('key'), () => here.clear()]) {
      await there.set('key', 'old')
      expect(await there.get('key')).toBe('old')
      await change()
      await expect.poll(() => there.get('key'), { timeout: 60_000 }).toBeUndefined()
    }
  })

  test('entries stay within the memory budget', async () => {
    const memory = 2 ** 20
    const cache = (await openSmall()).cache('users', { memory })
    const store = adapt(cache)
    for (let key = 0; key < 1_000; key++) await store.set(`users:${key}`, 'x'.repeat(4_000))
    await expect.poll(() => cache.stats().evictions).toBeGreaterThan(0)
    await expect.poll(() => cache.stats().bytes).toBeLessThanOrEqual(memory)
  })
})
