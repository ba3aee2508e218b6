// Exact buckets and locks on several hosts, with an in-memory home whose faults and clock the tests control.

import { once } from 'node:events'
import { expect, it, onTestFinished, vi } from 'vitest'
import { noHomeFaults, SimulatedHome } from '../../../build/simulation/home/simulated-home.js'
import { seededRandom } from '../../../dist/base/random.js'
import { Cluster, type Home } from '../../../dist/index.js'
import { metricsOf } from '../../../dist/monitor/monitor.js'
import { homeKeyOf } from '../../../dist/replication/entry.js'
import { directory, startHome } from './hosts.js'

const exact = { exact: true, home: 'all' } as const
const ordinary = { conflicts: 'last-write-wins', home: 'all' } as const
const patience = { timeout: 60_000, interval: 20 }
const briefly = { timeout: 300 }
const increment = (count = 0) => count + 1

async function open(home: SimulatedHome, host: string, dir = directory()) {
  const link: Home = home.connect(host)
  const logs: string[] = []
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    ...{ dir, nodes: 1, threads: 0, partitions: 4, timeout: 60_000 },
    home: { host, home: link, closeTimeoutMs: 100 },
    log: (_level, text) => void logs.push(text),
  })
  onTestFinished(() => cluster.close())
  return { cluster, link, logs, dir, stock: () => cluster.bucket<number>('stock', exact) }
}

async function pair(home = startHome()) {
  return { home, a: await open(home, 'a'), b: await open(home, 'b') }
}

/** A home whose clock can be moved ahead, to end the pauses that are measured on it. */
function homeWithClock() {
  const time = { aheadMs: 0 }
  const clock = { ...startHome().clock, wall: () => Date.now() + time.aheadMs }
  return { time, home: new SimulatedHome({ clock, random: seededRandom(1) }) }
}

function refusal(code: string, text: string) {
  return { code, outcome: 'refused', message: expect.stringContaining(text) }
}

function untilRefused(call: () => Promise<unknown>, text: string, code = 'unavailable') {
  return vi.waitFor(() => expect(call()).rejects.toMatchObject(refusal(code, text)), patience)
}

