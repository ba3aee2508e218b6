// Tests the replicator in scripted scenarios. The home behaves correctly unless a scenario says otherwise.

import { describe, expect, it } from 'vitest'
import { SimulatedHome } from '../../build/simulation/home/simulated-home.js'
import type { Host } from './host.js'
import { at, day, hour, put, Scenario } from './scripted-scenario.js'

const key = 'carts\0ann'
const statusOf = (host: Host | undefined) => host?.replicator?.status()

describe('two hosts', () => {
  it("see each other's writes and deletes", async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    put(one as Host, key, 'milk')
    await scene.time.pass(500)
    expect([at(two as Host, key), scene.inHome(key)]).toEqual([['milk'], ['milk']])
    put(two as Host, key, undefined)
    await scene.time.pass(500)
    expect([at(one as Host, key), scene.inHome(key)]).toEqual([[], []])
    expect(statusOf(one)).toMatchObject({ connected: true, owedKeys: 0, behindMs: 0, lastError: undefined })
  })

  it('keep both of two concurrent writes as siblings, or one with last-write-wins', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    for (const [host, value] of [
      [one, 'milk'],
      [two, 'bread'],
    ] as const) {
      put(host as Host, key, value)
      put(host as Host, 'names\0ann', value, 'last-write-wins')
    }
    await scene.time.pass(1_000)
    expect([at(one as Host, key), at(two as Host, key)]).toEqual([
      ['bread', 'milk'],
      ['bread', 'milk'],
    ])
    expect(at(one as Host, 'names\0ann')).toEqual(at(two as Host, 'names\0ann'))
    expect(at(one as Host, 'names\0ann')).toHaveLength(1)
  })

  it('coalesce many writes to one key into few uploads', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    const before = scene.calls.get('put') ?? 0
    for (let count = 1; count <= 1_000; count++) {
      put(one as Host, key, `${count}`)
      await scene.time.pass(1)
    }
    await scene.time.pass(1_000)
    expect(at(two as Host, key)).toEqual(['1000'])
    expect((scene.calls.get('put') ?? 0) - before).toBeLessThan(60)
  })
})

it('the status shows a responsive home as connected from the start', async () => {
  const scene = new Scenario()
  const host = scene.add('one')
  const looks: (boolean | undefined)[] = []
  const look = () => looks.push(statusOf(host)?.connected)
  await scene.wait(host.begin().then(look))
  host.replicator?.bucketJoined()
  for (let ms = 0; ms < 3_000; ms += 5) {
    await scene.time.pass(5)
    look()
  }
  expect(new Set(looks)).toEqual(new Set([true]))
  host.die()
  scene.home.silence(60_000)
  await scene.wait(host.begin().then(look))
  expect(looks.at(-1)).toBe(false)
})

