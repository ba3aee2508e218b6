// Tests `publish` with `home: 'all'` on a real NATS server.

import type { ConnectionOptions } from '@nats-io/transport-node'
import { describe, expect, onTestFinished, test } from 'vitest'
import { jetstream } from '../../../dist/adapters/jetstream.js'
import { NatsMessages } from '../../../dist/adapters/jetstream-home/messages.js'
import { limits } from '../../../dist/base/limits.js'
import { Cluster } from '../../../dist/index.js'
import { hasNats, startNats, type TestNats } from '../../adapters/nats-servers.js'
import { directory } from '../home/hosts.js'
import { inThread } from './thread.js'

const soon = { timeout: 60_000 }
const all = { home: 'all' } as const
const channel = 'news * é'

async function startHost(nats: TestNats, host: string, options: ConnectionOptions = {}) {
  const home = jetstream({ name: 'shop', host, connect: () => nats.connect(options) })
  const losses: string[] = []
  const log = (_: string, text: string) => void (text.includes('may not reach') && losses.push(text))
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    dir: directory(),
    nodes: 1,
    threads: 0,
    partitions: 4,
    ...soon,
    home,
    log,
  })
  onTestFinished(() => cluster.close())
  const received: string[] = []
  const messages = await cluster.subscribe(channel)
  void (async () => {
    for await (const { message } of messages) received.push(String(message))
  })()
  return { cluster, received, losses }
}

describe.skipIf(!hasNats)("publish with home: 'all'", () => {
  test('reaches every host once and in order, from any thread and right before close', async () => {
    const nats = await startNats()
    const [anna, bert] = await Promise.all([startHost(nats, 'anna'), startHost(nats, 'bert')])
    await anna.cluster.publish(channel, 'local', { home: 'none' })
    await expect(anna.cluster.publish(channel, Buffer.alloc(2 ** 20), all)).rejects.toMatchObject({
      code: 'value-too-large',
    })
    await expect(
      anna.cluster.publish(channel, 'no', { ...all, signal: AbortSignal.abort() }),
    ).rejects.toMatchObject({ code: 'aborted' })
    const sent = Array.from({ length: 5_000 }, (_, at) => String(at))
    const publish = `(text) => cluster.publish('${channel}', text, { home: 'all' })`
    await inThread(anna.cluster, `await Promise.all(${JSON.stringify(sent)}.map(${publish}))`)
    await expect.poll(() => bert.received, soon).toEqual(sent)
    await bert.cluster.publish(channel, '', all)
    await bert.cluster.close()
    await expect.poll(() => anna.received, soon).toEqual(['local', ...sent, ''])
    expect([...anna.losses, ...bert.losses]).toEqual([])
  })

  test('stays on its host during an outage, and resumes on a restored or a new connection', async () => {
    const nats = await startNats()
    const [anna, bert] = await Promise.all([
      startHost(nats, 'anna'),
      startHost(nats, 'bert', { reconnect: false }),
    ])
    await nats.kill(0)
    await expect.poll(() => anna.cluster.status().home?.connected, soon).toBe(false)
    expect(await anna.cluster.publish(channel, 'during', all)).toBe(1)
    expect(anna.losses).toEqual([expect.stringContaining('no connection')])
    await expect.poll(() => bert.cluster.status().home?.connected, soon).toBe(false)
    await nats.restart(0)
    for (const { cluster } of [anna, bert])
      await expect.poll(() => cluster.status().home?.connected, soon).toBe(true)
    await anna.cluster.publish(channel, 'after', all)
    await expect.poll(() => bert.received, soon).toEqual(['after'])
    await bert.cluster.publish(channel, 'reply', all)
    await expect.poll(() => anna.received, soon).toEqual(['during', 'after', 'reply'])
  })

  test('logs a missing permission, which does not disturb replication', async () => {
    const verbs = ['publish', 'subscribe']
    const users = verbs.map(
      (verb) => `{ user: ${verb}, password: x, permissions: { ${verb}: { deny: "shop.messages" } } }`,
    )
    const nats = await startNats(1, ['no_auth_user: publish', `authorization { users: [${users}] }`])
    for (const { cluster, losses } of await Promise.all(
      verbs.map((user) => startHost(nats, user, { user, pass: 'x' })),
    )) {
      await cluster.publish(channel, 'hello', all)
      await expect.poll(() => losses, soon).toEqual([expect.stringMatching(/Permissions.+"shop.messages"/)])
      await cluster.bucket('carts', all).put('ann', 1, { home: true })
    }
  })
})

test('messages for a server that has stopped reading take a bounded amount of memory', () => {
  const messages = new NatsMessages('shop.messages')
  const stalled = { publish: () => {}, flush: () => new Promise(() => {}) } as never
  messages.connectionChanged(stalled)
  messages.send(new Uint8Array(limits.unsentMessageBytesMax))
  expect(() => messages.send(Uint8Array.of(1))).toThrow('not keeping up')
  messages.connectionChanged(stalled)
  expect(() => messages.send(Uint8Array.of(1))).not.toThrow()
})
