// Tests `ringspun/monitor` in an application. The metrics count the activity of all its threads.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test, vi } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { ClusterKeys } from '../../dist/monitor/cluster-keys.js'
import { metricsOf, monitorCluster } from '../../dist/monitor/monitor.js'
import { Cluster } from '../../dist/ringspun.js'
import { sharedDirectory } from '../processes/members.js'

const entry = new URL('../../dist/ringspun.js', import.meta.url).href
const program = `
import { workerData } from 'node:worker_threads'
const { Cluster } = await import(${JSON.stringify(entry)})
const cluster = await Cluster.attach(workerData)
const bucket = cluster.bucket('carts')
for (let i = 0; i < 500; i++) bucket.getSync('cart') ?? (await bucket.get('cart'))
await cluster.close()
`

test('gets, writes and siblings of every thread are counted', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 16,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const value = (name: string) => {
    const line = metricsOf(cluster)
      .split('\n')
      .find((each) => each.startsWith(`${name} `))
    return Number(line?.split(' ').at(-1))
  }
  const carts = cluster.bucket('carts', { conflicts: 'siblings' })
  // Neither write has a context, so they become siblings.
  await carts.put('cart', 'a')
  await carts.put('cart', 'b')
  expect((await carts.get('cart')).values).toHaveLength(2)
  expect(value('ringspun_get_versions_total{versions="2"}')).toBe(1)

  const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(program)}`), {
    workerData: cluster.handle(),
  })
  expect(await once(worker, 'exit')).toEqual([0])
  // A thread's counts outlive the thread.
  expect(value('ringspun_get_versions_total{versions="2"}')).toBe(501)
  expect(value('ringspun_bucket_operations_total{bucket="carts",operation="get"}')).toBe(501)
  expect(value('ringspun_bucket_operations_total{bucket="carts",operation="write"}')).toBe(2)
  expect(value('ringspun_bucket_conflicts_total{bucket="carts"}')).toBe(501)
  const timed = value('ringspun_operation_duration_seconds_count{operation="get"}')
  expect(timed).toBeGreaterThan(400)
  expect(timed).toBeLessThanOrEqual(501)

  // This delete reads the siblings internally, which does not count as an application get.
  await carts.delete('cart')
  expect(value('ringspun_bucket_operations_total{bucket="carts",operation="get"}')).toBe(501)
  expect(value('ringspun_bucket_operations_total{bucket="carts",operation="write"}')).toBe(3)
  expect((await carts.get('cart')).values).toEqual([])
})

test.each([undefined, 'socket'] as const)(
  'a process that shares the cluster reports the activity of all processes (memory: %s)',
  async (memory) => {
    const options = { dir: sharedDirectory(), memory: 16 << 20, partitions: 16, log: () => {} }
    const writer = await Cluster.open({ conflicts: 'siblings', ...options, shared: { lingerMs: 0 } })
    onTestFinished(() => writer.close())
    const cluster = await Cluster.open({ conflicts: 'siblings', ...options, shared: { lingerMs: 0, memory } })
    onTestFinished(() => cluster.close())
    await writer.bucket('carts').put('cart', 'a')
    const count = 'ringspun_bucket_operations_total{bucket="carts",operation="write"} 1\n'
    await vi.waitFor(() => expect(metricsOf(cluster)).toContain(count), 10_000)
    const monitor = await monitorCluster(cluster, { port: 0 })
    onTestFinished(() => monitor.close())
    const page = await fetch(`http://127.0.0.1:${monitor.port}/events`)
    const { value } = await (page.body as ReadableStream<Uint8Array>).getReader().read()
    expect(Buffer.from(value as Uint8Array).toString()).toContain('"wanted":3')
  },
)

test('a failed request is counted by its outcome, but an unmet condition counts as ok', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 16,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const puts = (outcome: string, count: number) =>
    `ringspun_operations_total{operation="put",outcome="${outcome}"} ${count}\n`
  const locks = cluster.bucket('locks')
  await locks.put('k', 1, { condition: 'absent' })
  await expect(locks.put('k', 2, { condition: 'absent' })).rejects.toThrow()
  await expect(locks.counter('free').add(-1, { min: 0 })).rejects.toMatchObject({ code: 'condition-failed' })
  expect(metricsOf(cluster)).toContain(puts('ok', 3) + puts('refused', 0))
  await expect(locks.set('k').add('x')).rejects.toMatchObject({ code: 'type-mismatch' })
  expect(metricsOf(cluster)).toContain(puts('ok', 3) + puts('refused', 1))
})

