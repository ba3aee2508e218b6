// Tests in virtual time that a joining host neither serves incomplete data, nor undoes or stops the others,
// and how calls fail during an outage.

import { expect, it, vi } from 'vitest'
import { drawHomeFaults } from '../../../build/simulation/home/simulated-home.js'
import { seededRandom } from '../../../dist/base/random.js'
import type { LocalCopies } from '../../../dist/replication/home.js'
import type { ReplicatorOptions } from '../../../dist/replication/parts.js'
import type { HostRecord } from '../../../dist/replication/record.js'
import { seeds } from '../../support/runs.js'
import { copiesAfter, startHome, startHost } from './simulated-host.js'

function scenario(seed = 1) {
  const random = seededRandom(seed)
  const { time, home } = startHome(random)
  const until = async (isDone: () => boolean) => {
    for (let ms = 0; ms < 120_000 && !isDone(); ms += 10) await time.pass(10)
    expect(isDone()).toBe(true)
  }
  const wait = async <R>(work: Promise<R>) => {
    const settled = vi.fn()
    work.then(settled, settled)
    await until(() => settled.mock.calls.length > 0)
    return work
  }
  const start = (name: string, local?: LocalCopies, options?: Partial<ReplicatorOptions>) =>
    wait(startHost(home, name, random, local, options))
  const untilReady = ({ replicator: { readiness } }: Awaited<ReturnType<typeof start>>) =>
    until(() => {
      readiness.update()
      return readiness.isReady
    })
  return { random, time, home, until, wait, start, untilReady }
}

const puts = (count: number) =>
  Array.from({ length: count }, (_, at): [string, ...unknown[]] => ['put', at, 1, {}])

it.each(seeds(1, 40))(
  'a new host is ready only when an emptied home is full again, with seed %i',
  async (seed) => {
    const { random, time, home, until, start, untilReady } = scenario(seed)
    const old = await start('old', copiesAfter(puts(100), home.clock.wall(), 'ordinary-'))
    await time.pass(5_000)
    const put = old.home.put
    const uploadsAt = time.now + 50_000 * random()
    old.home.put = (...given) => (time.now < uploadsAt ? Promise.reject(new Error('busy')) : put(...given))
    // Only the descriptor remains.
    home.rollBack(1, 0)
    await time.pass(8_000 * random())
    const added = await start('new')
    await untilReady(added)
    const found = await Promise.all(
      puts(100).map(([, key]) => added.local.read(`ordinary-registers\0${key}`)),
    )
    expect(found.filter(Boolean)).toHaveLength(100)
    await until(() => added.replicator.status().pauses.length === 0)
  },
)

it.each(seeds(1, 40))(
  'a host with later writes of its own moves no counter backwards, with seed %i',
  async (seed) => {
    const { random, time, home, wait, start } = scenario(seed)
    const old = await start('old')
    for (let count = 0; count < 5; count++)
      for (const key of ['busy', 'idle']) await wait(old.call('add', key))
    const own = copiesAfter(
      [
        ['add', 'busy'],
        ['add', 'idle'],
        ['add', 'new'],
      ],
      home.clock.wall() + 20_000,
    )
    const returning = await start('returning', own)
    const drawn = drawHomeFaults(random)
    home.faults = { ...drawn, twice: 0, lost: drawn.lost / 10, deadWatch: drawn.deadWatch / 10 }
    let [least, most] = [5, 5]
    for (let count = 0; count < 20; count++) {
      const { result } = await wait((random() < 0.5 ? old : returning).call<number>('add', 'busy'))
      most++
      if (result === undefined) continue
      expect(result).toBeGreaterThan(least)
      expect(result).toBeLessThanOrEqual(most)
      least = result
    }
    home.heal()
    await time.pass(30_000)
    expect(await wait(returning.call('add', 'idle'))).toEqual({ result: 6 })
    expect(await wait(old.call('add', 'new'))).toEqual({ result: 2 })
    expect(returning.replicator.status().pauses).toEqual([])
  },
)

it.each([
  ['never pauses a bucket that has keys', 'add', 500],
  ['pauses an empty bucket only briefly', 'get', 13_000],
])('a host that dies while it joins %s', async (_title, method, timeout) => {
  for (const livesMs of [0, 10, 20, 50, 200, 1_500]) {
    const { time, home, wait, start, untilReady } = scenario()
    const old = await start('old')
    await time.pass(3_000)
    await wait(old.call(method, 'k'))
    await start('restored', copiesAfter(puts(50), home.clock.wall()))
    await time.pass(livesMs)
    home.cutOff('restored')
    expect(await wait(old.callWithin(timeout, 'add', 'k'))).toHaveProperty('result')
    await untilReady(await start('new'))
  }
})

type SimulatedHost = Awaited<ReturnType<typeof startHost>>
const guarded = { create: false }

async function keysOn({ local }: SimulatedHost): Promise<number> {
  const found = await Promise.all(puts(100).map(([, key]) => local.read(`ordinary-registers\0${key}`)))
  return found.filter(Boolean).length
}

/** Lets only this many of the host's further puts succeed. */
function limitPuts({ home }: SimulatedHost, count: number): void {
  const { put } = home
  let left = count
  home.put = (...given) => (left-- > 0 ? put(...given) : Promise.reject(new Error('busy')))
}