it('decides conditions, contexts, expiry and counters across hosts', async () => {
  const { a, b } = await pair()
  const [one, other] = [a.stock(), b.stock()]
  const claims = await Promise.allSettled(
    [one, other].map((each, at) => each.put('k', at, { condition: 'absent' })),
  )
  expect(claims.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
  const unchanged = { condition: 'unchanged', context: (await one.get('k')).context } as const
  await other.put('k', 5, unchanged)
  await expect(one.delete('k', unchanged)).rejects.toMatchObject({ code: 'condition-failed' })
  expect(await one.counter('k').add(2, { id: 'once' })).toBe(7)
  expect(await other.counter('k').add(2, { id: 'once' })).toBe(7)
  await expect(other.counter('k').add(-8, { min: 0 })).rejects.toMatchObject({ code: 'condition-failed' })
  const expiresAt = Date.now() + 600_000
  await one.expire('k', expiresAt)
  await other.put('k', 8, { keepExpiry: true, home: true })
  expect(await one.get('k', { home: true })).toMatchObject({ value: 8, expiresAt })
  expect((await one.get('k', { explain: true })).value).toBe(8)
  await one.expire('k', Date.now() - 1)
  expect((await other.put('k', 9, { condition: 'absent' })).existed).toBe(false)
  expect(await other.count()).toBe(1)
  expect(await other.clear()).toBe(1)
  expect((await one.get('k')).value).toBeUndefined()
  expect([...a.logs, ...b.logs].filter((line) => line.startsWith('home'))).toEqual([])
})

it('shows acknowledged writes to every kind of read while the watch delivers nothing', async () => {
  const { home, a, b } = await pair()
  const reads = [
    async () => (await b.stock().get('k')).value,
    async () => (await b.stock().getMany(['k', 'missing']))[0]?.value,
    async () => (b.stock().getSync('k') ?? (await b.stock().get('k'))).value,
    () => b.stock().counter('k').get(),
    async () => (await b.stock().update('k', () => undefined)).value,
    async () => (await b.stock().update('k', (value) => value, { tries: 1 })).value,
  ]
  for (const [value, read] of reads.entries()) {
    await a.stock().put('k', -1)
    await b.stock().get('k')
    home.silence(3_000, true)
    await a.stock().put('k', value)
    expect(await read()).toBe(value)
    home.heal()
  }
})

it('applies each increment once if responses are lost, stored puts are refused and gets are stale', async () => {
  const { home, a, b } = await pair()
  const random = seededRandom(7)
  for (const { link } of [a, b]) {
    const put = link.put.bind(link)
    link.put = async (...given) => {
      if (random() < 0.1) throw new Error('the request was lost')
      const response = await put(...given)
      if (random() < 0.2) throw new Error('the response was lost')
      return random() < 0.2 ? 'changed' : response
    }
  }
  home.faults = { ...noHomeFaults, late: 0.3 }
  const caller = async ({ stock }: typeof a) => {
    for (let round = 0; round < 20; round++) {
      const [sum] = await Promise.all([stock().counter('added').add(1), stock().update('updated', increment)])
      expect(await (stock === a.stock ? b : a).stock().counter('added').get()).toBeGreaterThanOrEqual(sum)
    }
  }
  await Promise.all([a, a, b, b].map(caller))
  expect((await a.stock().getMany(['added', 'updated'])).map(({ value }) => value)).toEqual([80, 80])
})

it('gives a distant host its turn on a key and a lock that another host uses without a pause', async () => {
  const { a, b } = await pair()
  const put = b.link.put.bind(b.link)
  b.link.put = (...given) => new Promise((resolve) => setTimeout(() => resolve(put(...given)), 30))
  const calls = [
    ({ stock }: typeof a) => stock().counter('added').add(1),
    ({ stock }: typeof a) => stock().update('updated', increment),
    ({ cluster }: typeof a) => cluster.lock('job', ({ token }) => token, { home: 'all' }),
  ]
  for (const call of calls) {
    let isDone = false
    let overtaken = 0
    await Promise.all([call(a), call(b)])
    const busy = async () => {
      for (; !isDone; overtaken++) await call(a)
    }
    const running = busy()
    for (let round = 0; round < 3; round++) await call(b)
    isDone = true
    await running
    expect(overtaken).toBeLessThan(600)
  }
})

it('reports a sent write as indeterminate while the home is down, and refuses the later ones', async () => {
  const a = await open(startHome(), 'a')
  await a.stock().put('k', 1)
  const put = vi.spyOn(a.link, 'put').mockImplementation(() => {
    vi.spyOn(a.link, 'beat').mockRejectedValue(new Error('no connection'))
    return Promise.reject(new Error('no connection'))
  })
  await expect(a.stock().put('k', 2, { timeout: 1_500 })).rejects.toMatchObject({ outcome: 'indeterminate' })
  await untilRefused(() => a.stock().put('k', 3, briefly), 'home')
  await untilRefused(() => a.stock().get('k', briefly), 'home')
  expect(put).toHaveBeenCalledTimes(1)
  vi.restoreAllMocks()
  expect((await a.stock().get('k')).value).toBe(1)
})

it('waits after a loss for the host that has the last write, even across a restart and on a new host', async () => {
  const { time, home } = homeWithClock()
  const { a, b } = await pair(home)
  await b.stock().put('k', 1)
  await a.stock().get('k')
  home.cutOff('a')
  await b.stock().put('k', 2)
  home.cutOff('b')
  home.rollBack(0, 0)
  home.reconnect('a')
  await untilRefused(() => a.stock().get('k', briefly), 'lost entries')
  await a.cluster.close()
  time.aheadMs += 6_000
  const [restarted, added] = [await open(home, 'a', a.dir), await open(home, 'c')]
  for (const { cluster, stock } of [restarted, added]) {
    await untilRefused(() => stock().put('k', 0, briefly), 'lost entries', 'home-not-ready')
    expect(cluster.status().home?.ready).toBe(false)
    expect(metricsOf(cluster)).toMatch(/^ringspun_home_paused\{reason="lost-entries".* 1$/m)
  }
  home.reconnect('b')
  expect(await added.stock().counter('k').add(1)).toBe(3)
})

it('grants no lock after a loss until lost leases have ended, and then stops waiting for a silent host', async () => {
  const { time, home } = homeWithClock()
  const { a, b } = await pair(home)
  const lock = ({ cluster }: typeof a) => cluster.lock('job', ({ token }) => token, { home: 'all' })
  await b.stock().put('k', 1)
  const first = await lock(a)
  home.cutOff('b')
  home.rollBack(0, 0)
  const claim = () => a.cluster.bucket('ringspun.home-locks').put('other', 'claim', briefly)
  await untilRefused(claim, 'lost entries')
  time.aheadMs = 31_000
  expect((await a.stock().get('k')).value).toBe(1)
  expect(a.logs.join()).toContain('without the copies of b')
  await untilRefused(claim, 'the clock of this host differs')
  time.aheadMs = 0
  expect(await lock(a)).toBeGreaterThan(first)
  // A host that returns reports the loss again. Other keys resume before locks do.
  home.reconnect('b')
  await untilRefused(() => a.stock().get('k', briefly), 'host b')
  await vi.waitFor(() => expect(b.logs.join()).toContain('lost entries'), patience)
  time.aheadMs = 6_000
  await untilRefused(claim, 'earlier leases')
})

it("grants a higher token after the lock's entry was purged, on a host that has never seen the lock", async () => {
  const home = startHome()
  const a = await open(home, 'a')
  const lock = ({ cluster }: typeof a) => cluster.lock('job', ({ token }) => token, { home: 'all' })
  await lock(a)
  const put = vi.spyOn(a.link, 'put')
  const first = await lock(a)
  const [name] = put.mock.lastCall as Parameters<Home['put']>
  // The purger makes the same call, but only after the next checkpoint.
  await a.link.forget(name, (await a.link.get(name))?.revision ?? 0)
  expect(await a.link.get(name)).toBeUndefined()
  const second = await lock(await open(home, 'b'))
  expect(second).toBeGreaterThan(first)
  expect(await lock(a)).toBeGreaterThan(second)
})

it('finishes the calls in flight and releases its lock when a host closes', async () => {
  const { a, b } = await pair()
  const options = { home: 'all', ttl: 600_000, timeout: 60_000 } as const
  const work = vi.fn(({ signal }: { signal: AbortSignal }) => once(signal, 'abort'))
  const held = a.cluster.lock('job', work, options).catch((error: unknown) => error)
  await vi.waitFor(() => expect(work).toHaveBeenCalled(), patience)
  const added = Array.from({ length: 20 }, () => a.stock().counter('added').add(1))
  await Promise.all([...added, a.stock().put('k', 1), a.stock().get('other'), a.cluster.close()])
  expect(await held).toMatchObject({ code: 'lock-lost' })
  expect((await b.stock().getMany(['added', 'k'])).map(({ value }) => value)).toEqual([20, 1])
  expect(await b.cluster.lock('job', () => 'free', options)).toBe('free')
})

it('uploads the existing data of a bucket before another host may use it, even across a restart', async () => {
  const { home, a, b } = await pair()
  const local = a.cluster.bucket<number>('stock', { exact: true })
  await local.putMany(Array.from({ length: 300 }, (_, at) => [`k${at}`, at] as const))
  await local.counter('visits').add(41)
  await local.map('sizes').put({ small: 1 })
  await a.cluster.update(
    [
      [local, 'k1'],
      [local, 'k2'],
    ],
    () => [10, 20],
  )
  await b.cluster.ready()
  a.link.put = () => Promise.reject(new Error('no connection'))
  await a.cluster.setBucket('stock', { home: 'all' })
  await untilRefused(() => b.stock().get('visits', briefly), 'host a has not finished uploading')
  await a.cluster.close()
  const added = b.stock().counter('visits').add(1)
  await open(home, 'a', a.dir)
  expect(await added).toBe(42)
  expect((await b.stock().get('k2')).value).toBe(20)
  expect(await b.stock().map('sizes').all()).toEqual({ small: 1 })
  await expect.poll(() => b.stock().count(), patience).toBe(302)
})

it.each([
  ['exact', exact, ordinary],
  ['ordinary', ordinary, exact],
])(
  'keeps a bucket %s, and fails a host that disagrees, even after its restart',
  async (_kind, first, second) => {
    const home = startHome()
    const a = await open(home, 'a')
    await a.cluster.bucket('stock', first).put('k', 1, { home: true })
    const dir = directory()
    const mismatch = refusal('option-invalid', 'bucket stock is exact')
    for (let run = 0; run < 2; run++) {
      const { cluster } = await open(home, 'b', dir)
      const stock = cluster.bucket('stock', second)
      for (const call of [
        () => stock.put('k', 2),
        () => stock.get('k'),
        () => stock.count(),
        () => cluster.ready(),
      ])
        await expect(call()).rejects.toMatchObject(mismatch)
      await cluster.bucket('carts', ordinary).put('k', 3, { home: true })
      expect(cluster.status().home).toMatchObject({
        ready: false,
        pauses: [{ reason: 'bucket-mismatch', bucket: 'stock' }],
      })
      await cluster.setBucket('stock', { home: run === 0 ? 'all' : 'none' })
      expect(cluster.status().home?.ready).toBe(run === 1)
      await cluster.close()
    }
    expect(a.cluster.status().home).toMatchObject({ ready: true, pauses: [] })
    const { cluster } = await open(home, 'c')
    await cluster.ready()
    expect(cluster.bucket('stock').properties).toMatchObject(first)
    expect((await cluster.bucket('stock', { ...first, durability: 'os' }).get('k')).value).toBe(1)
    expect((await cluster.bucket('carts').get('k')).value).toBe(3)
  },
)

it('keeps a bucket ordinary after all its entries have been purged', async () => {
  const home = startHome()
  const a = await open(home, 'a')
  await a.cluster.bucket('stock', ordinary).put('k', 1, { home: true })
  const { mock } = vi.spyOn(a.link, 'beat')
  const isAnnounced = () =>
    mock.calls.some(([text], at) => text.includes('stock') && mock.settledResults[at]?.value > 0)
  await vi.waitUntil(isAnnounced, patience)
  await a.link.forget(homeKeyOf('stock\0k'), Number.MAX_SAFE_INTEGER)
  expect(home.stored.entries).toEqual([])
  const b = await open(home, 'b')
  b.cluster.bucket('stock', exact)
  await expect(b.cluster.ready()).rejects.toMatchObject(refusal('option-invalid', 'bucket stock is exact'))
  const c = await open(home, 'c')
  await c.cluster.bucket('stock', ordinary).put('k', 2, { home: true })
  expect(c.cluster.status().home).toMatchObject({ ready: true, pauses: [] })
})

it("keeps the home's counter when a host returns with a later write of its own, even across a restart", async () => {
  const { home, a, b } = await pair()
  await b.stock().counter('visits').add(5)
  await b.cluster.setBucket('stock', { home: 'none' })
  await a.stock().counter('visits').add(100)
  await b.cluster.bucket('stock').counter('visits').add(1)
  home.cutOff('b')
  await b.cluster.setBucket('stock', { home: 'all' })
  await b.cluster.close()
  home.reconnect('b')
  const { cluster, stock } = await open(home, 'b', b.dir)
  await expect.poll(() => cluster.status().home?.owedKeys, patience).toBe(0)
  expect([await a.stock().counter('visits').add(1), await stock().counter('visits').add(1)]).toEqual([
    106, 107,
  ])
})

it('refuses the calls that cannot work across hosts, and a home without atomic puts', async () => {
  const { cluster, link, stock } = await open(startHome(), 'a')
  const carts = cluster.bucket('carts', { home: 'all' })
  await expect(cluster.update([[stock(), 'k']], () => [1])).rejects.toMatchObject(
    refusal('option-invalid', 'bucket.update'),
  )
  await expect(stock().map('k').put({ a: 1 })).rejects.toMatchObject(
    refusal('option-invalid', 'maps or sets'),
  )
  await expect(cluster.admin.makeExact('carts')).rejects.toMatchObject(
    refusal('option-invalid', 'new bucket'),
  )
  expect(() => cluster.bucket('ringspun.locks', exact)).toThrow('cluster.lock')
  await expect(cluster.lock('job', () => 1, { home: true as never })).rejects.toMatchObject({
    code: 'option-invalid',
  })
  Object.assign(link, { checkAtomicPuts: undefined })
  await expect(stock().put('k', 1)).rejects.toMatchObject(refusal('home-invalid', 'checkAtomicPuts'))
  await expect(cluster.lock('job', () => 1, { home: 'all' })).rejects.toMatchObject({ code: 'home-invalid' })
  expect((await carts.put('k', 1, { home: true })).existed).toBe(false)
})

/** Makes a host defer requests, as it does after a handover, until one of them has timed out. */
function catchUpSlowly(cluster: Cluster): Promise<void> {
  const { home, requests } = cluster.core.current
  const serves = vi.spyOn(home, 'serves').mockReturnValue(false)
  const sendRaw = requests.sendRaw.bind(requests)
  return new Promise((resolve) => {
    vi.spyOn(requests, 'sendRaw').mockImplementation((...given) =>
      sendRaw(...given).catch((error) => {
        if (error.code === 'home-not-ready') resolve(serves.mockRestore())
        throw error
      }),
    )
  })
}

it('renews and releases a lock after an attempt has timed out during a catch-up', async () => {
  const { a, b } = await pair()
  const options = { home: 'all', ttl: 600_000 } as const
  const renewing = async ({ signal }: { signal: AbortSignal }) => {
    await catchUpSlowly(a.cluster)
    await a.stock().get('k')
    return signal.aborted
  }
  const releasing = async () => {
    await b.cluster.lock('released', () => void catchUpSlowly(b.cluster), options)
    return a.cluster.lock('released', () => 'free', options)
  }
  const results = await Promise.allSettled([a.cluster.lock('renewed', renewing, options), releasing()])
  expect(results).toMatchObject([{ value: false }, { value: 'free' }])
})
