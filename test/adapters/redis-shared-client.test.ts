// Tests the Redis tier's background work against a cluster in memory, on a clock that the test moves.

import { setImmediate as turn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { RedisCommands } from '../../dist/adapters/redis-tier/client.js'
import { SharedClient } from '../../dist/adapters/redis-tier/shared-client.js'
import { confirmPrimaries } from '../../dist/adapters/redis-tier/topology.js'
import { refreshEveryMs, verifyEveryMs, Watcher } from '../../dist/adapters/redis-tier/watcher.js'

const never = () => new Promise<never>(() => {})

/** A client of a cluster with one primary. */
function fakeClient() {
  const connection = { send: vi.fn(async () => 1), subscribe: vi.fn(), ping: vi.fn(), close: vi.fn() }
  const connect = vi.fn(async (_ms: number, _ended: () => void) => connection)
  const sendTo = vi.fn(async (_: string, [, name]: readonly string[]) =>
    name === 'SLOTS' ? [[0, 0, ['a', 1, 'a']]] : '',
  )
  return {
    keyPrefix: '',
    connection,
    connect,
    send: vi.fn(async () => Buffer.from('the version of another writer')),
    servers: () => [{ address: 'a:1', connect }],
    isUnopened: (): boolean => false,
    cluster: { sendTo, addressOf: (announced: string) => announced, rediscover() {} },
    notify: (key?: string) => connection.subscribe.mock.lastCall?.[1](key && [Buffer.from(key)]),
  }
}

function share(client: RedisCommands) {
  const timers = new Set<{ at: number; run: () => void }>()
  let time = 0
  const after = (ms: number, run: () => void) => {
    const timer = { at: time + ms, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const redis = new SharedClient(client, { now: () => time, after })
  const advance = async (ms: number) => {
    for (const end = time + ms; time < end; await turn()) {
      time += refreshEveryMs
      for (const timer of [...timers]) if (timer.at <= time && timers.delete(timer)) timer.run()
    }
  }
  const watch = async (timeout = 60_000) => {
    const [changed, lost, refused] = [vi.fn(), vi.fn(), vi.fn()]
    const [prefix, logKey, writer] = ['p:', 'p:log', 'writer'].map((text) => Buffer.from(text))
    const log = { epoch: 0n, read: vi.fn(async () => void Object.assign(log, { epoch: 1n })) }
    const watcher = new Watcher(
      { redis, prefix, timeout, log, logKey, writer } as never,
      changed,
      lost,
      refused,
    )
    const unschedule = redis.schedule(watcher)
    const close = () => {
      watcher.close()
      unschedule()
    }
    onTestFinished(close)
    await turn()
    return { watcher, log, changed, lost, refused, close }
  }
  return { redis, timers, advance, watch }
}

test('caches that are opened at different times share one survey, until the last one closes', async () => {
  const client = fakeClient()
  const { advance, watch, timers } = share(client)
  const first = await watch()
  await advance(refreshEveryMs)
  const second = await watch(30_000)
  await advance(verifyEveryMs)
  expect(client.cluster.sendTo).toHaveBeenCalledTimes(2)
  first.close()
  await advance(verifyEveryMs)
  expect(client.cluster.sendTo).toHaveBeenCalledTimes(4)
  expect(second.lost).not.toHaveBeenCalled()
  second.close()
  expect(timers.size).toBe(0)
})

test('a call does not share a survey that started before it', async () => {
  const client = fakeClient()
  client.cluster.sendTo.mockImplementationOnce(never)
  const first = expect(confirmPrimaries(client, 20)).rejects.toThrow('did not respond')
  await turn()
  await confirmPrimaries(client, 20)
  await first
})

type Client = ReturnType<typeof fakeClient>

test.each(
  Object.entries({
    'its connection dies silently': (client: Client) => client.connection.ping.mockImplementation(never),
    'a primary hangs': (client: Client) => client.cluster.sendTo.mockImplementation(never),
    'a primary is replaced': (client: Client) =>
      client.cluster.sendTo.mockResolvedValue([[0, 0, ['b', 1, 'b']]]),
  }),
)('every watcher reports a loss within one interval if %s', async (_, fail) => {
  const client = fakeClient()
  const { advance, watch } = share(client)
  const watchers = [await watch(10), await watch(20)]
  await advance(verifyEveryMs)
  for (const { lost } of watchers) expect(lost).not.toHaveBeenCalled()
  fail(client)
  await advance(verifyEveryMs)
  for (const { lost } of watchers) await expect.poll(() => lost).toHaveBeenCalled()
})

test('a watcher reports a notification that it cannot check in time, and a flush', async () => {
  const client = fakeClient()
  const { changed, lost, log } = await share(client).watch(10)
  client.send.mockImplementation(never)
  log.read.mockImplementation(never)
  for (const key of ['p:ann', 'p:log', undefined]) client.notify(key)
  await expect.poll(() => changed).toHaveBeenCalledWith({ keys: ['ann'] })
  await expect.poll(() => lost).toHaveBeenCalledTimes(2)
})

test('a listener is not ready while disconnected, and reports a loss before and after', async () => {
  const client = fakeClient()
  const { watcher, lost, refused } = await share(client).watch()
  client.connect.mock.lastCall?.[1]()
  expect(lost).toHaveBeenCalledTimes(1)
  await expect(watcher.ready()).rejects.toThrow('closed')
  await expect.poll(() => lost).toHaveBeenCalledTimes(2)
  await watcher.ready()
  expect(refused).not.toHaveBeenCalled()
})

test.each([
  ['send', "ERR unknown command 'CLIENT'", true],
  ['subscribe', 'NOPERM this user has no permissions to access one of the channels', true],
  ['send', 'ERR max number of clients reached', false],
  ['send', 'Connection is closed.', false],
] as const)('a listener whose %s fails with "%s" reports a refusal: %s', async (method, text, isRefusal) => {
  const client = fakeClient()
  client.connection[method].mockRejectedValue(new Error(text))
  const { watcher, refused } = await share(client).watch()
  await expect(watcher.ready()).rejects.toThrow(text)
  expect(refused.mock.calls.length > 0).toBe(isRefusal)
})

function lazyClient() {
  const standIn = { ...fakeClient(), isObsolete: vi.fn(() => false), close: vi.fn() }
  return { standIn, client: { ...fakeClient(), isUnopened: vi.fn(() => true), createStandIn: () => standIn } }
}

test('a watcher uses a stand-in until the lazy client is ready, and then closes it', async () => {
  const { client, standIn } = lazyClient()
  const { advance, watch } = share(client)
  const { changed, lost } = await watch()
  client.notify('p:ann')
  await advance(verifyEveryMs)
  expect(changed).toHaveBeenCalledWith({ keys: ['ann'] })
  expect(client.send).not.toHaveBeenCalled()
  client.isUnopened.mockReturnValue(false)
  standIn.isObsolete.mockReturnValue(true)
  await advance(2 * refreshEveryMs)
  client.notify('p:bob')
  await turn()
  expect([client.send, standIn.close, lost].map(({ mock }) => mock.calls.length)).toEqual([1, 1, 0])
})

test('closing the last watcher closes the stand-in, and a late check opens no client', async () => {
  const { client, standIn } = lazyClient()
  const { close } = await share(client).watch()
  client.notify('p:ann')
  await turn()
  client.notify('p:bob')
  close()
  await turn()
  expect([client.send, standIn.send, standIn.close].map(({ mock }) => mock.calls.length)).toEqual([0, 1, 1])
})

test('a watcher with a lazy client reports an invalidation that precedes its first read of the log', async () => {
  const { client } = lazyClient()
  const { lost } = await share(client).watch()
  client.notify('p:log')
  expect(lost).toHaveBeenCalledOnce()
})
