// Tests what an application sees while its host catches up with the home, and when it closes.

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test, vi } from 'vitest'
import { expressRateLimitStore } from '../../../dist/adapters/rate-limit.js'
import { sessionStore } from '../../../dist/adapters/session.js'
import type { Cluster, Home } from '../../../dist/index.js'
import { metricsOf } from '../../../dist/monitor/monitor.js'
import { errorOf, expectRefused } from '../helpers.js'
import { directory, openHost, settingsOf, startHome } from './hosts.js'

const replicated = { home: 'all', conflicts: 'last-write-wins' } as const
const small = { nodes: 1, threads: 0, partitions: 4, timeout: 60_000 } as const
const patiently = { timeout: 30_000 }

/** Makes the watches of a connection stop after an entry, until the returned function is called. */
function stallEntries(home: Home): () => void {
  let resume = () => {}
  const resumed = new Promise<void>((resolve) => {
    resume = resolve
  })
  const watch = home.watch.bind(home)
  home.watch = (after, tell, interrupted) =>
    watch(
      after,
      (news) => Promise.all([tell(news), news.type === 'entry' && resumed]).then(() => {}),
      interrupted,
    )
  return resume
}

test('a new host defers the calls to replicated buckets until it has caught up', async () => {
  const home = startHome()
  const there = (await openHost(home, 'old', small)).bucket<string[]>('carts', replicated)
  await there.put('first', [], { home: true })
  await there.put('ann', ['tea'], { home: true })
  const settings = settingsOf(home, 'new')
  const resume = stallEntries(settings.home)
  const cluster = await openHost(home, 'new', { ...small, home: settings })
  const carts = cluster.bucket<string[]>('carts', replicated)
  const updated = carts.update('ann', (items = []) => [...items, 'jam'], { home: true })
  await cluster.bucket('local').put('k', 1)
  await expect.poll(() => cluster.status().home?.pendingEntries, patiently).toBeGreaterThan(0)
  const brief = { timeout: 30 }
  const calls: (() => Promise<unknown>)[] = [
    () => cluster.ready(brief),
    () => carts.get('first', brief),
    () => carts.getMany(['first', 'bob'], brief),
    () => carts.put('ann', [], brief),
    () => carts.put('bob', [], { ...brief, condition: 'absent' }),
    () => carts.update('bob', () => [], brief),
    () => carts.delete('first', brief),
    () => carts.count(brief),
    () => carts.scan(brief),
    () => carts.clear(brief),
  ]
  for (const call of calls) {
    const message = expect.stringMatching(/\d+ entries remain|unreachable/)
    expect(await errorOf(call), String(call)).toMatchObject({
      code: 'home-not-ready',
      outcome: 'refused',
      message,
    })
  }
  await expectRefused(() => carts.put('bob', [], { signal: AbortSignal.timeout(10) }), 'aborted')
  await expectRefused(() => cluster.ready({ timeout: -1 }), 'option-invalid')
  expect(carts.getSync('first')).toBeUndefined()
  expect(metricsOf(cluster)).toMatch(/^ringspun_home_ready 0$/m)
  resume()
  await Promise.all([cluster.ready(), updated])
  expect(metricsOf(cluster)).toMatch(/^ringspun_home_ready 1$/m)
  expect((await there.get('ann', { home: true })).value).toEqual(['tea', 'jam'])
  expect(await carts.count()).toBe(2)
})

test('the keys of a bucket that is given a home are owed at once, and close uploads them', async () => {
  const home = startHome()
  const cluster = await openHost(home, 'a', {
    ...small,
    home: { ...settingsOf(home, 'a'), closeTimeoutMs: 60_000 },
  })
  await cluster.bucket('late').putMany(Array.from({ length: 100 }, (_, at) => [`k${at}`, at] as const))
  await expect.poll(() => cluster.status().home?.owedKeys, patiently).toBe(0)
  cluster.bucket('late', { home: 'all' })
  expect(cluster.status().home).toMatchObject({ owedKeys: 1, ready: false })
  await cluster.close()
  expect([home.stored.entries.length, cluster.status().home?.owedKeys]).toEqual([100, 0])
})

