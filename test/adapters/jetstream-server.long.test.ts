// Tests the JetStream home on real NATS servers: what it refuses, and how it recovers from lost connections,
// consumers and servers.

import { randomBytes } from 'node:crypto'
import { jetstreamManager } from '@nats-io/jetstream'
import type { NatsConnection } from '@nats-io/transport-node'
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type JetstreamOptions, jetstream } from '../../dist/adapters/jetstream.js'
import { Cluster } from '../../dist/index.js'
import type { Home, HomeNews } from '../../dist/replication/home.js'
import { errorOf, expectRefused } from '../client/helpers.js'
import { startProxy } from '../replication/hosts/proxy.js'
import { quick, temporary } from '../runtime/threads/cluster-helpers.js'
import { hasNats, startNats, type TestNats } from './nats-servers.js'

const nowhere = () => Promise.reject(new Error('no server'))
const key = (name: string) => name.padEnd(22, '_')
const soon = { timeout: 20_000, interval: 50 }

/** Opens a home with a unique name, which is closed when the test finishes. */
function open(nats: TestNats, options: Partial<JetstreamOptions> = {}): { home: Home; name: string } {
  const name = options.name ?? `test-${randomBytes(6).toString('hex')}`
  const { home } = jetstream({ host: 'one', connect: () => nats.connect(), ...options, name })
  onTestFinished(() => home.close())
  return { home, name }
}

async function managerOf(nats: TestNats) {
  const connection = await nats.connect()
  onTestFinished(() => connection.close())
  return jetstreamManager(connection)
}

/** Watches the home, and records each delivered key and its value in order. */
async function follow(home: Home, after = 0): Promise<string[]> {
  const told: string[] = []
  const watch = await home.watch(after, (news: HomeNews) => {
    if (news.type === 'entry') told.push(`${news.key.replace(/_+$/, '')} ${news.entry.bytes[0]}`)
  })
  onTestFinished(() => watch.close())
  return told
}

async function put(home: Home, name: string, value: number, expected = 0): Promise<number> {
  const revision = await home.put(key(name), Uint8Array.of(value), expected)
  expect(revision).toBeTypeOf('number')
  return revision as number
}

test('invalid options are refused', async () => {
  const good = { name: 'shop', host: 'one', connect: nowhere }
  for (const wrong of [undefined, 'shop', { ...good, name: 'a.b' }, { ...good, host: '' }])
    await expectRefused(() => jetstream(wrong as never), 'option-invalid')
  await expectRefused(() => jetstream({ ...good, connect: {} as never }), 'option-invalid')
  await expectRefused(() => jetstream({ ...good, replicas: 6 }), 'option-invalid')
  await expectRefused(() => jetstream({ ...good, hosts: 1 } as never), 'option-unknown')
})

test('every call to an unreachable home fails immediately', async () => {
  const { home } = jetstream({ name: 'shop', host: 'one', connect: nowhere })
  for (let tries = 0; tries < 100; tries++) await expect(home.get(key('ann'))).rejects.toThrow('no server')
  await expect(home.join('text')).rejects.toThrow('no server')
  await home.close()
})

test('a connect function that returns no connection is refused', async () => {
  const { home } = jetstream({ name: 'shop', host: 'one', connect: () => undefined as never })
  await expectRefused(() => home.join('text'), 'option-invalid')
  await home.close()
})