describe('while the home is unreachable', () => {
  it('a host builds a backlog, rarely retries, and uploads everything once the home is back', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    scene.home.cutOff('one')
    await scene.time.pass(10_000)
    for (let count = 0; count < 500; count++) put(one as Host, `carts\0${count}`, 'milk')
    await scene.time.pass(1_000)
    const calls = () => [...scene.calls.values()].reduce((sum, count) => sum + count, 0)
    const before = calls()
    await scene.time.pass(120_000)
    expect(statusOf(one)).toMatchObject({ connected: false, owedKeys: 500, lastError: expect.any(String) })
    expect(statusOf(one)?.oldestOwedMs).toBeGreaterThan(120_000)
    expect(statusOf(one)?.behindMs).toBeGreaterThan(120_000)
    // The other host sends one heartbeat a second.
    expect(calls() - before).toBeLessThan(200)
    scene.home.reconnect('one')
    await scene.time.pass(20_000)
    expect(statusOf(one)).toMatchObject({ connected: true, owedKeys: 0 })
    expect(at(two as Host, 'carts\x00499')).toEqual(['milk'])
  })

  it('briefly, the failed uploads are retried promptly', async () => {
    const scene = new Scenario()
    const [one] = (await scene.begin('one')) as [Host]
    scene.home.cutOff('one')
    for (let count = 0; count < 40; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(3_000)
    scene.home.reconnect('one')
    await scene.time.pass(5_000)
    expect(statusOf(one)?.owedKeys).toBe(0)
  })

  it("for a long time, a waiting write completes within about two seconds of the home's return", async () => {
    const scene = new Scenario()
    let isAway = false
    const one = await scene.beginWith('one', (home) => {
      const join = home.join.bind(home)
      home.join = (text) => (isAway ? Promise.reject(new Error('no connection')) : join(text))
    })
    isAway = true
    scene.home.cutOff('one')
    await scene.time.pass(100_000)
    isAway = false
    scene.home.reconnect('one')
    put(one, key, 'milk')
    await scene.wait(one.replicator?.whenUploaded(key) as Promise<void>, 2_200)
  })

  it('a known host can start, but a new one is refused', async () => {
    const scene = new Scenario()
    const [one] = await scene.begin('one')
    put(one as Host, key, 'milk')
    await scene.time.pass(40_000)
    one?.die()
    scene.home.silence(hour)
    await scene.wait((one as Host).begin())
    expect(at(one as Host, key)).toEqual(['milk'])
    const two = scene.add('two')
    await expect(scene.wait(two.begin())).rejects.toMatchObject({
      code: 'unavailable',
      remedy: expect.stringContaining("the home's address"),
    })
  })

  it('a waiting write resolves when the home has it, and rejects when the cluster closes', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    put(one as Host, key, 'milk')
    await scene.wait(one?.replicator?.whenUploaded(key) as Promise<void>)
    expect(scene.inHome(key)).toEqual(['milk'])
    scene.home.silence(hour, true)
    put(one as Host, key, 'bread')
    await scene.wait(one?.replicator?.whenUploaded(key) as Promise<void>, 4_000)
    expect(at(two as Host, key)).toEqual(['milk'])
    await scene.wait(two?.replicator?.refresh(key) as Promise<void>, 4_000)
    expect(at(two as Host, key)).toEqual(['bread'])
    scene.home.silence(hour)
    put(one as Host, key, 'eggs')
    const pending = one?.replicator?.whenUploaded(key) as Promise<void>
    const told = expect(pending).rejects.toMatchObject({ code: 'home-pending', outcome: 'indeterminate' })
    await scene.wait((one as Host).close())
    await told
  })
})

describe('a process', () => {
  it('that crashes keeps its backlog', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    await scene.time.pass(40_000)
    scene.home.cutOff('one')
    put(one as Host, key, 'milk')
    await scene.time.pass(1_000)
    one?.die()
    await scene.wait((one as Host).begin())
    scene.home.reconnect('one')
    await scene.time.pass(20_000)
    expect(at(two as Host, key)).toEqual(['milk'])
  })

  it('that loses unsynced data receives it again from the home, including its own writes', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    await scene.time.pass(20_000)
    const host = one as Host
    put(host, key, 'milk')
    await scene.time.pass(5_000)
    host.die()
    host.disk.clear()
    await scene.wait(host.begin())
    await scene.time.pass(5_000)
    expect([at(host, key), at(two as Host, key)]).toEqual([['milk'], ['milk']])
  })

  it('that closes first uploads its backlog', async () => {
    const scene = new Scenario()
    const [one] = await scene.begin('one')
    for (let count = 0; count < 300; count++) put(one as Host, `carts\0${count}`, 'milk')
    await scene.time.pass(150)
    await scene.wait((one as Host).close())
    expect(scene.home.stored.entries).toHaveLength(300)
  })

  it('that closes writes exactly one final checkpoint, even if more work arrives', async () => {
    const scene = new Scenario()
    const [one] = (await scene.begin('one')) as [Host]
    const { replicator } = one
    const kept: string[] = []
    const keep = (text: string) => {
      kept.push(text)
      replicator?.whenUploaded(key).catch(() => {})
    }
    Object.defineProperty(one, 'file', { set: keep })
    await scene.wait(replicator?.close() as Promise<void>)
    await scene.time.pass(3_000)
    expect(kept).toHaveLength(1)
  })
})

