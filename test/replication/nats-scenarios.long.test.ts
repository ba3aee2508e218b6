// Hosts share buckets through real NATS servers while networks, servers and processes fail. No acknowledged
// write is lost, no deleted value is resurrected, and all hosts agree at the end.

import { jetstreamManager } from '@nats-io/jetstream'
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { hasNats, startNats, type TestNats } from '../adapters/nats-servers.js'
import { type Host, Hosts } from './hosts/hosts.js'
import { startProxy } from './hosts/proxy.js'

const hour = 3_600_000
const soon = { timeout: 60_000, interval: 100 }
/** The number of responses that each host's clients receive between two steps of a scenario. */
const some = 150

if (!hasNats) process.stdout.write('skipped: the scenarios with several hosts need nats-server\n')

const allWrite = (hosts: readonly Host[]) => Promise.all(hosts.map((host) => host.writes(some)))

/** Keeps all hosts writing before, during and after `happens`. */
async function under(hosts: readonly Host[], happens: () => Promise<unknown>): Promise<void> {
  await Promise.all(hosts.map((host) => host.ask('start')))
  await allWrite(hosts)
  await happens()
  await allWrite(hosts)
  await Promise.all(hosts.map((host) => host.ask('stop')))
}

async function managerOf(nats: TestNats) {
  const connection = await nats.connect()
  onTestFinished(() => connection.close())
  return jetstreamManager(connection)
}

describe.skipIf(!hasNats)('one server', { timeout: 200_000 }, () => {
  let nats: TestNats
  beforeAll(async () => {
    nats = await startNats()
  })

  test('a host that is cut off continues to write, and then catches up', async () => {
    const hosts = new Hosts()
    const proxy = await startProxy(nats.servers[0] as string)
    const [far, near] = (await hosts.open(
      { host: 'far', servers: [proxy.address] },
      { host: 'near', servers: nats.servers },
    )) as [Host, Host]
    await under([far, near], async () => {
      proxy.cut()
      await allWrite([far, near])
      await vi.waitFor(async () => {
        const { connected, owedKeys } = await far.ask('status')
        expect(connected).toBe(false)
        expect(owedKeys).toBeGreaterThan(10)
      }, soon)
      proxy.reconnect()
    })
    await hosts.settle(far, near)
  })

  test('a host that is killed under load keeps its acknowledged writes', async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [one, two] = (await hosts.open({ host: 'one', servers }, { host: 'two', servers })) as [Host, Host]
    await Promise.all([one.ask('start'), two.ask('start')])
    await allWrite([one, two])
    await one.kill()
    await two.writes(some)
    await one.begin()
    await two.ask('stop')
    await hosts.settle(one, two)
  })

  test('a home that was emptied gets everything back', async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [one, two] = (await hosts.open({ host: 'one', servers }, { host: 'two', servers })) as [Host, Host]
    const manager = await managerOf(nats)
    await under([one, two], async () => manager.streams.delete(`${hosts.name}-0`))
    await hosts.settle(one, two)
    const [late] = (await hosts.open({ host: 'late', servers })) as [Host]
    await hosts.settle(one, two, late)
  })

  test('two hosts with the same name report the conflict, and lose nothing', async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [one, twin, two] = (await hosts.open(
      { host: 'one', servers },
      { host: 'one', servers },
      { host: 'two', servers },
    )) as [Host, Host, Host]
    await under([one, two], async () => {})
    await vi.waitFor(() => expect(hosts.logged.join('\n')).toContain('several hosts are named one'), soon)
    await twin.ask('close')
    await hosts.settle(one, two)
  })

  test('a host whose clock is an hour ahead loses nothing, and logs a warning', async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [ahead, right] = (await hosts.open(
      { host: 'ahead', servers, aheadMs: hour },
      { host: 'right', servers },
    )) as [Host, Host]
    await under([ahead, right], async () => {})
    await hosts.settle(ahead, right)
    const { clockSkewMs } = await ahead.ask('status')
    expect(Math.abs(clockSkewMs - hour)).toBeLessThan(60_000)
    expect(hosts.logged.join('\n')).toContain('ahead warn: home: the clock of this host is')
  })

  test('a write with `home: true` is visible to a read with `home: true` on another host', async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [one, two] = (await hosts.open({ host: 'one', servers }, { host: 'two', servers })) as [Host, Host]
    for (let i = 0; i < 100; i++) {
      await one.ask('putHomed', `homed-${i}`)
      expect(await two.ask('getHomed', `homed-${i}`)).toBe(`homed-${i}`)
    }
  })
})

describe.skipIf(!hasNats)('three servers', { timeout: 200_000 }, () => {
  let nats: TestNats
  beforeAll(async () => {
    nats = await startNats(3)
  })

  test("nothing is lost when the stream's leader is killed under load", async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [one, two] = (await hosts.open({ host: 'one', servers }, { host: 'two', servers })) as [Host, Host]
    const manager = await managerOf(nats)
    await under([one, two], async () => {
      const { cluster } = await manager.streams.info(`${hosts.name}-0`)
      const leader = Number(cluster?.leader?.split('-').at(-1))
      await nats.kill(leader)
      await allWrite([one, two])
      await nats.restart(leader)
    })
    await hosts.settle(one, two)
  })

  test('nothing is lost when all servers are killed under load and restarted', async () => {
    const hosts = new Hosts()
    const { servers } = nats
    const [one, two] = (await hosts.open({ host: 'one', servers }, { host: 'two', servers })) as [Host, Host]
    await under([one, two], async () => {
      await Promise.all(servers.map((_, server) => nats.kill(server)))
      await allWrite([one, two])
      await Promise.all(servers.map((_, server) => nats.restart(server)))
    })
    await hosts.settle(one, two)
  })
})