describe.skipIf(!hasNats)('one server', () => {
  let nats: TestNats
  beforeAll(async () => {
    nats = await startNats()
  })

  test('all hosts get the descriptor that the first one wrote', async () => {
    const { home, name } = open(nats)
    const { home: other } = open(nats, { name, host: 'two' })
    const texts = await Promise.all([home.join('mine'), other.join('yours')])
    expect(new Set(texts).size).toBe(1)
    const manager = await managerOf(nats)
    expect((await manager.streams.info(`${name}-0`)).config.num_replicas).toBe(1)
  })

  test('a stream that discards messages is refused, and the error says why', async () => {
    const manager = await managerOf(nats)
    const { home, name } = open(nats)
    await manager.streams.add({ name: `${name}-0`, subjects: [`${name}.0.>`], max_age: 3.6e12 })
    const { message } = await expectRefused(() => home.join('text'), 'home-invalid')
    expect(message).toContain('max_age 0 (it has 3600000000000)')
    expect(message).toContain('max_msgs_per_subject 1')
  })

  test('an old server version triggers a warning', async () => {
    const warnings: string[] = []
    const note = ({ message }: Error) => warnings.push(message)
    process.on('warning', note)
    onTestFinished(() => void process.off('warning', note))
    const connection = await nats.connect()
    const { version } = connection.info as { version: string }
    await connection.close()
    // Each version triggers only one warning, so use a version that has not been seen yet.
    const connect = async () => {
      const connection = await nats.connect()
      const info = { ...connection.info, version: '2.10.22' }
      return new Proxy(connection, {
        get: (target, name) => {
          const value = name === 'info' ? info : Reflect.get(target, name)
          return typeof value === 'function' ? value.bind(target) : value
        },
      })
    }
    const { home } = open(nats, { connect })
    await home.join('text')
    await expectRefused(() => home.checkAtomicPuts?.(), 'home-invalid')
    await vi.waitFor(() => expect(warnings.join()).toContain('nats-server 2.10.22'), 10_000)
    expect(version).toMatch(/^2\./)
  })

  test('an entry may be as large as entryBytesMax', async () => {
    const { home } = open(nats)
    await home.join('text')
    expect(home.entryBytesMax).toBeGreaterThan(1_000_000)
    const bytes = randomBytes(home.entryBytesMax)
    const revision = await home.put(key('ann'), bytes, 0)
    const found = await home.get(key('ann'))
    expect(found?.revision).toBe(revision)
    expect(Buffer.compare(found?.bytes as Uint8Array, bytes)).toBe(0)
    expect(await errorOf(() => home.put(key('bob'), randomBytes(2 ** 20 + 1), 0))).toBeInstanceOf(Error)
  })

  test('a watch continues after its consumer is deleted', async () => {
    const { home, name } = open(nats)
    await home.join('text')
    const told = await follow(home)
    await put(home, 'ann', 1)
    await vi.waitFor(() => expect(told).toEqual(['ann 1']), soon)
    const manager = await managerOf(nats)
    for await (const consumer of manager.consumers.list(`${name}-0`))
      await manager.consumers.delete(`${name}-0`, consumer.name)
    await put(home, 'bob', 2)
    await vi.waitFor(() => expect(told).toEqual(['ann 1', 'bob 2']), soon)
    // A slow server gets a second request, whose consumer the watch deletes before the server would.
    const consumers = () => manager.consumers.list(`${name}-0`).next()
    await expect.poll(consumers, { timeout: 8_000 }).toHaveLength(1)
  })

  test('a join and a watch succeed although their first requests get no response', async () => {
    const connection = await nats.connect()
    const { home } = open(nats, { connect: () => connection })
    await home.join('text')
    await put(home, 'ann', 1)
    const request = connection.request.bind(connection)
    const dropped = new Set(['STREAM.MSG', 'CONSUMER.CREATE'])
    connection.request = (subject, ...rest) =>
      dropped.delete(subject.split('.').slice(2, 4).join('.'))
        ? new Promise(() => {})
        : request(subject, ...rest)
    expect(await home.join('other text')).toBe('text')
    const told = await follow(home)
    await vi.waitFor(() => expect(told).toEqual(['ann 1']), soon)
    expect(dropped.size).toBe(0)
  })

  test("a watch uses the connection's inbox prefix", async () => {
    const { home, name } = open(nats, { connect: () => nats.connect({ inboxPrefix: '_INBOX_shop' }) })
    await home.join('text')
    const told = await follow(home)
    await put(home, 'ann', 1)
    await vi.waitFor(() => expect(told).toEqual(['ann 1']), soon)
    const consumers = (await managerOf(nats)).consumers.list(`${name}-0`)
    const [consumer] = await consumers.next()
    expect(consumer?.config.deliver_subject).toMatch(/^_INBOX_shop\./)
  })

  test('a watch applies backpressure for a slow host', async () => {
    const { home } = open(nats)
    await home.join('text')
    const bytes = randomBytes(500_000)
    const count = 40
    for (let at = 0; at < count; at++) await home.put(key(`key-${at}`), bytes, 0)
    let told = 0
    let goOn: () => void = () => {}
    const wait = new Promise<void>((resolve) => {
      goOn = resolve
    })
    const watch = await home.watch(0, () => {
      told++
      return wait
    })
    onTestFinished(() => watch.close())
    await vi.waitFor(() => expect(told).toBeGreaterThan(0), soon)
    await new Promise((resolve) => setTimeout(resolve, 500))
    expect(told).toBeLessThan(count / 2)
    goOn()
    await vi.waitFor(() => expect(told).toBe(count), soon)
  })

  test('a closed connection is reopened', async () => {
    const connections: NatsConnection[] = []
    const connect = async () => {
      const connection = await nats.connect()
      connections.push(connection)
      return connection
    }
    const { home } = open(nats, { connect })
    await home.join('text')
    const told = await follow(home)
    const interrupted = vi.fn()
    const watch = await home.watch(0, () => {}, interrupted)
    onTestFinished(() => watch.close())
    await put(home, 'ann', 1)
    expect(interrupted).not.toHaveBeenCalled()
    await connections[0]?.close()
    await put(home, 'bob', 2)
    await vi.waitFor(() => expect(told).toEqual(['ann 1', 'bob 2']), soon)
    expect(connections.length).toBe(2)
    // The home may have been rolled back in the meantime, so hosts must be notified.
    await vi.waitFor(() => expect(interrupted).toHaveBeenCalledOnce(), soon)
  })

  test('a closed home can be joined again, as when a cluster is reopened', async () => {
    const { home } = open(nats)
    expect(await home.join('text')).toBe('text')
    await home.close()
    await expectRefused(() => home.get(key('ann')), 'closed')
    expect(await home.join('other text')).toBe('text')
    await put(home, 'ann', 1)
  })

  test('a deleted stream is recreated', async () => {
    const { home, name } = open(nats)
    await home.join('text')
    const told = await follow(home)
    await put(home, 'ann', 1)
    await (await managerOf(nats)).streams.delete(`${name}-0`)
    await vi.waitFor(() => put(home, 'bob', 2), soon)
    expect(await home.get(key('ann'))).toBeUndefined()
    expect(await home.join('new text')).toBe('text')
    // Entries stored before the watch is re-established are detected through heartbeats, so retry until one
    // is delivered.
    let written = 0
    await vi.waitFor(async () => {
      await home.put(key(`new-${written++}`), Uint8Array.of(3), 0)
      expect(told.at(-1)).toMatch(/ 3$/)
    }, soon)
  })

  test('hosts are notified when another host recreates their stream, and a new host waits for its descriptor', async () => {
    const { home, name } = open(nats)
    const [other, later] = [open(nats, { name, host: 'two' }).home, open(nats, { name, host: 'three' }).home]
    for (const each of [home, other]) await each.join('text')
    const interrupted = vi.fn()
    const watch = await home.watch(0, () => {}, interrupted)
    onTestFinished(() => watch.close())
    const beats = [await home.beat('beat', 0), await other.beat('beat', 0)] as [number, number]
    await (await managerOf(nats)).streams.delete(`${name}-0`)
    const joined = later.join('new text', soon.timeout)
    // The first responses may say that there is no stream.
    await vi.waitFor(async () => expect(await other.beat('beat', beats[1])).toBe('changed'), soon)
    expect(await joined).toBe('text')
    expect(await home.beat('beat', beats[0])).toBe('changed')
    await vi.waitFor(() => expect(interrupted).toHaveBeenCalled(), soon)
  })

  test('a watch reports whether it starts at the end of the stream', async () => {
    const { home } = open(nats)
    await home.join('text')
    const revision = await put(home, 'ann', 1)
    const watches = [await home.watch(0, () => {}), await home.watch(revision, () => {})]
    onTestFinished(() => {
      for (const watch of watches) watch.close()
    })
    expect(watches.map(({ isAtEnd }) => isAtEnd)).toEqual([false, true])
  })

  test('puts in flight when the server dies are either durably acknowledged or rejected', async () => {
    const own = await startNats()
    const { home } = open(own)
    await home.join('text')
    await home.join('text')
    const names = Array.from({ length: 300 }, (_, at) => `key-${at}`)
    const puts = Promise.allSettled(names.map((name) => home.put(key(name), Uint8Array.of(1), 0)))
    await own.kill(0)
    const answers = await puts
    await own.restart(0)
    await vi.waitFor(() => home.get(key('key-0')), soon)
    for (const [at, answer] of answers.entries())
      if (answer.status === 'fulfilled')
        expect((await home.get(key(`key-${at}`)))?.revision).toBe(answer.value)
    expect(answers.some(({ status }) => status === 'rejected')).toBe(true)
  })

  test('a client needs permission only for its own inbox, and a denied subject is named in the error', async () => {
    const publish = '{ allow: ["$JS.API.>", "$JS.FC.>", "shop.0.>"], deny: "shop.0.k.closed" }'
    const permissions = `{ publish: ${publish}, subscribe: "_INBOX_one.>" }`
    const users = `[{ user: all, password: x }, { user: one, password: x, permissions: ${permissions} }]`
    const own = await startNats(1, ['no_auth_user: all', `authorization { users: ${users} }`])
    const connect = () => own.connect({ user: 'one', pass: 'x', inboxPrefix: '_INBOX_one' })
    const { home } = open(own, { name: 'shop', connect })
    await home.join('text')
    await home.join('text')
    const told = await follow(home)
    const [refused] = await Promise.all([
      errorOf(() => home.put('closed', Uint8Array.of(1), 0)),
      put(home, 'ann', 1),
    ])
    expect((refused as Error).message).toContain('Permissions Violation for Publish to "shop.0.k.closed"')
    await vi.waitFor(() => expect(told).toEqual(['ann 1']), soon)
  })

  test('invalid credentials are refused immediately', async () => {
    const own = await startNats(1, [
      'no_auth_user: all',
      'authorization { users: [{ user: all, password: x }] }',
    ])
    const { home } = open(own, { connect: () => own.connect({ user: 'all', pass: 'wrong' }) })
    const opening = () => Cluster.open({ ...quick, dir: temporary(), home: { home, host: 'one' } })
    expect((await expectRefused(opening, 'unavailable')).message).toContain('credentials')
  })

  test('a server that is killed and restarted keeps all entries', async () => {
    const own = await startNats()
    const { home } = open(own)
    await home.join('text')
    const told = await follow(home)
    const revision = await put(home, 'ann', 1)
    // Wait for this entry, since the watch would later deliver only the key's last one.
    await vi.waitFor(() => expect(told).toEqual(['ann 1']), soon)
    await own.kill(0)
    await expect(home.put(key('ann'), Uint8Array.of(9), revision)).rejects.toThrow()
    await own.restart(0)
    await vi.waitFor(async () => expect((await home.get(key('ann')))?.revision).toBe(revision), soon)
    await put(home, 'ann', 2, revision)
    await vi.waitFor(() => expect(told).toEqual(['ann 1', 'ann 2']), soon)
  })
})