describe('an object that is too large', () => {
  it('stays pending, shows in the status, and is uploaded once it has shrunk', async () => {
    const scene = new Scenario({ entryBytesMax: 1_000 })
    const [one] = await scene.begin('one')
    put(one as Host, key, 'x'.repeat(2_000))
    put(one as Host, 'carts\0bob', 'milk')
    await scene.time.pass(2_000)
    expect(statusOf(one)).toMatchObject({ owedKeys: 1, lastError: expect.stringContaining('carts/ann') })
    expect(scene.inHome('carts\0bob')).toEqual(['milk'])
    put(one as Host, key, 'small')
    await scene.time.pass(1_000)
    expect(scene.inHome(key)).toEqual(['small'])
    expect(statusOf(one)).toMatchObject({ owedKeys: 0, lastError: undefined })
  })
})

describe('clusters with unrelated histories', () => {
  /** Creates two homes, each with one host that has data. */
  async function strangers() {
    const scene = new Scenario()
    const clock = scene.home.clock
    const other = new SimulatedHome({ clock, random: () => 0.5 })
    const [one] = await scene.begin('one')
    put(one as Host, key, 'milk')
    const two = scene.add('two', () => other.connect('two'))
    await scene.wait(two.begin())
    put(two, 'carts\0bob', 'bread')
    await scene.time.pass(2_000)
    return { scene, one: one as Host, two }
  }

  it('are refused if the home has changed, or if both sides have data', async () => {
    const { scene, two } = await strangers()
    const { file = '', disk } = two
    two.die()
    for (const [name, record] of [
      ['moved', file],
      ['new', undefined],
    ] as const) {
      const host = scene.add(name)
      for (const [each, object] of disk) host.disk.set(each, object)
      host.file = record
      await expect(scene.wait(host.begin())).rejects.toMatchObject({
        code: 'home-mismatch',
        outcome: 'refused',
      })
    }
    expect(scene.inHome('carts\0bob')).toBeUndefined()
  })

  it('are refused if both sides have data and the home is slow to open a watch', async () => {
    const { scene, two } = await strangers()
    const host = scene.add('new', () => {
      const home = scene.home.connect('new')
      const watch = home.watch.bind(home)
      home.watch = async (...all) => {
        await new Promise<void>((resolve) => scene.time.after(3_000, resolve))
        return watch(...all)
      }
      return home
    })
    for (const [each, object] of two.disk) host.disk.set(each, object)
    await expect(scene.wait(host.begin())).rejects.toMatchObject({ code: 'home-mismatch' })
  })

  it('do not mix their data when the home is slow to reveal that it is a different one', async () => {
    const { scene, two } = await strangers()
    const host = scene.add('moved')
    host.file = two.file
    scene.home.silence(3_000)
    await scene.wait(host.begin())
    await scene.time.pass(1_500)
    await expect(scene.wait(host.replicator?.refresh(key) as Promise<void>)).rejects.toThrow()
    expect(at(host, key)).toEqual([])
  })

  it('are merged when the user sets join', async () => {
    const { scene, one, two } = await strangers()
    const host = scene.add('moved')
    for (const [each, object] of two.disk) host.disk.set(each, object)
    host.file = two.file
    two.die()
    await scene.wait(host.begin(true))
    await scene.time.pass(10_000)
    expect([at(one, 'carts\0bob'), at(host, key)]).toEqual([['bread'], ['milk']])
  })

  it('are accepted if either the host or the home is empty', async () => {
    const scene = new Scenario()
    const [one] = await scene.begin('one')
    put(one as Host, key, 'milk')
    await scene.time.pass(1_000)
    const [two] = await scene.begin('two')
    expect(at(two as Host, key)).toEqual(['milk'])
    const fresh = new SimulatedHome({ clock: scene.home.clock, random: () => 0.5 })
    const third = scene.add('three', () => fresh.connect('three'))
    for (const [each, object] of (two as Host).disk) third.disk.set(each, object)
    await scene.wait(third.begin())
    await scene.time.pass(5_000)
    expect(fresh.stored.entries).toHaveLength(1)
  })
})

