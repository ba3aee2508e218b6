// Tests the cache calls that the holder runs for a client without shared memory.

import { expect, onTestFinished, test, vi } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { foregroundStallMs } from '../../../dist/client/cache/loading/lease-heartbeat.js'
import { probesOf } from '../../../dist/client/cache/thread/probes.js'
import { Line } from '../../../dist/client/requests/window/line.js'
import { CacheCallRunner } from '../../../dist/owner/attach/cache-calls.js'
import { Transport } from '../../../dist/runtime/threads/transport.js'
import { attachRelayed } from '../../runtime/relay/attach-relayed.js'
import { folderOfFile } from '../../support/end-of-file.js'
import { openSmall } from '../helpers.js'
import { fixed } from './deadlines.js'

const keysOf = (count: number) => Array.from({ length: count }, (_, at) => `key ${at}`)

async function open(options = {}, clusterOptions = {}) {
  const cluster = await openSmall({ threads: 0, nodes: 1, timeout: 60_000, ...clusterOptions })
  const { client, port } = await attachRelayed(cluster)
  const cache = client.cache('pages', options)
  await cache.set('warm', 0)
  await expect.poll(() => cache.getOrSet('warm', () => 1)).toBe(0)
  const post = vi.spyOn(port, 'postMessage')
  /** Returns the messages that the calls have sent, apart from counters and renewals. */
  const sentBy = async (calls: () => Promise<unknown>) => {
    post.mockClear()
    await calls()
    const isBackground = ({ type, ask }) => type === 'relay-counters' || ask?.type === 'check-leases'
    return post.mock.calls.flatMap(([message]) => (isBackground(message) ? [] : message.type))
  }
  return { cluster, client, port, cache, sentBy }
}

const trips = (count: number) => Array.from({ length: count }, () => 'relay-calls')

test('a hit, a set and a delete take one round trip, a miss or a failure two, and a batch a few', async () => {
  const { cache, sentBy } = await open()
  expect(await sentBy(() => cache.getOrSet('a', () => 1))).toEqual(trips(2))
  expect(await sentBy(() => cache.getOrSet('a', () => 2))).toEqual(trips(1))
  expect(await sentBy(() => Promise.all([cache.set('b', 1), cache.delete('a')]))).toEqual(trips(1))
  // A large batch lets the event loop turn a few times.
  expect((await sentBy(() => cache.getOrSetMany(keysOf(100), (keys) => keys))).length).toBeLessThan(20)
  const fail = () => cache.getOrSet('c', () => Promise.reject(new Error('down')))
  expect(await sentBy(() => expect(fail()).rejects.toThrow('down'))).toEqual(trips(2))
  expect(await cache.getMany(['a', 'b', 'key 99'])).toEqual([undefined, 1, 'key 99'])
})

test('a stored failure is shared until its key is deleted', async () => {
  const { cluster, cache } = await open({ retryAfter: 600_000 })
  await expect(cache.getOrSet('a', () => Promise.reject(new Error('down')))).rejects.toThrow('down')
  for (const each of [cache, cluster.cache('pages')])
    await expect(each.getOrSet('a', () => 1)).rejects.toThrow('down')
  await cache.delete('a')
  expect(await cache.getOrSet('a', () => 2)).toBe(2)
})

test('a call that finds a stored failure waits for no lease, and leaves none behind', async () => {
  const { cluster, cache } = await open({ retryAfter: 600_000 })
  const { tables, keys } = cluster.cache('pages').context
  await expect(cache.getOrSet('a', () => Promise.reject(new Error('down')))).rejects.toThrow('down')
  const wait = vi.spyOn(cache.context.tables.leases, 'wait')
  await expect(cache.getOrSet('a', () => 1)).rejects.toThrow('down')
  expect(wait).not.toHaveBeenCalled()
  const takeLease = () => tables.leases.takeIfFree(keys.identify('a').leaseKey, 1, 1)
  await expect.poll(takeLease, { interval: 1 }).toBeDefined()
})