test('close reports the keys that remain, and the next run uploads them without changing a JSON file', async () => {
  const [home, dir, log] = [startHome(), directory(), vi.fn()]
  const open = (closeTimeoutMs: number) =>
    openHost(home, 'a', { ...small, dir, log, home: { home: home.connect('a'), closeTimeoutMs } })
  const first = await open(200)
  const carts = first.bucket('carts', replicated)
  await carts.put('ann', 1, { home: true })
  await expect.poll(() => first.status().home?.owedKeys, patiently).toBe(0)
  home.cutOff('a')
  await Promise.all([
    carts.put('bob', 1),
    carts.put('eve', 1),
    first.close(),
    expectRefused(() => carts.put('late', 1), 'closed'),
  ])
  expect(first.status().home?.owedKeys).toBe(2)
  expect(log).toHaveBeenCalledWith('warn', expect.stringContaining('2 or more keys were not uploaded'))
  const watched = () =>
    readdirSync(dir).flatMap((file) =>
      file.endsWith('.json') ? [file, statSync(join(dir, file)).mtimeMs] : [],
    )
  const before = watched()
  home.reconnect('a')
  await (await open(60_000)).close()
  expect([home.stored.entries.length, watched()]).toEqual([3, before])
})

test("an existing directory stops waiting for a hung home before the cluster's timeout", async () => {
  const [home, dir] = [startHome(), directory()]
  const first = await openHost(home, 'a', { ...small, dir })
  await first.bucket('carts', replicated).put('ann', 1, { home: true })
  await first.close()
  const settings = { ...settingsOf(home, 'a'), closeTimeoutMs: 0 }
  const watch = settings.home.watch.bind(settings.home)
  settings.home.watch = (after) => watch(after, () => {})
  const cluster = await openHost(home, 'a', { ...small, dir, timeout: 2_800, home: settings })
  expect(cluster.status().home?.ready).toBe(false)
  expect((await cluster.bucket('carts').get('ann')).value).toBe(1)
})

test('close does not claim that keys remain while it is only searching for them', async () => {
  const [home, log] = [startHome(), vi.fn()]
  const settings = { ...settingsOf(home, 'a'), closeTimeoutMs: 0 }
  const cluster = await openHost(home, 'a', { ...small, log, home: settings })
  await cluster.setBucket('late', { ttl: 60_000 })
  home.cutOff('a')
  cluster.bucket('late', { home: 'all' })
  await cluster.close()
  expect(cluster.status().home?.owedKeys).toBe(1)
  expect(log).toHaveBeenCalledWith('warn', expect.stringMatching(/the search for keys .* did not finish/))
})

test('an entry from another host does not override a queued setBucket that keeps the bucket local', async () => {
  const home = startHome()
  await (await openHost(home, 'a', small)).bucket('notes', replicated).put('k', 1, { home: true })
  const settings = settingsOf(home, 'b')
  const watch = settings.home.watch.bind(settings.home)
  settings.home.watch = (after, tell) =>
    watch(after, async (news) => {
      if (news.type === 'entry') void (await opening).setBucket('notes', { home: 'none', ttl: 60_000 })
      return tell(news)
    })
  const opening: Promise<Cluster> = openHost(home, 'b', { ...small, home: settings })
  await (await opening).ready()
  const notes = (await opening).bucket('notes')
  expect([notes.properties.home, await notes.has('k')]).toEqual([undefined, false])
})

test('long machine names that differ only at the end are different hosts', async () => {
  const home = startHome()
  const names = new Set<string>()
  const watch = await home
    .connect('observer')
    .watch(0, (news) => void (news.type === 'beat' && names.add(news.host)))
  for (const end of ['.1', '_1'])
    await (await openHost(home, `checkout-service-api-7d9f8b6c54.internal${end}`, small)).ready()
  await expect.poll(() => [...names].filter((name) => /^[\w-]{32}$/.test(name)), patiently).toHaveLength(2)
  watch.close()
})

