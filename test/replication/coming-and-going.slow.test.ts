// Tests in virtual time how a host becomes ready, what it reports when it leaves, and what happens to the
// tombstones in the home afterwards.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { homeKeyOf } from '../../dist/replication/entry.js'
import { Hosts } from '../../dist/replication/hosts.js'
import { Purger } from '../../dist/replication/purger.js'
import type { Replicator } from '../../dist/replication/replicator.js'
import { seeds } from '../support/runs.js'
import type { Host } from './host.js'
import { at, day, put, Scenario } from './scripted-scenario.js'

const key = 'carts\0ann'
const replicatorOf = (host: Host) => host.replicator as Replicator
const statusOf = (host: Host) => replicatorOf(host).status()

async function twoHosts(): Promise<[Scenario, Host, Host]> {
  const scene = new Scenario({ forgetAfterMs: 20_000 })
  const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
  return [scene, one, two]
}

describe('a starting host', () => {
  it('is not ready before it has every key, even after a crash during the download', async () => {
    const [scene, one] = await twoHosts()
    for (let count = 0; count < 500; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(3_000)
    const host = scene.add('new')
    await scene.wait(host.begin())
    await scene.time.pass(100)
    expect(statusOf(host).pendingEntries).toBeGreaterThan(100)
    expect(statusOf(host).behindMs).toBeGreaterThan(0)
    host.die()
    scene.home.cutOff('new')
    await scene.wait(host.begin())
    await scene.time.pass(30_000)
    scene.home.reconnect('new')
    for (let ms = 0; ms < 30_000 && !statusOf(host).ready; ms += 5) {
      await scene.time.pass(5)
      replicatorOf(host).readiness.update()
    }
    expect([statusOf(host).ready, host.disk.size]).toEqual([true, 500])
  })

  it('is not ready without a key that was replaced during the download', async () => {
    const [scene, one] = await twoHosts()
    for (let count = 0; count < 300; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(1_000)
    put(one, key, 'tea')
    await scene.time.pass(1_000)
    const host = scene.add('new')
    await scene.wait(host.begin())
    for (let count = 0; count < 300; count++) put(one, `other\0${count}`, 'milk')
    await scene.time.pass(120)
    put(one, key, 'jam')
    void replicatorOf(one).whenUploaded(key)
    for (let ms = 0; ms < 30_000 && !statusOf(host).ready; ms += 5) {
      await scene.time.pass(5)
      replicatorOf(host).readiness.update()
    }
    expect([statusOf(host).ready, at(host, key)]).toEqual([true, ['jam']])
  })

  it.each([
    ['down', false],
    ['slow', true],
  ])(
    'serves an existing directory while the home is %s, and says that it is behind',
    async (_, watchesOnly) => {
      const [scene, one] = await twoHosts()
      one.die()
      scene.home.silence(day, watchesOnly)
      await scene.wait(one.begin())
      await scene.time.pass(3_100)
      expect(statusOf(one).ready).toBe(true)
      expect(statusOf(one).behindMs).toBeGreaterThan(0)
    },
  )
})

describe('a departing host', () => {
  it('counts what it could not upload, and waits for a home that comes back in time', async () => {
    const [scene, one] = await twoHosts()
    scene.home.silence(20_000)
    await scene.time.pass(10_000)
    put(one, key, 'milk')
    expect(await scene.wait(replicatorOf(one).drain(2_000, true))).toBe(1)
    expect(one.file).not.toContain('awayMs')
    expect(await scene.wait(replicatorOf(one).drain(40_000, true))).toBe(0)
    expect(scene.inHome(key)).toEqual(['milk'])
  })

  it('does not wait for the writes that other hosts keep making', async () => {
    const [scene, one, two] = await twoHosts()
    for (let ms = 0; ms < 4_000; ms += 10) scene.time.after(ms, () => put(two, `carts\0${ms}`, 'milk'))
    expect(await scene.wait(replicatorOf(one).drain(60_000, true), 3_000)).toBe(0)
  })

  it.each(['two', 'renamed'])(
    'blocks no purge, and revives not even its last write when it returns as %s',
    async (name) => {
      const [scene, one, two] = await twoHosts()
      put(two, key, 'milk')
      await scene.wait(two.close())
      put(one, key, undefined)
      await scene.time.pass(120_000)
      expect(scene.inHome(key)).toBeUndefined()
      const host = scene.add(name)
      host.file = two.file
      for (const [each, object] of two.disk) host.disk.set(each, object)
      // Its first run after the return is offline, and must neither forget the sign-off nor lose a write.
      scene.home.cutOff(name)
      await scene.wait(host.begin())
      put(host, 'carts\0bob', 'bread')
      await scene.wait(host.close())
      scene.home.reconnect(name)
      await scene.wait(host.begin())
      await scene.time.pass(10_000)
      expect([at(host, key), at(one, key), at(one, 'carts\0bob')]).toEqual([[], [], ['bread']])
    },
  )

  it('keeps a write that follows a cancelled sign-off', async () => {
    const [scene, one, two] = await twoHosts()
    await scene.wait(replicatorOf(two).drain(5_000, true))
    scene.home.cutOff('two')
    expect(replicatorOf(two).signOn()).toBe(true)
    put(two, key, 'milk')
    two.copies?.syncNow()
    two.die()
    await scene.time.pass(60_000)
    scene.home.reconnect('two')
    await scene.wait(two.begin())
    await scene.time.pass(10_000)
    expect(at(one, key)).toEqual(['milk'])
  })

  it('may crash at any step, and the home may lose its last entries', async () => {
    for (const seed of seeds(1, 300)) {
      const random = seededRandom(seed)
      const [scene, one, two] = await twoHosts()
      put(two, key, 'milk')
      await scene.time.pass(1_000)
      const { revision } = scene.home.stored
      const isRolledBack = random() < 0.3
      if (isRolledBack) one.die()
      put(two, 'carts\0bob', 'bread')
      two.copies?.syncNow()
      void two.close()
      await scene.time.pass(500 + random() * 200)
      two.die()
      if (isRolledBack) scene.home.rollBack(revision, 0)
      else put(one, key, undefined)
      await scene.time.pass(90_000)
      await scene.wait(two.begin())
      await scene.time.pass(15_000)
      expect([at(two, key), scene.inHome('carts\0bob')], `seed ${seed}`).toEqual([
        isRolledBack ? ['milk'] : [],
        ['bread'],
      ])
    }
  }, 120_000)
})

it('the purger removes every entry in the order of expiry, even if they do not all fit in memory', async () => {
  const stored = new Map<string, number>()
  for (let count = 0; count < 140_000; count++) stored.set(`key-${count}`, day)
  stored.set(homeKeyOf(key), 0)
  let now = 0
  const hosts = new Hosts([])
  const clock = { now: () => now, wall: () => now, after: () => () => {} }
  const home = { forget: async (name: string) => stored.delete(name) }
  const times = { forgetAfterMs: 1_000, hostAwayMs: day, transitMsMax: 0 }
  const purger = new Purger({ hosts, host: 'one', clock, home, ...times } as never)
  let reconciliations = 0
  const reconcile = () => {
    reconciliations++
    purger.restartTracking()
    for (const [name, diesAt] of stored) purger.track(name, 1, diesAt)
  }
  const tick = async () => {
    now += 1_000
    hosts.recordHeartbeat('one', 1, 2, now)
    purger.purgeDue(now)
    await new Promise(setImmediate)
    if (purger.needsRefill(now)) reconcile()
  }
  reconcile()
  await tick()
  expect([stored.size, reconciliations]).toEqual([140_000, 1])
  now = day
  for (let second = 0; second < 600; second++) await tick()
  expect([stored.size, reconciliations]).toEqual([0, 2])
})