test('a stale hit takes the lease for its refresh, and passes the old value to the loader', async () => {
  const { cluster, cache, sentBy } = await open({ stale: 600_000 })
  await cache.set('a', 1, { tags: ['tag'] })
  await cache.invalidate('tag')
  const refresh = async () => {
    expect(await cache.getOrSet('a', ({ previous }) => previous + 1)).toBe(1)
    await expect.poll(() => cluster.cache('pages').peek('a')).toMatchObject({ value: 2, state: 'fresh' })
  }
  expect(await sentBy(refresh)).toEqual(trips(2))
})

test('a memoized result for a class instance needs no request for a lease', async () => {
  const { cache, sentBy } = await open()
  class Query {
    constructor(readonly id: number) {}
    toJSON() {
      return this.id
    }
  }
  const find = cache.cached(({ id }: Query) => id, { name: 'find' })
  await find(new Query(1))
  expect(new Set(await sentBy(() => find(new Query(2))))).toEqual(new Set(['relay-calls']))
})

test('a cache with a tier writes to the front, and no node receives a request', async () => {
  const stored = new Map()
  const tier = {
    get: async (key) => stored.get(key),
    set: async (key, value) => void stored.set(key, { value }),
    delete: async (key) => void stored.delete(key),
  }
  const { cluster, cache, sentBy } = await open({ tier })
  const calls = () => Promise.all([cache.getOrSet('a', () => 1), cache.set('b', 2), cache.delete('warm')])
  expect(await sentBy(calls)).not.toContain('relay-frames')
  const peek = (key: string) => cluster.cache('pages').peek(key)?.value
  await expect.poll(() => ['a', 'b', 'warm'].map(peek)).toEqual([1, 2, undefined])
  expect([...stored.keys()].sort()).toEqual(['a', 'b'])
})

test('a delete by another thread keeps a load from being stored, and a lease that no load claims is released', async () => {
  const { cluster, cache } = await open()
  const own = cluster.cache('pages')
  expect(await cache.getOrSet('a', () => own.delete('a').then(() => 'old'))).toBe('old')
  expect(await own.get('a')).toBeUndefined()

  const controller = new AbortController()
  const aborted = cache.getOrSet('b', () => 'never', { signal: controller.signal })
  controller.abort()
  await expect(aborted).rejects.toMatchObject({ code: 'aborted' })
  await cache.get('b')
  const { tables, keys } = own.context
  await expect.poll(() => tables.leases.takeIfFree(keys.identify('b').leaseKey, 1, 1)).toBeDefined()
})

test("a burst in a kept cache takes only a part of the holder's window, and does not outlive a later invalidation", async () => {
  const { cluster, cache, sentBy } = await open({ keep: 'restart' }, { dir: folderOfFile('holder-calls-') })
  expect(await sentBy(() => cache.set('a', 1))).toEqual(trips(1))
  onTestFinished(() => vi.restoreAllMocks())
  const { requests } = cluster.core.current
  let most = 0
  const sendWrite = requests.sendWrite.bind(requests)
  vi.spyOn(requests, 'sendWrite').mockImplementation((...write) => {
    most = Math.max(most, requests.inFlight + 1)
    return sendWrite(...write)
  })
  const keys = keysOf(300)
  await Promise.all(keys.map((key) => cache.set(key, key)))
  expect([await cache.getMany(keys), most]).toEqual([keys, limits.relayedRequestsMax])
  await Promise.all([
    ...keys.map((key) => cache.set(key, 1, { tags: ['tag'] })),
    cache.invalidate('tag', 'gone'),
  ])
  expect((await cache.getMany(keys)).filter(Boolean)).toEqual([])
})

test('a set that waits in the holder does not outlive a later clear of its namespace', async () => {
  const { cluster, cache } = await open()
  const { tables, keys } = cluster.cache('pages').namespace('shop').context
  // A load of the key has stopped while it was storing its value.
  const stopped = tables.leases.take(keys.identify(keys.storedKey('a')).leaseKey, 60_000)
  tables.leases.beginStoring(stopped, 60_000, 100)
  const shop = cache.namespace('shop')
  await Promise.all([shop.set('a', 1), shop.clear()])
  expect(await shop.get('a')).toBeUndefined()
})