test('a request on another host does not undo a logout, even while that host is cut off', async () => {
  const home = startHome()
  const storeOf = async (host: string) => {
    const settings = settingsOf(home, host)
    const cluster = await openHost(home, host, { ...small, home: settings })
    await cluster.ready()
    const store = sessionStore(cluster.bucket('sessions', replicated))
    const call = (method: 'get' | 'set' | 'touch' | 'destroy', ...args: unknown[]) =>
      promisify(store[method] as (...all: unknown[]) => void)(...(args as []))
    return { cluster, call, gets: vi.spyOn(settings.home, 'get') }
  }
  const [a, b] = [await storeOf('a'), await storeOf('b')]
  const session = { user: 'ann', cookie: {} }
  for (const id of ['online', 'offline']) {
    await a.call('set', id, session)
    await expect.poll(() => b.call('get', id), patiently).toEqual(session)
  }
  await a.call('destroy', 'online')
  await b.call('touch', 'online', session)
  b.gets.mockClear().mockReturnValue(new Promise(() => {}))
  home.cutOff('b')
  await a.call('destroy', 'offline')
  for (let requests = 0; requests < 20; requests++) {
    expect(await b.call('get', 'offline')).toEqual(session)
    await b.call('touch', 'offline', session)
  }
  expect(b.gets.mock.calls.length).toBeLessThan(10)
  b.gets.mockRestore()
  home.reconnect('b')
  for (const { cluster } of [b, a])
    await expect.poll(() => cluster.bucket('sessions').count(), patiently).toBe(0)
})

test('close lets earlier session calls finish in call order, and refuses later ones', async () => {
  const [home, dir] = [startHome(), directory()]
  const cluster = await openHost(home, 'a', { ...small, dir })
  const store = sessionStore(cluster.bucket('sessions', replicated))
  const call = (method: 'get' | 'set' | 'touch' | 'destroy', ...args: unknown[]) =>
    promisify(store[method] as (...all: unknown[]) => void)(...(args as []))
  const sessionAt = (path: string) => ({ cookie: { path } })
  for (const id of ['ann', 'bob']) await call('set', id, sessionAt('/first'))
  await Promise.all([
    call('get', 'ann'),
    call('touch', 'ann', sessionAt('/touched')),
    call('destroy', 'ann'),
    call('touch', 'bob', sessionAt('/touched')),
    call('destroy', 'bob'),
    call('set', 'bob', sessionAt('/last')),
    cluster.close(),
    expectRefused(() => call('destroy', 'bob'), 'closed'),
  ])
  const sessions = (await openHost(home, 'a', { ...small, dir })).bucket('sessions')
  const stored = (await sessions.getMany(['ann', 'bob'])).map(({ value }) => value)
  expect(stored).toEqual([undefined, JSON.stringify(sessionAt('/last'))])
})

test('a get through the home succeeds if the home responds during close', async () => {
  const cluster = await openHost(startHome(), 'a', small)
  const carts = cluster.bucket('carts', replicated)
  await carts.put('ann', 1, { home: true })
  const read = carts.get('ann', { home: true })
  // The update keeps the close from ending before the response.
  await Promise.all([carts.update('bob', async () => (await read).value), cluster.close()])
  expect((await read).value).toBe(1)
})

test('a rate limiter refuses an ordinary replicated bucket when it is created', async () => {
  const limits = (await openHost(startHome(), 'a', small)).bucket('limits', replicated)
  await expectRefused(() => expressRateLimitStore(limits), 'option-invalid')
})

test('a cluster with a home can be backed up', async () => {
  const cluster = await openHost(startHome(), 'a', small)
  await cluster.bucket('carts', replicated).put('ann', 1)
  const file = join(directory(), 'backup')
  await cluster.admin.backup(file)
  expect(statSync(file).size).toBeGreaterThan(0)
})

test('a backup on a new host waits for the buckets that it has not downloaded yet', async () => {
  const home = startHome()
  const old = await openHost(home, 'old', small)
  for (const name of ['first', 'second', 'third'])
    await old.bucket(name, replicated).put('k', 1, { home: true })
  const settings = settingsOf(home, 'new')
  const resume = stallEntries(settings.home)
  const cluster = await openHost(home, 'new', { ...small, home: settings })
  const backup = cluster.admin.backup(join(directory(), 'backup'))
  await Promise.race([backup, new Promise((resolve) => setTimeout(resolve, 3_000))])
  resume()
  expect(await backup).toMatchObject({ keys: 3 })
})