it.each(seeds(1, 60))(
  'no timeout lets `create: false` serve an abandoned refill, with seed %i',
  async (seed) => {
    const { random, time, home, wait, start, untilReady } = scenario(seed)
    const records = new Map<string, HostRecord>()
    const run = (directory: string, name: string, local?: LocalCopies) =>
      start(name, local, {
        create: directory === 'old',
        record: records.get(directory),
        keep: (record) => void records.set(directory, record),
      })
    const old = await run('old', 'old', copiesAfter(puts(100), home.clock.wall(), 'ordinary-'))
    await time.pass(5_000)
    limitPuts(old, 50 * random())
    home.rollBack(1, 0)
    // The host may die before it has noticed the loss, and a pod may take its name.
    await time.pass(random() < 0.3 ? 0 : 25_000 * random())
    await wait(old.replicator.close())
    const name = random() < 0.5 ? 'old' : 'pod'
    const [first, other] = [await run('first', name), await run('other', 'other')]
    await time.pass(40_000 * random())
    await wait(first.replicator.close())
    const next = random() < 0.5 ? await run('first', name, first.local) : await run('next', name)
    await time.pass(60_000)
    for (const { replicator, logs } of [next, other]) {
      expect(replicator.status()).toMatchObject({ ready: false, pauses: [{ reason: 'lost-entries' }] })
      expect(logs.join()).toContain('accept the loss by starting one host with `create: true`')
    }
    await wait(next.replicator.close())
    const isAccepted = random() < 0.5
    await (isAccepted ? start('accepting') : run('old', 'old', old.local))
    await untilReady(other)
    expect((await keysOn(other)) === 100).toBe(!isAccepted)
  },
)

it('a host with `create: false` does not take its own partial download for a refill', async () => {
  const { time, home, until, wait, start } = scenario()
  const old = await start('old', copiesAfter(puts(100), home.clock.wall(), 'ordinary-'))
  await time.pass(5_000)
  await wait(old.replicator.close())
  const pod = await start('pod', undefined, guarded)
  await until(() => pod.replicator.parts.session.isOpen)
  home.rollBack(0, 2_000)
  await time.pass(90_000)
  expect(pod.replicator.status()).toMatchObject({ ready: false, pauses: [{ reason: 'lost-entries' }] })
})

it('one finished refill is enough for `create: false`, even after its host and name are gone', async () => {
  const { time, home, wait, start, untilReady } = scenario()
  const dying = await start('dying', copiesAfter(puts(100), home.clock.wall(), 'ordinary-'))
  const finishing = await start('finishing')
  await time.pass(5_000)
  limitPuts(dying, 10)
  home.cutOff('finishing')
  home.rollBack(1, 0)
  await time.pass(10_000)
  home.cutOff('dying')
  home.reconnect('finishing')
  await time.pass(45_000)
  expect(await wait(finishing.call('add', 'k'))).toEqual({ result: 1 })
  await wait(finishing.replicator.close())
  const stuck = { ...copiesAfter([], 0), merge: () => new Promise<never>(() => {}) }
  const neverReady = await start('finishing', stuck, guarded)
  await time.pass(10_000)
  await wait(neverReady.replicator.close())
  const pod = await start('finishing', undefined, guarded)
  await untilReady(pod)
  expect(await keysOn(pod)).toBe(100)
})

it('a founder that stops right after its handshake leaves a home that `create: false` can use', async () => {
  const { until, wait, start, untilReady } = scenario()
  const { replicator } = await start('founder')
  await until(() => replicator.parts.session.isOpen)
  await wait(replicator.close())
  await untilReady(await start('pod', undefined, guarded))
})

it('a founder that dies as soon as it has started leaves a home that `create: false` can use', async () => {
  const { home, random, wait, start, untilReady } = scenario()
  await wait(startHost(home, 'founder', random).then(() => home.cutOff('founder')))
  await untilReady(await start('pod', undefined, guarded))
})

it('a host whose clock is behind loses no write to a purged key', async () => {
  const { time, home, wait, start } = scenario()
  const old = await start('old')
  await time.pass(5_000)
  await wait(old.call('put', 'k', 'expired', { expires: Math.ceil(home.clock.wall()) + 2_000 }))
  const { length } = home.stored.entries
  await time.pass(20_000)
  expect(home.stored.entries).toHaveLength(length - 1)
  const late = await start('late')
  late.replicator.parts.clock.wall = () => home.clock.wall() - 120_000
  expect(await wait(late.call('put', 'k', 'new', {}))).toHaveProperty('result')
  await time.pass(3_000)
  for (const host of [old, late])
    expect(await wait(host.call('get', 'k'))).toMatchObject({ result: { value: 'new' } })
})

it('refuses a call at once if the outage has outlasted its timeout, and lets a patient call wait', async () => {
  const { time, home, wait, start } = scenario()
  const host = await start('a')
  await wait(host.call('add', 'k'))
  home.cutOff('a')
  await time.pass(15_000)
  const patient = host.callWithin(60_000, 'add', 'k')
  expect(await host.callWithin(5_000, 'add', 'k')).toEqual({
    error: { code: 'unavailable', outcome: 'refused' },
  })
  expect(host.replicator.status().pauses).toMatchObject([{ reason: 'unreachable' }])
  await time.pass(20_000)
  home.reconnect('a')
  expect(await wait(patient)).toEqual({ result: 2 })
  expect(await wait(host.callWithin(500, 'add', 'k'))).toEqual({ result: 3 })
  expect(host.logs.join()).toContain('reconnected after')
})

it('reports a TypeError without a retry, unless it wraps a network failure', async () => {
  const { wait, start } = scenario()
  const host = await start('a')
  const get = vi.spyOn(host.home, 'get').mockRejectedValueOnce(new TypeError('x is not a function'))
  expect(await wait(host.call('get', 'k'))).toMatchObject({ error: { code: 'node-failed' } })
  expect(host.logs.join()).toContain('x is not a function')
  get.mockRejectedValueOnce(new TypeError('fetch failed', { cause: new Error('no connection') }))
  expect(await wait(host.call('get', 'k'))).toHaveProperty('result')
})
