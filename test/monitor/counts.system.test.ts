// The dashboard and the metrics show the same number of keys as `count()`, or no number.

import { expect, onTestFinished, test, vi } from 'vitest'
import { ClusterKeys } from '../../dist/monitor/cluster-keys.js'
import { ClusterSource } from '../../dist/monitor/cluster-source.js'
import { metricsOf } from '../../dist/monitor/monitor.js'
import { openDatabase } from '../../dist/owner/catalog/databases.js'
import { Cluster } from '../../dist/ringspun.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

const patiently = { timeout: 60_000 }
const entries = (count: number) => Array.from({ length: count }, (_, at) => [`key ${at}`, at] as const)

async function open(options = {}) {
  const common = { nodes: 3, threads: 0, partitions: 16, timeout: 60_000, log: () => {} }
  const cluster = await Cluster.open({ ...common, ...options })
  onTestFinished(() => cluster.close())
  const source = new ClusterSource('test', cluster)
  /** Returns a bucket's count in the table and in the metrics. */
  const countsOf = (name: string) => {
    const table = source.sample().tables.find(({ title }) => title === 'Buckets')
    const cell = table?.rows.find(({ cells }) => cells[0] === name)?.cells[table.columns.indexOf('keys')]
    return [
      cell,
      new RegExp(`^ringspun_bucket_keys{bucket="${name}"} (\\d+)`, 'm').exec(metricsOf(cluster))?.[1],
    ]
  }
  return { cluster, source, countsOf }
}

test('after a restart, buckets and Redis databases are counted before anything uses them', async () => {
  const dir = temporary()
  const first = await open({ dir })
  await first.cluster.bucket('orders').putMany(entries(40))
  await openDatabase(first.cluster, 3).putMany(entries(25))
  await first.cluster.close()
  const { cluster, countsOf } = await open({ dir })
  await expect.poll(() => ['orders', '@3'].flatMap(countsOf), patiently).toEqual(['40', '40', '25', '25'])
  expect([await cluster.bucket('orders').count(), await openDatabase(cluster, 3).count()]).toEqual([40, 25])
})

test.each(['dead', 'stalled', 'isolated'])(
  'beside a %s node, there is no count until it is right',
  async (how) => {
    const { cluster, source, countsOf } = await open({ dir: temporary(), threads: how === 'stalled' ? 3 : 0 })
    const orders = cluster.bucket('orders')
    await orders.putMany(entries(10))
    await expect.poll(() => countsOf('orders'), patiently).toEqual(['10', '10'])
    if (how === 'dead') cluster.faults.kill(2, 8_000)
    else if (how === 'stalled') await cluster.faults.stall(2, 8_000)
    else cluster.faults.isolate(2)
    await expect.poll(() => countsOf('orders'), patiently).toEqual(['unknown', undefined])
    await expect.poll(() => source.sample().copies?.about, patiently).toContain('only 2 reachable')
    await orders.putMany(entries(60))
    expect(await orders.count()).toBe(60)
    expect(['unknown', '60']).toContain(countsOf('orders')[0])
    cluster.faults.heal()
    await expect.poll(() => countsOf('orders'), patiently).toEqual(['60', '60'])
  },
)

test('each of 60 buckets has its row and its count, also after many empty ones', async () => {
  const { cluster, countsOf } = await open()
  for (let at = 0; at < 70; at++) cluster.bucket(`empty-${at}`)
  for (let at = 0; at < 60; at++) await cluster.bucket(`bucket-${at}`).putMany(entries(2))
  await expect.poll(() => countsOf('bucket-59'), patiently).toEqual(['2', '2'])
})

test("the metrics have a cache's evictions and size, as its statistics do", async () => {
  const { cluster } = await open()
  const pages = cluster.cache('pages', { memory: 1 << 20 })
  for (let at = 0; at < 100; at++) await pages.set(`key ${at}`, Buffer.alloc(20_000))
  const value = (name: string) =>
    Number(new RegExp(`^ringspun_cache_${name}{cache="pages"} (\\d+)`, 'm').exec(metricsOf(cluster))?.[1])
  await vi.waitFor(() => {
    const { evictions, entries: stored, bytes } = pages.stats()
    const shown = ['evictions_total', 'entries', 'memory_bytes', 'memory_budget_bytes'].map(value)
    expect(shown).toEqual([evictions, stored, bytes, 1 << 20])
    expect(evictions).toBeGreaterThan(0)
  }, 20_000)
})

test('the key browser shows the bytes in a value as text', async () => {
  const { cluster } = await open()
  const name = 'ann'.repeat(30)
  await cluster.bucket('users').put('k', { name: Buffer.from(name), more: [Buffer.of(0xff, 0)] })
  const { siblings } = await new ClusterKeys(cluster).value('users', Buffer.from('k').toString('base64url'))
  expect(siblings[0]?.text).toContain(`name: <bytes "${name}">`)
  expect(siblings[0]?.text).toContain('<bytes 0xff00>')
})
