// Life-cycle events that concern only a few calls, and so are not columns of the matrix.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '../../dist/index.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { holderOf, killHolder, options, sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

const quiet = { ...options, log: () => {} }

test.each([
  ['missing', 'none'],
  ['too long', 't'.repeat(100)],
])('a shared directory with a long path opens although TMPDIR is %s', async (_, name) => {
  const base = temporary()
  vi.stubEnv('TMPDIR', join(base, name))
  onTestFinished(() => void vi.unstubAllEnvs())
  const dir = join(base, 'd'.repeat(100))
  const cluster = await Cluster.open({ ...quiet, dir, shared: true })
  onTestFinished(() => cluster.close().then(async () => void (await killHolder(dir))))
  expect(await cluster.bucket('default').has('a', { timeout: 60_000 })).toBe(false)
})

test('close stops waiting for a node to restart once it finds the directory deleted', async () => {
  const dir = temporary()
  const cluster = (await Cluster.open({ ...quiet, dir })) as LocalCluster
  const drainAll = vi.spyOn(cluster.machine, 'drainAll')
  rmSync(dir, { recursive: true, force: true, maxRetries: 5 })
  cluster.faults.kill(1)
  await cluster.close().catch((error) => expect(error.code).toBe('storage-failed'))
  const [canRestart] = drainAll.mock.lastCall as [() => boolean]
  expect(canRestart()).toBe(false)
})

test('a client that closes right after opening a persistent cache leaves its entries alone', async () => {
  const given = { ...quiet, dir: sharedDirectory(), shared: { lingerMs: 0 } }
  const cluster = await Cluster.open(given)
  onTestFinished(() => cluster.close())
  const cache = cluster.cache('pages', { keep: 'restart' })
  await cache.invalidate('tag')
  await cache.set('a', 1)
  const brief = await Cluster.open(given)
  brief.cache('pages')
  await brief.close()
  expect(await cache.get('a')).toBe(1)
})

test('the calls that take no timeout settle while the holder hangs', async () => {
  const dir = sharedDirectory()
  const cluster = await Cluster.open({ ...quiet, dir, shared: { lingerMs: 0, memory: 'socket' } })
  onTestFinished(() => cluster.close())
  const cache = cluster.cache('pages', { timeout: 120_000 })
  const holder = holderOf(dir)
  expect(holder).toBeGreaterThan(0)
  process.kill(holder, 'SIGSTOP')
  onTestFinished(() => void process.kill(holder, 'SIGCONT'))
  const changes = [
    cache.set('a', 1),
    cache.delete('b'),
    cache.invalidate('tag'),
    cluster.bucket('default').clear({ timeout: 100 }),
    cluster.setBucket('orders', { ttl: 1_000 }),
  ]
  await Promise.all([
    ...changes.map((change) => expect(change).rejects.toMatchObject({ code: 'deadline' })),
    expect(cache.getOrSet('c', () => 'loaded')).resolves.toBe('loaded'),
  ])
})
