// Calls that return a promise leave their fsyncs to other threads, and stay in order with `cluster.bucket()`.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { readJson } from '../../dist/storage/json-files.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { expectRefused, openSmall } from './helpers.js'
import { openHost, startHome } from './home/hosts.js'

const patient = { timeout: 60_000 }

function spyOn(name: 'fsync' | 'fsyncSync') {
  const spy = vi.spyOn(fs, name)
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
  return spy
}

/** Resolves with the callback of the next background fsync, which hangs until it is called. */
function nextFsync(): Promise<(error: Error | null) => void> {
  return new Promise((resolve) => spyOn('fsync').mockImplementationOnce((_file, done) => resolve(done)))
}

async function open() {
  const dir = temporary()
  const cluster = await openSmall({ dir, nodes: 1 })
  return { cluster, stored: () => readJson(join(dir, 'buckets.json')) }
}

test('no call that returns a promise fsyncs on the thread of the application', async () => {
  const { cluster } = await open()
  const { admin } = cluster
  const [carts, stock] = [cluster.bucket('carts'), cluster.bucket('stock', { exact: true })]
  const cache = cluster.cache('pages', { keep: 'restart' })
  const blocking = spyOn('fsyncSync')
  const calls = {
    'first put': () => carts.put('a', 1, patient),
    clear: () => carts.clear().then(() => carts.clear()),
    'cache.clear': () => cache.clear(),
    counter: () => stock.counter('c').add(1, patient),
    lock: () => cluster.lock('a', () => {}, patient),
    transaction: () =>
      cluster.update(
        [
          [stock, 'a'],
          [stock, 'b'],
        ],
        () => [1, 2],
        { ...patient, id: 'first' },
      ),
    setBucket: () => cluster.setBucket('users', { conflicts: 'last-write-wins', indexes: { age: ['age'] } }),
    makeExact: () => admin.makeExact('users'),
    dropBucket: () => admin.dropBucket('stock'),
    queues: () => bullmq(cluster),
    backup: () => admin.backup(join(temporary(), 'backup')),
    join: async () => {
      admin.plan({ join: 1 })
      await admin.commit()
      await expect.poll(() => admin.transfers().isChanging, patient).toBe(false)
    },
    close: () => cluster.close(),
  }
  for (const [name, call] of Object.entries(calls)) {
    await call()
    expect(blocking.mock.calls.length, name).toBe(0)
  }
}, 120_000)

test('a clear takes effect only once it is on disk, and cluster.bucket() completes it first', async () => {
  const { cluster, stored } = await open()
  const bucket = cluster.bucket('a')
  await bucket.put('k', 1, patient)
  const hanging = nextFsync()
  const cleared = bucket.clear()
  const release = await hanging
  expect(await cluster.bucket('a').has('k', patient)).toBe(true)
  const changed = cluster.setBucket('a', { clockEntries: 5, ttl: 600_000 })
  cluster.bucket('a', { clockEntries: 6 })
  const wanted = { a: { generation: 1, clockEntries: 6, ttl: 600_000 } }
  expect(stored()).toMatchObject(wanted)
  release(null)
  await Promise.all([cleared, changed])
  expect(await bucket.has('k', patient)).toBe(false)
  expect(stored()).toMatchObject(wanted)
})

test('a write uses the properties of an unawaited setBucket, and is refused if they cannot be stored', async () => {
  const { cluster, stored } = await open()
  const bucket = cluster.bucket('a', { conflicts: 'last-write-wins' })
  await Promise.all([cluster.setBucket('a', { ttl: 600_000 }), bucket.put('first', 1, patient)])
  expect((await bucket.get('first', patient)).expiresAt).toBeGreaterThan(0)

  void nextFsync().then((done) => done(new Error('EIO')))
  await Promise.all([
    expectRefused(() => cluster.setBucket('a', { ttl: 0 }), 'storage-unavailable'),
    expectRefused(() => bucket.put('second', 1, patient), 'storage-unavailable'),
  ])
  expect([bucket.properties.ttl, await bucket.has('second', patient)]).toEqual([600_000, false])
  expect(stored()).toMatchObject({ a: { ttl: 600_000 } })
})

test('close stores an unawaited change of home before the replicator writes its last checkpoint', async () => {
  const cluster = await openHost(startHome(), 'closing')
  const { home, catalog } = cluster
  const closeHome = home.close.bind(home)
  let homed: string[] = []
  home.close = () => {
    homed = catalog.homed()
    return closeHome()
  }
  const changes = [cluster.setBucket('a', { ttl: 600_000 }), cluster.setBucket('b', { home: 'all' })]
  await Promise.all([...changes, cluster.close()])
  expect(homed).toContain('b')
})

test('a bucket is still replicated after a failed attempt to remove its home', async () => {
  const cluster = await openHost(startHome(), 'staying')
  cluster.bucket('b', { home: 'all' })
  const { store } = cluster.catalog
  const first = cluster.setBucket('b', { clockEntries: 40 })
  vi.spyOn(store, 'save').mockImplementationOnce(() => {
    throw new Error('EIO')
  })
  await Promise.all([first, expect(cluster.setBucket('b', { home: 'none' })).rejects.toThrow('EIO')])
  expect(cluster.core.current.homes.has('b')).toBe(true)
})