describe.skipIf(!hasNats)('three servers', () => {
  test('keep working when the leader is killed', async () => {
    const nats = await startNats(3)
    const { home, name } = open(nats)
    await vi.waitFor(() => home.join('text'), soon)
    const told = await follow(home)
    const revision = await put(home, 'ann', 1)
    const { config, cluster } = await (await managerOf(nats)).streams.info(`${name}-0`)
    expect(config.num_replicas).toBe(3)
    await nats.kill(Number(cluster?.leader?.replace('test-', '')))
    // A put without a response may still have been stored.
    await vi.waitFor(async () => {
      const found = await home.get(key('ann'))
      expect(found?.revision).toBeGreaterThanOrEqual(revision)
      if (found?.bytes[0] !== 2) await put(home, 'ann', 2, found?.revision)
    }, soon)
    await vi.waitFor(() => expect(told.at(-1)).toBe('ann 2'), soon)
  })
})

test.skipIf(!hasNats)(
  'a host leaves a server of a cluster that has stopped responding',
  async () => {
    const nats = await startNats(3)
    const [first, second] = nats.servers as [string, string]
    const proxy = await startProxy(first)
    const options = { servers: [proxy.address, second], noRandomize: true, ignoreClusterUpdates: true }
    const { home } = open(nats, { connect: () => nats.connect({ ...options, timeout: 2_000 }) })
    const patience = { timeout: 90_000, interval: 100 }
    await vi.waitFor(() => home.join('text'), patience)
    proxy.cut()
    expect(await vi.waitFor(() => home.join('other text'), patience)).toBe('text')
  },
  300_000,
)
