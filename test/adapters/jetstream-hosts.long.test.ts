// Hosts share a bucket through a real JetStream, and survive a server crash and the loss of the stream.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { jetstreamManager } from '@nats-io/jetstream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type JetstreamOptions, jetstream } from '../../dist/adapters/jetstream.js'
import type { Bucket, Cluster } from '../../dist/index.js'
import { metricsOf } from '../../dist/monitor/monitor.js'
import { errorOf, openSmall } from '../client/helpers.js'
import { directory } from '../client/home/hosts.js'
import { hasNats, oldNats, startNats, type TestNats } from './nats-servers.js'

const soon = { timeout: 40_000, interval: 50 }
const properties = { home: 'all', conflicts: 'last-write-wins' } as const

async function openHost(nats: TestNats, host: string): Promise<Cluster> {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-host-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  return openSmall({ dir, home: jetstream({ name: 'shop', host, connect: () => nats.connect() }) })
}

async function expectEqual(
  buckets: readonly Bucket<string>[],
  wanted: Record<string, string>,
): Promise<void> {
  for (const bucket of buckets) {
    const look = async () => {
      const found: Record<string, unknown> = {}
      for await (const { key, values } of bucket.entries({ keyType: 'text' })) found[key] = values[0]
      expect(found).toEqual(wanted)
    }
    await vi.waitFor(look, soon)
  }
}

test.skipIf(!hasNats)(
  'hosts keep working without their home, and converge when it is back',
  async () => {
    const nats = await startNats()
    const hosts = [await openHost(nats, 'web-1'), await openHost(nats, 'web-2')]
    const [one, two] = hosts.map((cluster) => cluster.bucket<string>('carts', properties)) as [
      Bucket<string>,
      Bucket<string>,
    ]
    await one.put('ann', 'tea', { home: true, timeout: soon.timeout })
    expect((await two.get('ann', { home: true, timeout: soon.timeout })).value).toBe('tea')
    await two.put('bob', 'jam')
    await expectEqual([one, two], { ann: 'tea', bob: 'jam' })

    await nats.kill(0)
    await one.put('ann', 'milk')
    await two.delete('bob')
    // The timeout also covers the local write, which must finish before the put waits for the home.
    const putWithin = async (timeout: number): Promise<unknown> => {
      const error = await errorOf(() => two.put('cem', 'figs', { home: true, timeout }))
      const { code } = (error ?? {}) as { code?: string }
      return code === 'deadline' || code === 'expired' ? putWithin(2 * timeout) : error
    }
    expect(await putWithin(500)).toMatchObject({ code: 'home-pending', outcome: 'indeterminate' })
    await vi.waitFor(
      () => expect(hosts[1]?.status().home).toMatchObject({ connected: false, owedKeys: 2 }),
      soon,
    )
    await nats.restart(0)
    await expectEqual([one, two], { ann: 'milk', cem: 'figs' })

    // An operator deletes the stream, and the hosts restore its contents. A new host that gets there first
    // must not create a different home.
    const connection = await nats.connect()
    const { streams } = await jetstreamManager(connection)
    await streams.delete('shop-0')
    await connection.close()
    const three = (await openHost(nats, 'web-3')).bucket<string>('carts', properties)
    await expectEqual([one, two, three], { ann: 'milk', cem: 'figs' })
  },
  120_000,
)

test.skipIf(!hasNats)(
  '`create: false` prevents the takeover of an emptied home, and emptying it again undoes a takeover',
  async () => {
    const nats = await startNats()
    const { streams } = await jetstreamManager(await nats.connect())
    const open = (settings: Partial<JetstreamOptions>, dir = directory()) =>
      openSmall({
        dir,
        threads: 0,
        home: jetstream({ name: 'shop', connect: () => nats.connect(), ...settings }),
      })
    const invoice = (cluster: Cluster) =>
      cluster
        .bucket('numbers', { exact: true, home: 'all' })
        .counter('invoice')
        .add(1, { timeout: soon.timeout })
    const dir = directory()
    const first = await open({}, dir)
    expect([await invoice(first), await invoice(first)]).toEqual([1, 2])
    await first.close()
    await streams.delete('shop-0')
    await expect(open({ create: false })).rejects.toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('create: false'),
    })
    expect(await streams.names().next()).toEqual([])

    const intruder = await open({})
    expect(await invoice(intruder)).toBe(1)
    await intruder.close()
    const connect = vi.fn<JetstreamOptions['connect']>().mockRejectedValue(new Error('no route'))
    const old = await open({ create: false, connect }, dir)
    connect.mockImplementation(() => nats.connect())
    await expect.poll(() => old.status().home?.lastError, soon).toContain('another home')
    await streams.delete('shop-0')
    expect(await invoice(old)).toBe(3)
    expect(await invoice(await open({ create: false }))).toBe(4)
    await expect.poll(() => metricsOf(old), soon).toMatch(/^ringspun_home_stored_bytes [1-9]/m)
    expect(old.status().home?.replicas).toBe(1)
    expect(metricsOf(old)).toContain('ringspun_home_info{home="shop"')
  },
  120_000,
)

test.skipIf(!oldNats)(
  'hosts replicate through an old server',
  async () => {
    const nats = await startNats(1, [], oldNats)
    const patient = { timeout: soon.timeout }
    await (await openHost(nats, 'web-1'))
      .bucket('carts', properties)
      .put('ann', 'tea', { ...patient, home: true })
    const carts = (await openHost(nats, 'web-2')).bucket('carts', properties)
    expect((await carts.get('ann', patient)).value).toBe('tea')
  },
  120_000,
)