test('a change that the holder receives after its deadline has no effect, and a failed one is not sent', async () => {
  const { cluster, port, cache } = await open()
  const { changes } = cache.context
  vi.spyOn(changes, 'deadline').mockReturnValue(fixed(1))
  const held: unknown[] = []
  const post = vi
    .mocked(port.postMessage)
    .mockImplementation((message) => held.push(structuredClone(message)))
  const first = cache.set('warm', 'late')
  await vi.waitFor(() => expect(held.map(({ type }) => type)).toContain('relay-calls'), { interval: 1 })
  for (const set of [first, cache.set('unsent', 'late')].map((each) => each.catch(({ code }) => code)))
    expect(await set).toBe('deadline')
  await cluster.cache('pages').set('warm', 'newer')
  post.mockRestore()
  for (const message of held) port.postMessage(message)
  const change = vi.spyOn(CacheCallRunner.prototype, 'change')
  onTestFinished(() => change.mockRestore())
  expect(await cache.get('warm')).toBe('newer')
  expect(change.mock.calls.map(([, { text }]) => text)).toEqual(['warm'])
})

test('a delete that the holder ends without its node gives the next change no new timeout', async () => {
  const { cache } = await open({}, { timeout: undefined })
  onTestFinished(() => vi.restoreAllMocks())
  const advance = vi.spyOn(Line.prototype, 'advance')
  const remove = vi.spyOn(Object.getPrototypeOf(cache.context.changes), 'remove')
  for (const hasGivenUp of [false, true]) {
    advance.mockClear()
    remove.mockImplementationOnce(async (_key, deadline) => {
      if (hasGivenUp) deadline.end(false)
      return true
    })
    expect(await cache.delete('a')).toBe(true)
    expect(advance.mock.calls.length > 0).toBe(!hasGivenUp)
  }
})

test("a probe goes to its node's own gateway, and the holder does not answer it", async () => {
  const { client } = await open({}, { nodes: 3 })
  const post = vi.spyOn(Transport.prototype, 'post')
  onTestFinished(() => post.mockRestore())
  const probes = probesOf(client.core.current)
  for (const node of [3, 3, 1, 2]) await probes.get(node)()
  const gets = post.mock.calls.filter(([{ message }]) => message.type === 'get')
  expect(gets.map(([{ to }]) => to.node)).toEqual([3, 3, 1, 2])
})

test('beside a hung node, a memory-only cache still shares loads, and finds many large entries', async () => {
  const { cluster, cache } = await open()
  const own = cluster.cache('pages')
  const [keys, large] = [keysOf(8), 'x'.repeat(200_000)]
  for (const key of keys) await own.set(key, large)
  const { breaker, leases } = cache.context.tables
  breaker.silent.set(1, { since: 0, isOpen: true })
  onTestFinished(() => breaker.responded(1))
  expect((await cache.getMany(keys)).map((value) => value === large)).not.toContain(false)

  const wait = vi.spyOn(leases, 'wait')
  const loaded = own.getOrSet('a', () => vi.waitUntil(() => wait.mock.calls.length > 0, { interval: 1 }))
  expect(await Promise.all([cache.getOrSet('a', () => 'again'), loaded])).toEqual([true, true])
})

test('one message renews all leases of a client, and polls all those for which it waits', async () => {
  const { cluster, port, cache } = await open()
  const post = vi.mocked(port.postMessage)
  const sizes = () =>
    post.mock.calls.flatMap(([{ ask }]) =>
      ask?.stallsMs ? [[ask.stallsMs.length, ask.polls.length / 2]] : [],
    )
  const checked = vi.waitFor(() => expect(sizes()).toContainEqual([30, 20]), { timeout: 10_000 })
  const load = (each: typeof cache, value: string) => (key: string) =>
    each.getOrSet(key, () => checked.then(() => value))
  const others = keysOf(20).map(load(cluster.cache('pages'), 'other'))
  const values = await Promise.all(keysOf(50).map(load(cache, 'own')))
  expect(values).toEqual([...(await Promise.all(others)), ...Array(30).fill('own')])
  const asks = post.mock.calls.map(([{ ask }]) => ask?.type)
  expect(asks.filter((type) => type === 'renew' || type === 'revoke-if-stalled')).toEqual([])
})

