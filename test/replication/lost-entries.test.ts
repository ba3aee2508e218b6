// Hosts restore the entries that their home has lost through a rollback, a failover or corruption.

import { describe, expect, it } from 'vitest'
import { SimulatedHome } from '../../build/simulation/home/simulated-home.js'
import type { Host } from './host.js'
import { at, put, Scenario } from './scripted-scenario.js'

const key = 'carts\0ann'
const statusOf = (host: Host | undefined) => host?.replicator?.status()

describe('a home that loses data', () => {
  it('gets all of it back from its hosts', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    for (let count = 0; count < 50; count++) put((count % 2 ? one : two) as Host, `carts\0${count}`, 'milk')
    await scene.time.pass(60_000)
    scene.home.rollBack(0, 8_000)
    await scene.time.pass(40_000)
    expect(scene.home.stored.entries).toHaveLength(50)
    expect(scene.home.stored.text).toBeDefined()
    expect(statusOf(one)).toMatchObject({ connected: true, owedKeys: 0 })
  })

  it('gets its last entry back, even if that revision is reused before the next heartbeat', async () => {
    const scene = new Scenario()
    const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
    put(one, key, 'milk')
    await scene.time.pass(100)
    const { revision } = scene.home.stored
    expect(scene.inHome(key)).toEqual(['milk'])
    scene.home.rollBack(revision - 1, 10)
    for (let count = 0; count < 50; count++) put(two, `carts\0${count}`, 'tea')
    await scene.time.pass(200)
    expect(scene.home.stored.revision).toBeGreaterThan(revision)
    await scene.time.pass(10_000)
    expect(scene.inHome(key)).toEqual(['milk'])
  })

  it('gets the writes that a host uploaded to a replacement home in the meantime', async () => {
    const scene = new Scenario()
    const other = new SimulatedHome({ clock: scene.home.clock, random: () => 0.5 })
    let current = scene.home
    const host = scene.add('one', () => current.connect('one'))
    await scene.wait(host.begin())
    for (let count = 0; count < 1_000; count++) {
      put(host, 'carts\0bob', `${count}`, 'last-write-wins')
      await scene.time.pass(100)
    }
    await scene.wait(host.close())
    current = other
    await scene.wait(host.begin())
    put(host, key, 'milk')
    await scene.time.pass(200_000)
    expect(statusOf(host)).toMatchObject({ connected: true, owedKeys: 0 })
    await scene.wait(host.close())
    current = scene.home
    await scene.wait(host.begin())
    await scene.time.pass(20_000)
    expect([at(host, key), scene.inHome(key)]).toEqual([['milk'], ['milk']])
  })

  it('gets a corrupt entry repaired when a host compares its data with the home', async () => {
    const scene = new Scenario()
    const [one] = await scene.begin('one')
    put(one as Host, key, 'milk')
    await scene.time.pass(1_000)
    const [entry] = scene.home.stored.entries
    ;(entry as { bytes: Uint8Array }).bytes.fill(0)
    expect(scene.inHome(key)).toBeUndefined()
    one?.replicator?.bucketJoined()
    await scene.time.pass(10_000)
    expect(scene.inHome(key)).toEqual(['milk'])
  })
})