test('the dashboard opens on a free port, keys are shown as text, and invalid options are refused', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 16,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const carts = cluster.bucket('carts')
  await carts.put('ann', { milk: 1 }, { ttl: 60_000 })
  await carts.put('ann', new Uint8Array([0xff]))
  const keys = new ClusterKeys(cluster)
  expect(await keys.buckets()).toContain('carts')
  const page = await keys.keys('carts', 'a')
  expect(page).toMatchObject({ keys: [{ text: 'ann' }], cursor: undefined })
  const { siblings, expiresAt } = await keys.value('carts', page.keys[0]?.id as string)
  expect(siblings.map(({ text }) => text).sort()).toEqual(['0xff', '{ milk: 1 }'])
  const alike = [1, '1', Buffer.from('1'), '0xff', Buffer.from('0xff'), Buffer.from([255]), null, 'null']
  for (const value of alike) await cluster.bucket('alike').put('k', value)
  const shown = await keys.value('alike', (await keys.keys('alike', '')).keys[0]?.id as string)
  expect(new Set(shown.siblings.map(({ text, type }) => text + type)).size).toBe(alike.length)
  expect(expiresAt).toBeGreaterThan(Date.now())
  await expect(keys.keys('others', '')).rejects.toMatchObject({ code: 'bucket-invalid' })
  await expect(monitorCluster(cluster, { port: 0, keys: true })).rejects.toThrow(/needs a password/)

  const monitor = await monitorCluster(cluster, { port: 0 })
  const answer = await fetch(`http://127.0.0.1:${monitor.port}/metrics`)
  expect(await answer.text()).toMatch(/^ringspun_node_objects\{node="1"\} \d+$/m)
  await expect(monitorCluster(cluster, { port: monitor.port })).rejects.toMatchObject({
    code: 'address-in-use',
  })
  await monitor.close()
  await expect(monitorCluster(cluster, { prot: 1 } as never)).rejects.toMatchObject({
    code: 'option-unknown',
  })
  for (const wrong of [{ host: '' }, { host: null }, { names: 'host' }, { names: [1] }])
    await expect(monitorCluster(cluster, wrong as never)).rejects.toMatchObject({ code: 'option-invalid' })
  await expect(monitorCluster({} as never)).rejects.toMatchObject({ code: 'option-invalid' })
  expect(() => metricsOf(undefined as never)).toThrow('cluster must be the result of Cluster.open')
})

test('caches have their own metrics', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 16,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const cache = cluster.cache('pages')
  await cache.getOrSet('a', () => 'A')
  await cache.getOrSet('b', () => Promise.reject(new Error('down'))).catch(() => {})
  await cache.get('c')
  const lines = metricsOf(cluster).split('\n')
  expect(lines).toContain('ringspun_cache_calls_total{cache="pages",answer="miss"} 3')
  expect(lines).toContain('ringspun_cache_loads_total{cache="pages",outcome="ok"} 1')
  expect(lines).toContain('ringspun_cache_loads_total{cache="pages",outcome="failed"} 1')
  expect(lines.filter((line) => line.includes('@'))).toEqual([])
})

test('transactions are counted by outcome', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 16,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const keys = [[cluster.bucket('bank', { exact: true }), 'a']] as const
  for (let time = 0; time < 3; time++) await cluster.update(keys, () => [1], { id: 'once' })
  const lines = metricsOf(cluster).split('\n')
  expect(lines).toContain('ringspun_transactions_total{outcome="committed"} 1')
  expect(lines).toContain('ringspun_transactions_total{outcome="replayed"} 2')
  expect(lines.filter((line) => line.includes('@'))).toEqual([])
})

test('caches beyond the limit of named ones are counted together', async () => {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    nodes: 3,
    memory: 16 << 20,
    partitions: 16,
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const count = 3 * limits.bucketsNamedMax
  for (let at = 0; at < count; at++) await cluster.cache(`cache-${at}`).getOrSet('key', () => at)
  const loads = metricsOf(cluster).match(/^ringspun_cache_loads_total.*"ok".*$/gm) ?? []
  expect(loads.at(-1)).toContain('cache="(others)"')
  expect(loads.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)).toBe(count)
})
