// The dashboard describes the caches, buckets and home that an application uses, and nothing else.

import { expect, onTestFinished, test, vi } from 'vitest'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { ClusterSource } from '../../dist/monitor/cluster-source.js'
import { Cluster } from '../../dist/ringspun.js'
import { hasNats, startNats } from '../adapters/nats-servers.js'
import { sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

/** Opens a cluster. Each call of `view` takes a sample one second after the last, so rates equal counts. */
async function monitored(options = {}) {
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    threads: 0,
    partitions: 16,
    timeout: 30_000,
    log: () => {},
    ...options,
  })
  onTestFinished(() => cluster.close())
  const source = new ClusterSource('test', cluster)
  let seconds = 0
  const view = () => {
    const clock = vi.spyOn(performance, 'now').mockReturnValue(1000 * seconds++)
    const sample = source.sample()
    clock.mockRestore()
    return {
      ...sample,
      tiles: Object.fromEntries(sample.tiles.map((tile) => [tile.label, tile])),
      tables: Object.fromEntries(
        sample.tables.map(({ title, rows }) => [title, rows.map(({ cells }) => cells)]),
      ),
      panels: source.panels.map(({ title }) => title).filter((title) => !sample.hiddenPanels.includes(title)),
    }
  }
  view()
  return { cluster, view }
}

test.each(['in the process', 'through a socket'])('each call of a cache is one request, %s', async (how) => {
  const shared = { lingerMs: 0, memory: 'socket' }
  const { cluster, view } = await monitored(
    how === 'in the process' ? {} : { dir: sharedDirectory(), shared },
  )
  const cache = cluster.cache('pages', { ttl: 3_600_000 })
  for (let call = 0; call < 30; call++) await cache.getOrSet(`key ${call % 10}`, () => 'page')
  for (let call = 0; call < 5; call++) await cache.set(`key ${call}`, 'new')
  const { tiles, tables, panels, values, copies } = view()
  expect(tiles['Requests per second'].value).toBe('35')
  expect(values.slice(0, 3)).toEqual([30, 5, 0])
  expect(tiles['Nodes up'].about).toBe('1 replica per cache entry')
  expect(Object.keys(tiles).join()).not.toMatch(/latency|host/)
  expect(Object.keys(tables)).toEqual(['Caches', 'Nodes'])
  expect(panels).toEqual(['Requests', 'Caches', 'Memory and disk'])
  expect(copies.wanted).toBe(1)
})

test('the replicas are those of the buckets that exist, not the default', async () => {
  const { cluster, view } = await monitored({ conflicts: 'last-write-wins' })
  expect(view().copies).toBeUndefined()
  await cluster.bucket('pairs', { n: 2 }).put('key', 1)
  const { tiles, panels } = view()
  expect(tiles['Nodes up'].about).toBe('2 replicas per bucket key')
  expect(panels).toContain('Write latency')
  expect(panels.join()).not.toMatch(/Caches|siblings|hosts/)

  cluster.bucket('idle', { conflicts: 'siblings' })
  cluster.cache('pages')
  expect(view().tiles['Nodes up'].about).toBe('2 to 3 replicas per bucket key, 1 per cache entry')
  expect(view().tables.Buckets.map(([name, n]) => `${name} ${n}`)).toEqual(['pairs 2', 'idle 3'])
  expect(view().panels).toContain('Gets with siblings')
  await cluster.admin.dropBucket('pairs')
  expect(view().copies.wanted).toBe(3)
})

test('caches and buckets beyond the limit of named ones are still counted', async () => {
  const { cluster, view } = await monitored()
  for (let at = 0; at < 100; at++) await cluster.cache(`cache-${at}`).set('key', at)
  const { tiles, tables } = view()
  expect([tiles['Requests per second'].value, tables.Buckets]).toEqual(['100', undefined])
  for (let at = 0; at < 100; at++) cluster.bucket(`bucket-${at}`)
  view()
  for (let at = 0; at < 100; at++) await cluster.bucket(`bucket-${at}`).put('key', at)
  const rows = view().tables.Buckets
  expect(rows.at(-1).slice(0, 6)).toEqual(['all others', '–', 'unknown', '–', '0', '100'])
  expect(rows[0].slice(0, 6)).toEqual(['bucket-0', '3', expect.any(String), '–', 'at least 0', 'at least 0'])
})

test.runIf(hasNats)('a host shows its readiness, its lag and the keys that it has not uploaded', async () => {
  const nats = await startNats()
  const home = jetstream({ name: 'shop', closeTimeoutMs: 0, connect: () => nats.connect() })
  const { cluster, view } = await monitored({ dir: temporary(), home })
  await cluster.cache('pages', { home: 'all' }).delete('key')
  await expect.poll(() => view().tiles['This host'].value).toBe('ready')
  expect(view().panels).toEqual(['Requests', 'Caches', 'Memory and disk', 'Replication between hosts'])

  const carts = cluster.bucket('carts', { home: 'all' })
  await carts.put('ann', 'milk', { home: true })
  await expect.poll(() => view().tiles['Keys to upload'].value).toBe('0')
  await nats.kill(0)
  await carts.put('bob', 'tea')
  await expect
    .poll(() => view().tiles)
    .toMatchObject({
      'This host': { about: 'cannot reach the home' },
      'Replication lag': { isAlarming: true },
      'Keys to upload': { value: expect.stringMatching(/^[1-9]/), isAlarming: true },
    })
  expect(view().notices.join()).toContain('The home is unreachable')
})

test('the status and the dashboard show an isolated node until it is reconnected', async () => {
  const { cluster, view } = await monitored({ nodes: 3 })
  await cluster.bucket('orders').put('first', 1)
  cluster.faults.isolate(2)
  expect(cluster.status().nodes.map(({ isolated }) => isolated)).toEqual([false, true, false])
  expect(view()).toMatchObject({
    notices: ['Node 2 is isolated from the other nodes. Buckets use the other nodes.'],
    events: ['Node 2 is isolated.'],
    copies: { wanted: 3, fewest: 2 },
    tiles: { 'Nodes up': { value: '2 of 3' } },
  })
  cluster.faults.heal()
  expect(view()).toMatchObject({ notices: [], events: ['Node 2 is reconnected.'], copies: { fewest: 3 } })
})

test('an outage is reported as one, with its failures and without a latency', async () => {
  const { cluster, view } = await monitored({ nodes: 3, timeout: 300 })
  const orders = cluster.bucket('orders')
  for (const node of [2, 3]) cluster.faults.kill(node, 60_000)
  await expect.poll(() => view().tiles['Nodes up'].value).toBe('1 of 3')
  await expect(orders.put('first', 1)).rejects.toThrow()
  const { notices, tiles } = view()
  expect(notices[0]).toBe('Requests fail, because too few nodes are reachable for the bucket orders.')
  expect(notices.join()).not.toContain('use the other nodes')
  expect(tiles).toMatchObject({
    'Requests per second': { value: '1' },
    'Failures per second': { value: '1', isAlarming: true },
    'Write latency, p99': { value: '–' },
  })
})

test('a write whose condition is not met and a listing each count as one request', async () => {
  const { cluster, view } = await monitored()
  const orders = cluster.bucket('orders')
  await orders.put('first', 1)
  view()
  await expect(orders.put('first', 2, { condition: 'absent' })).rejects.toThrow()
  await orders.scan()
  await orders.count()
  const { tiles, values } = view()
  expect([tiles['Requests per second'].value, ...values.slice(0, 3)]).toEqual(['3', 2, 1, 0])
})
