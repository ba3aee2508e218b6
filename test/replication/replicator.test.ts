// What the carrier does for a host and its home, scene by scene. The home behaves, unless the scene says otherwise.

import { describe, expect, it } from 'vitest'
import { SimulatedHome } from '../../src/lab/sim/home/simulated-home.js'
import type { Host } from './host.js'
import { at, day, hour, put, Scene } from './scene.js'

const key = 'carts\0ann'
const statusOf = (host: Host | undefined) => host?.replicator?.status()

describe('two hosts', () => {
  it('have what each of them writes and deletes', async () => {
    const scene = new Scene()
    const [one, two] = await scene.begin('one', 'two')
    put(one as Host, key, 'milk')
    await scene.time.pass(500)
    expect([at(two as Host, key), scene.inHome(key)]).toEqual([['milk'], ['milk']])
    put(two as Host, key, undefined)
    await scene.time.pass(500)
    expect([at(one as Host, key), scene.inHome(key)]).toEqual([[], []])
    expect(statusOf(one)).toMatchObject({ connected: true, owedKeys: 0, behindMs: 0, lastError: undefined })
  })

  it('keep both values of concurrent writes, and one where the last write wins', async () => {
    const scene = new Scene()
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

  it('make few entries of many writes to one key', async () => {
    const scene = new Scene()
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

it('shows a home that has answered as connected, from the start on', async () => {
  const scene = new Scene()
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

describe('while the home is away', () => {
  it('a host owes what it writes, asks the home seldom, and carries all when it is back', async () => {
    const scene = new Scene()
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
    // The other host beats once a second.
    expect(calls() - before).toBeLessThan(200)
    scene.home.reconnect('one')
    await scene.time.pass(20_000)
    expect(statusOf(one)).toMatchObject({ connected: true, owedKeys: 0 })
    expect(at(two as Host, 'carts\x00499')).toEqual(['milk'])
  })

  it('for a moment, it gets soon what many puts have failed to bring', async () => {
    const scene = new Scene()
    const [one] = (await scene.begin('one')) as [Host]
    scene.home.cutOff('one')
    for (let count = 0; count < 40; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(3_000)
    scene.home.reconnect('one')
    await scene.time.pass(5_000)
    expect(statusOf(one)?.owedKeys).toBe(0)
  })

  it('for long, a write that waits for it waits two seconds at most when it is back', async () => {
    const scene = new Scene()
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
    await scene.wait(one.replicator?.carried(key) as Promise<void>, 2_200)
  })

  it('a host that it knows starts, and a new one is refused', async () => {
    const scene = new Scene()
    const [one] = await scene.begin('one')
    put(one as Host, key, 'milk')
    await scene.time.pass(40_000)
    one?.die()
    scene.home.silence(hour)
    await scene.wait((one as Host).begin())
    expect(at(one as Host, key)).toEqual(['milk'])
    const two = scene.add('two')
    await expect(scene.wait(two.begin())).rejects.toMatchObject({ code: 'unavailable' })
  })

  it('a write that waits for it is told when the home has it, or when the cluster closes', async () => {
    const scene = new Scene()
    const [one, two] = await scene.begin('one', 'two')
    put(one as Host, key, 'milk')
    await scene.wait(one?.replicator?.carried(key) as Promise<void>)
    expect(scene.inHome(key)).toEqual(['milk'])
    scene.home.silence(hour, true)
    put(one as Host, key, 'bread')
    await scene.wait(one?.replicator?.carried(key) as Promise<void>, 4_000)
    expect(at(two as Host, key)).toEqual(['milk'])
    await scene.wait(two?.replicator?.refresh(key) as Promise<void>, 4_000)
    expect(at(two as Host, key)).toEqual(['bread'])
    scene.home.silence(hour)
    put(one as Host, key, 'eggs')
    const pending = one?.replicator?.carried(key) as Promise<void>
    const told = expect(pending).rejects.toMatchObject({ code: 'home-pending', outcome: 'indeterminate' })
    await scene.wait((one as Host).close())
    await told
  })
})

describe('a process', () => {
  it('that dies owes afterwards what it owed before', async () => {
    const scene = new Scene()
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

  it('that loses what its disk did not have yet hears it again, also what it has carried itself', async () => {
    const scene = new Scene()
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

  it('that closes carries first what it owes', async () => {
    const scene = new Scene()
    const [one] = await scene.begin('one')
    for (let count = 0; count < 300; count++) put(one as Host, `carts\0${count}`, 'milk')
    await scene.time.pass(150)
    await scene.wait((one as Host).close())
    expect(scene.home.stored.entries).toHaveLength(300)
  })

  it('that closes writes one last record, whatever comes meanwhile', async () => {
    const scene = new Scene()
    const [one] = (await scene.begin('one')) as [Host]
    const { replicator } = one
    const kept: string[] = []
    const keep = (text: string) => {
      kept.push(text)
      replicator?.carried(key).catch(() => {})
    }
    Object.defineProperty(one, 'file', { set: keep })
    await scene.wait(replicator?.close(1_000) as Promise<void>)
    await scene.time.pass(3_000)
    expect(kept).toHaveLength(1)
  })
})

describe('an object that is too large', () => {
  it('stays owed, shows in the status, and is carried when it has shrunk', async () => {
    const scene = new Scene({ entryBytesMax: 1_000 })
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

describe('clusters that have never met', () => {
  /** Two homes, each with a host that has data. */
  async function strangers() {
    const scene = new Scene()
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

  it('are refused: another home than before, or data on both sides', async () => {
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

  it('do not mix when the home says late that it is another', async () => {
    const { scene, two } = await strangers()
    const host = scene.add('moved')
    host.file = two.file
    scene.home.silence(3_000)
    await scene.wait(host.begin())
    await scene.time.pass(1_500)
    await expect(scene.wait(host.replicator?.refresh(key) as Promise<void>)).rejects.toThrow()
    expect(at(host, key)).toEqual([])
  })

  it('become one when the user says so', async () => {
    const { scene, one, two } = await strangers()
    const host = scene.add('moved')
    for (const [each, object] of two.disk) host.disk.set(each, object)
    host.file = two.file
    two.die()
    await scene.wait(host.begin(true))
    await scene.time.pass(10_000)
    expect([at(one, 'carts\0bob'), at(host, key)]).toEqual([['bread'], ['milk']])
  })

  it('a host without data joins a home with data, and one with data an empty home', async () => {
    const scene = new Scene()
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

describe('two hosts by one name', () => {
  it('are told, and lose nothing', async () => {
    const scene = new Scene({ forgetAfterMs: 10_000 })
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
  it('shows in the status, and in one line of the log', async () => {
    const scene = new Scene()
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

  it('that is set back for long hides no write from the next life', async () => {
    const scene = new Scene()
    const [one, two] = await scene.begin('one', 'two')
    await scene.time.pass(40_000)
    const host = one as Host
    host.clockOffset = -hour
    await scene.time.pass(40_000)
    scene.home.cutOff('one')
    // Its writer has given no later stamp yet.
    put(host, key, 'milk')
    await scene.time.pass(400)
    host.die()
    await scene.wait(host.begin())
    scene.home.reconnect('one')
    await scene.time.pass(20_000)
    expect(at(two as Host, key)).toEqual(['milk'])
  })

  it('that was set back between two lives hides no write', async () => {
    const scene = new Scene()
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
  it('leaves the home when all hosts have heard of it, and not sooner', async () => {
    const scene = new Scene({ forgetAfterMs: 20_000 })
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

  it('is not forgotten sooner because a clock is a year ahead', async () => {
    const scene = new Scene({ forgetAfterMs: 60_000 })
    const [one] = await scene.begin('one')
    put(one as Host, key, undefined)
    ;(one as Host).clockOffset = 365 * day
    await scene.time.pass(50_000)
    expect(scene.inHome(key)).toEqual([])
  })

  it('does not come back with a host that was away too long', async () => {
    const scene = new Scene({ forgetAfterMs: 20_000, hostAwayMs: 200_000 })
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

  it('does not come back with a backup of a data directory', async () => {
    const scene = new Scene({ forgetAfterMs: 20_000 })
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

describe('a home that is set back does not bring back what was deleted', () => {
  const forgetAfterMs = 100_000
  const left = (scene: Scene, hosts: readonly Host[]) => [
    ...(scene.inHome(key) ?? []),
    ...hosts.flatMap((host) => at(host, key)),
  ]

  it('while it was away, however long that took', async () => {
    const scene = new Scene({ forgetAfterMs })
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

  it('long before it heard of that, also when the host has begun again since', async () => {
    const scene = new Scene({ forgetAfterMs })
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