describe('two hosts with the same name', () => {
  it('report the conflict, and lose nothing', async () => {
    const scene = new Scenario({ forgetAfterMs: 10_000 })
    const [one, twin] = [scene.add('web'), scene.add('web')]
    await scene.wait(one.begin())
    await scene.wait(twin.begin())
    put(one, key, 'milk')
    put(twin, 'carts\0bob', 'bread')
    await scene.time.pass(20_000)
    expect([statusOf(one)?.lastError, statusOf(twin)?.lastError].join()).toContain(
      'several hosts are named web',
    )
    expect([at(one, 'carts\0bob'), at(twin, key)]).toEqual([['bread'], ['milk']])
  })
})

describe('a wrong clock', () => {
  it('shows in the status, and is logged once', async () => {
    const scene = new Scenario()
    const [one] = await scene.begin('one')
    const host = one as Host
    expect(statusOf(host)?.clockSkewMs).toBe(0)
    host.clockOffset = hour
    await scene.time.pass(30_000)
    expect(Math.round((statusOf(host)?.clockSkewMs ?? 0) / 1_000)).toBe(3_600)
    expect(host.logged.filter((text) => text.includes('ahead of'))).toHaveLength(1)
    host.clockOffset = -5_000
    await scene.time.pass(3_000)
    expect(Math.round((statusOf(host)?.clockSkewMs ?? 0) / 1_000)).toBe(-5)
  })

  it('that moves backward for a long time hides no write from the next incarnation', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    await scene.time.pass(40_000)
    const host = one as Host
    host.clockOffset = -hour
    await scene.time.pass(40_000)
    scene.home.cutOff('one')
    // This key's writer has not yet issued a later timestamp.
    put(host, key, 'milk')
    await scene.time.pass(400)
    host.die()
    await scene.wait(host.begin())
    scene.home.reconnect('one')
    await scene.time.pass(20_000)
    expect(at(two as Host, key)).toEqual(['milk'])
  })

  it('that moves backward just before a crash hides no write', async () => {
    const scene = new Scenario()
    const [one, two] = await scene.begin('one', 'two')
    await scene.time.pass(40_000)
    scene.home.cutOff('one')
    const host = one as Host
    host.clockOffset = -hour
    put(host, key, 'milk')
    await scene.time.pass(400)
    host.die()
    await scene.wait(host.begin())
    scene.home.reconnect('one')
    await scene.time.pass(20_000)
    expect(at(two as Host, key)).toEqual(['milk'])
  })
})

