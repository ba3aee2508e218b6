// Tests the JetStream home against the limits of a NATS account, a stream and a slow host.

import { jetstreamManager } from '@nats-io/jetstream'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type JetstreamOptions, jetstream } from '../../dist/adapters/jetstream.js'
import { Cluster } from '../../dist/index.js'
import { expectRefused } from '../client/helpers.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { hasNats, startLeaf, startNats, type TestNats } from './nats-servers.js'

const soon = { timeout: 60_000, interval: 100 }
const small = { nodes: 1, threads: 0, partitions: 4, reapAfterMs: 2_000, log: () => {} }

const withLimits = (limits: string) =>
  startNats(1, [
    'no_auth_user: all',
    `accounts { free { jetstream: enabled, users [{ user: all, password: x }] }, shop { jetstream { ${limits} }, users [{ user: shop, password: x }] } }`,
  ])

const asShop = (nats: TestNats) => () => nats.connect({ user: 'shop', pass: 'x' })

async function open(nats: TestNats, maxBytes?: number): Promise<Cluster> {
  const home = jetstream({ name: 'shop', connect: asShop(nats), maxBytes, closeTimeoutMs: 0 })
  const cluster = await Cluster.open({ ...small, dir: temporary(), home })
  onTestFinished(() => cluster.close())
  return cluster
}

async function openHost(options: Omit<JetstreamOptions, 'name'>): Promise<Cluster> {
  const home = jetstream({ name: 'shop', closeTimeoutMs: 0, ...options })
  const cluster = await Cluster.open({ ...small, dir: temporary(), home, timeout: 30_000 })
  onTestFinished(() => cluster.close())
  return cluster
}

describe.skipIf(!hasNats)('the JetStream home', () => {
  test.each([
    [65_536, 'last-write-wins', 52_000],
    [65_536, 'siblings', 13_000],
    [16_384, 'last-write-wins', 9_000],
  ] as const)(
    'with a max_payload of %i and %s, stores %i bytes and refuses what cannot fit',
    async (payload, conflicts, bytes) => {
      const nats = await startNats(1, [`max_payload: ${payload}`])
      const cluster = await openHost({ connect: () => nats.connect() })
      const flags = cluster.bucket('flags', { conflicts, home: 'all' })
      await cluster.ready()
      await flags.put('k'.repeat(1_000), Buffer.alloc(bytes), { home: true })
      await flags.put('k'.repeat(payload / 2), 'small', { home: true })
      await expectRefused(() => flags.put('k', Buffer.alloc(payload)), 'value-too-large')
      await expectRefused(() => flags.put('k'.repeat(payload / 2), Buffer.alloc(bytes)), 'key-too-large')
      await expectRefused(() => flags.delete('k'.repeat(payload)), 'key-too-large')
    },
  )

  test('refuses to open with a max_payload that is too small for a value', async () => {
    const nats = await startNats(1, ['max_payload: 4096'])
    const error = await expectRefused(() => openHost({ connect: () => nats.connect() }), 'home-invalid')
    expect(error.remedy).toContain('max_payload')
  })

  test('is reached through a leaf node if its domain is given', async () => {
    const { hub, leaf } = await startLeaf('hub')
    await expectRefused(() => openHost({ connect: leaf, domain: 'a.b' }), 'option-invalid')
    const options = { conflicts: 'last-write-wins', home: 'all' } as const
    const outer = (await openHost({ connect: leaf, domain: 'hub' })).bucket('flags', options)
    await outer.put('from leaf', 1, { home: true })
    const inner = (await openHost({ connect: hub })).bucket('flags', options)
    // This is enough data for the watch to need flow control.
    for (let at = 0; at < 12; at++) await inner.put(`large ${at}`, Buffer.alloc(900_000), { home: true })
    await inner.put('from hub', 2, { home: true })
    await expect.poll(() => inner.has('from leaf'), soon).toBe(true)
    await expect.poll(() => outer.has('from hub'), soon).toBe(true)
  })

  test('asks for maxBytes if the account requires a size or allows a smaller one', async () => {
    const nats = await withLimits('max_bytes_required: true, max_file: 1MB')
    for (const maxBytes of [undefined, 2 ** 30])
      expect((await expectRefused(() => open(nats, maxBytes), 'home-invalid')).remedy).toContain('maxBytes')
  })

  test.each([
    ['account', 'max_file: 50000', undefined],
    ['stream', 'max_bytes_required: true', 50_000],
  ])('is purged by a new host after its %s has filled up', async (_what, limits, maxBytes) => {
    const nats = await withLimits(limits)
    const options = { conflicts: 'last-write-wins', home: 'all' } as const
    const first = await open(nats, maxBytes)
    const visits = first.bucket('visits', options)
    await first.ready()
    await visits.put('kept', 1, { home: true })
    await visits.putMany(
      Array.from({ length: 400 }, (_, at) => [`key-${at}`, 1] as const),
      { ttl: 3_000 },
    )
    await expect.poll(() => first.status().home?.lastError, soon).toContain('the stream shop-0 is full')
    await first.close()
    const second = await open(nats, maxBytes)
    await second.ready()
    expect((await second.bucket('visits', options).get('kept')).value).toBe(1)
    const connection = await asShop(nats)()
    onTestFinished(() => connection.close())
    const { streams } = await jetstreamManager(connection)
    await expect.poll(async () => (await streams.info('shop-0')).state.messages, soon).toBeLessThan(10)
  })

  test('delivers each entry once to a host that stalls after the window has grown', async () => {
    const nats = await startNats()
    const { home } = jetstream({ name: 'shop', connect: () => nats.connect() })
    onTestFinished(() => home.close())
    for (const _ of ['create', 'read']) await home.join('text')
    const expiries = Array.from({ length: 600 }, (_, at) => (at % 2 === 0 ? at : undefined))
    for (const [at, expiry] of expiries.entries()) await home.put(`${at}`, new Uint8Array(100_000), 0, expiry)
    const delivered: unknown[] = []
    let resume = () => {}
    const stall = new Promise<void>((resolve) => {
      resume = resolve
    })
    await home.watch(0, (news) => {
      delivered.push(news.type === 'entry' && news.entry.lastExpiry)
      return delivered.length < 300 ? undefined : stall
    })
    const connection = await nats.connect()
    onTestFinished(() => connection.close())
    const { consumers } = await jetstreamManager(connection)
    await vi.waitFor(async () => {
      expect(await consumers.list('shop-0').next()).toEqual([])
      expect(delivered).toHaveLength(300)
    }, soon)
    resume()
    await expect.poll(() => delivered, soon).toEqual(expiries)
  })
})