test.each([
  ['the owning thread', 'the front', 150_000],
  ['the owning thread', 'a message', 400_000],
  ['a socket client', 'the front', 150_000],
  ['a socket client', 'a message', 400_000],
])('if %s writes an oversized result by %s, a waiting call gets it without a load', async (who, _, bytes) => {
  const options = { memory: 1024 * 1024, ttl: 600_000 }
  const { cluster, cache } = await open(options, { nodes: 8, memory: 16 * 1024 * 1024 })
  const both = [cluster.cache('pages', options), cache]
  const [loading, waiting] = who === 'the owning thread' ? both : both.reverse()
  const { entries, tables } = waiting.context
  const wait = vi.spyOn(tables.leases, 'wait')
  // The node drops the entry before the waiting call reads it.
  const read = entries.read.bind(entries)
  vi.spyOn(entries, 'read').mockImplementation(async (...call) => {
    if (wait.mock.calls.length > 0)
      await expect.poll(() => cluster.cache('pages').stats() && read('a')).toBeUndefined()
    return read(...call)
  })
  let waited: Promise<string> | undefined
  await loading.getOrSet('a', async () => {
    waited = waiting.getOrSet('a', () => 'again')
    await vi.waitUntil(() => wait.mock.calls.length > 0, { interval: 1 })
    return 'x'.repeat(bytes)
  })
  expect((await waited).length).toBe(bytes)
  // The shared result expires soon, and serves no later call.
  expect((await entries.readOutcome('a')).expiresAt).toBeLessThan(Date.now() + 10_000)
  expect(await waiting.getOrSet('a', () => 'later')).toBe('later')
})

test('a result that waits for the holder keeps the stall limit of a running loader', async () => {
  const { cache } = await open()
  const { entries, tables } = cache.context
  const renew = vi.spyOn(tables.leases, 'renew')
  const store = entries.holder.store.bind(entries.holder)
  vi.spyOn(entries.holder, 'store').mockImplementation(async (...call) => {
    renew.mockClear()
    await vi.waitUntil(() => renew.mock.calls.length > 1, { interval: 10, timeout: 20_000 })
    return store(...call)
  })
  await cache.getOrSet('a', () => 1)
  await expect.poll(() => cache.get('a'), { timeout: 20_000 }).toBe(1)
  expect(new Set(renew.mock.calls.map(([, stallMs]) => stallMs))).toEqual(new Set([foregroundStallMs]))
})

test("a waiting call takes a stalled load's outcome instead of loading the key again", async () => {
  const { cluster, cache } = await open()
  const loading = cluster.cache('pages')
  const { entries, tables } = loading.context
  const wait = vi.spyOn(cache.context.tables.leases, 'wait')
  const { leases } = tables
  let waited: Promise<string> | undefined
  // The loading thread stops between the write of its outcome and the release of its lease.
  vi.spyOn(entries, 'writeOutcomeToFront').mockReturnValue(false)
  vi.spyOn(leases, 'release').mockImplementation((lease) => leases.renew(lease, -1))
  await loading.getOrSet('a', async ({ keep }) => {
    keep({ store: false })
    waited = cache.getOrSet('a', () => 'again')
    await vi.waitUntil(() => wait.mock.calls.length > 0, { interval: 1 })
    return 'first'
  })
  expect(await waited).toBe('first')
})

test('a client whose calls are malformed loses only its own connection', async () => {
  const { cluster, port } = await open()
  port.postMessage({
    type: 'relay-calls',
    bytes: Buffer.from([2, 0, 1, 97, 1, 97, 1, 0, ...Buffer.alloc(16, 0x7f), 0]),
  })
  await new Promise((resolve) => port.once('close', resolve))
  expect(await (await attachRelayed(cluster)).client.cache('pages').get('warm')).toBe(0)
})