describe('a deleted key', () => {
  it('is purged from the home only after all hosts have received the deletion', async () => {
    const scene = new Scenario({ forgetAfterMs: 20_000 })
    const [one, two] = await scene.begin('one', 'two')
    put(one as Host, key, 'milk')
    await scene.time.pass(1_000)
    scene.home.cutOff('two')
    put(one as Host, key, undefined)
    await scene.time.pass(120_000)
    expect(scene.inHome(key)).toEqual([])
    expect(at(two as Host, key)).toEqual(['milk'])
    scene.home.reconnect('two')
    await scene.time.pass(120_000)
    expect(scene.inHome(key)).toBeUndefined()
    expect([...(one?.copies?.memory.keys() ?? []), ...(two?.copies?.memory.keys() ?? [])]).toEqual([])
  })

  it('is not purged early when a clock is a year ahead', async () => {
    const scene = new Scenario({ forgetAfterMs: 60_000 })
    const [one] = await scene.begin('one')
    put(one as Host, key, undefined)
    ;(one as Host).clockOffset = 365 * day
    await scene.time.pass(50_000)
    expect(scene.inHome(key)).toEqual([])
  })

  it('is not resurrected by a host that was offline too long', async () => {
    const scene = new Scenario({ forgetAfterMs: 20_000, hostAwayMs: 200_000 })
    const [one, two] = await scene.begin('one', 'two')
    for (const name of ['gone', 'again', 'stays']) put(one as Host, `carts\0${name}`, 'old')
    await scene.time.pass(60_000)
    scene.home.cutOff('two')
    for (const name of ['gone', 'again']) put(one as Host, `carts\0${name}`, undefined)
    await scene.time.pass(30_000)
    put(two as Host, 'carts\0own', 'alone')
    await scene.time.pass(10_000)
    two?.die()
    await scene.time.pass(400_000)
    expect(scene.inHome('carts\0gone')).toBeUndefined()
    put(one as Host, 'carts\0again', 'new')
    scene.home.reconnect('two')
    await scene.wait((two as Host).begin())
    await scene.time.pass(30_000)
    for (const host of [one as Host, two as Host]) {
      const found = ['gone', 'again', 'stays', 'own'].map((name) => at(host, `carts\0${name}`))
      expect(found).toEqual([[], ['new'], ['old'], ['alone']])
    }
  })

  it('is not resurrected by restoring a backup of a data directory', async () => {
    const scene = new Scenario({ forgetAfterMs: 20_000 })
    const [one, two] = await scene.begin('one', 'two')
    put(one as Host, key, 'milk')
    await scene.time.pass(60_000)
    const host = two as Host
    const backup = { file: host.file, disk: [...host.disk] }
    put(one as Host, key, undefined)
    await scene.time.pass(200_000)
    expect(scene.inHome(key)).toBeUndefined()
    host.die()
    host.disk.clear()
    for (const [each, object] of backup.disk) host.disk.set(each, object)
    host.file = backup.file
    await scene.wait(host.begin())
    await scene.time.pass(30_000)
    expect([at(one as Host, key), at(host, key)]).toEqual([[], []])
  })
})

describe('a rolled-back home does not resurrect a key that was deleted', () => {
  const forgetAfterMs = 100_000
  const left = (scene: Scenario, hosts: readonly Host[]) => [
    ...(scene.inHome(key) ?? []),
    ...hosts.flatMap((host) => at(host, key)),
  ]

  it('before a long outage of the home', async () => {
    const scene = new Scenario({ forgetAfterMs })
    const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
    put(one, key, 'milk')
    await scene.time.pass(30_000)
    scene.home.cutOff('two')
    put(one, key, undefined)
    await scene.time.pass(97_000)
    scene.home.rollBack(0, 100_000)
    scene.home.reconnect('two')
    await scene.time.pass(150_000)
    expect(left(scene, [one, two])).toEqual([])
  })

  it('long before the home received the deletion, even if the host has restarted since', async () => {
    const scene = new Scenario({ forgetAfterMs })
    const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
    put(one, key, 'milk')
    await scene.time.pass(30_000)
    scene.home.cutOff('one')
    put(one, key, undefined)
    await scene.time.pass(150_000)
    const backup = scene.home.stored.revision
    scene.home.reconnect('one')
    await scene.time.pass(45_000)
    expect(at(two, key)).toEqual([])
    one.die()
    await scene.wait(one.begin())
    await scene.time.pass(10_000)
    scene.home.rollBack(backup, 8_000)
    await scene.time.pass(40_000)
    expect(left(scene, [one, two])).toEqual([])
  })
})
