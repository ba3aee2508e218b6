// Tests `Cluster.open({ shared: true })`, with which several processes use one cluster whose nodes run in a
// holder process.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, chownSync, mkdirSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { basename, dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, type ClusterStatus } from '../../dist/index.js'
import { openCluster, quick, refusalOf, temporary, until } from '../runtime/threads/cluster-helpers.js'
import { replaceFile } from '../storage/replace-file.js'
import { buildWithoutAntiEntropy } from '../support/without-anti-entropy.mjs'
import { holderOf, isRunning, killHolder, Member, openMembers, options, sharedDirectory } from './members.js'

type Two = [Member, Member]

test('processes that open a directory concurrently share one holder, which exits after the last of them closes', async () => {
  const dist = await buildWithoutAntiEntropy(temporary())
  const { dir, members } = await openMembers(4, {}, `${dist}/ringspun.js`)
  const [one, two, three] = members as [Member, Member, Member]
  const pid = holderOf(dir)
  expect(isRunning(pid)).toBe(true)
  expect(members.map(({ child }) => child.pid)).not.toContain(pid)
  expect(await one.do('put', { key: 'k', value: 'one', options: { w: 3 } })).toBe(3)
  expect(await two.do('get', { key: 'k' })).toEqual(['one'])
  await two.do('get', { key: 'k', options: { r: 3 } })
  expect(await two.do('getFromMemory', { key: 'k' })).toEqual(['one'])
  await three.do('put', { key: 'k', value: 'three', options: { w: 3 } })
  expect(await two.do('getFromMemory', { key: 'k' })).toEqual(['three'])
  await Promise.all(
    [1, 2, 3].map((i) => members[i]?.do('put', { name: 'others', key: `key ${i}`, value: i })),
  )
  await expect.poll(() => one.do('verify')).toBe(true)
  expect(await one.do('keys', { name: 'others' })).toEqual(['key 1', 'key 2', 'key 3'])
  expect(await two.do('clear', { name: 'others' })).toBe(3)
  expect(await one.do('count', { name: 'others' })).toBe(0)
  expect(await one.say('aborted')).toMatchObject({ code: 'aborted' })
  await expect.poll(() => one.do('verify')).toBe(true)
  expect(await one.do('status')).toMatchObject({ nodes: Array(3).fill({ compared: 0 }) })
  const states = async () => ((await one.do('status')) as ClusterStatus).nodes.map(({ state }) => state)
  await expect.poll(states).toEqual(['up', 'up', 'up'])
  await Promise.all(members.map((member) => member.do('close')))
  await until('the holder has ended', () => !isRunning(pid))
  // The holder shut down gracefully and released the directory.
  const cluster = await Cluster.open({ ...quick, dir })
  expect((await cluster.bucket('default').get('k')).value).toBe('three')
  await cluster.close()
})

test('only one loader runs for a key, however many processes request it', async () => {
  const { members } = await openMembers(3)
  const seen = (await Promise.all(members.map((each) => each.do('load', { key: 'k', calls: 5 })))) as {
    readonly loads: number
    readonly values: readonly string[]
  }[]
  expect(seen.reduce((sum, { loads }) => sum + loads, 0)).toBe(1)
  expect(new Set(seen.flatMap(({ values }) => values)).size).toBe(1)
})

test('bucket properties that one process sets apply in all processes', async () => {
  const { members } = await openMembers(2)
  const [one, two] = members as Two
  await one.do('setBucket', { name: 'carts', properties: { r: 1 } })
  const properties = () => two.do('properties', { name: 'carts' })
  await expect.poll(properties).toMatchObject({ r: 1 })
  expect(await two.say('setBucket', { name: 'carts', properties: { n: 9 } })).toMatchObject({
    code: 'quorum-invalid',
  })
  // Even if the process closes the cluster immediately, the properties are stored first.
  const [set] = await Promise.all([
    one.say('setBucket', { name: 'carts', properties: { r: 3 } }),
    one.do('detach'),
  ])
  expect(set.code).toBeUndefined()
  await expect.poll(properties).toMatchObject({ r: 3 })
  expect(await one.say('setBucket', { name: 'carts', properties: { r: 2 } })).toMatchObject({
    code: 'closed',
  })
})

/**
 * Loads the key until it is cached, since a busy machine may load a value without storing it. Returns the
 * total number of loads.
 */
async function loadAndKeep(member: Member, key: string): Promise<number> {
  for (let last = 0, end = performance.now() + 30_000; performance.now() < end;) {
    const { loads } = (await member.do('load', { key, calls: 1 })) as { loads: number }
    if (loads === last) return loads
    last = loads
  }
  throw new Error(`the key ${key} was never cached`)
}

test('when the holder is killed, another one starts and requests continue', async () => {
  const { dir, members } = await openMembers(2)
  const [one, two] = members as Two
  await one.do('put', { key: 'k', value: 'before', options: { dw: 2 } })
  await loadAndKeep(two, 'void')
  await two.do('invalidate', { tag: 'void' })
  const loads = await loadAndKeep(two, 'k')
  await two.do('watch', { name: 'default' })
  await one.do('setBucket', { name: 'volatile', properties: { durability: 'memory' } })
  await one.do('put', { name: 'volatile', key: 'k', value: 'never on a disk' })
  expect(await two.do('add', { key: 'count' })).toBe(1)
  const first = await killHolder(dir)
  // These calls are made while there are no nodes, so they wait.
  const [put, got] = await Promise.all([
    one.say('putAgain', { key: 'k', value: 'after' }),
    two.say('get', { key: 'k', options: { timeout: 20_000 } }),
  ])
  expect([put.code, got.code]).toEqual([undefined, undefined])
  expect(await two.do('get', { key: 'k' })).toEqual(['after'])
  expect(await one.do('get', { name: 'volatile', key: 'k' })).toEqual(['never on a disk'])
  expect(await two.do('add', { key: 'count' })).toBe(2)
  const eventsAfterPut = async () => {
    await one.do('putAgain', { key: 'count 2', value: 1 })
    return JSON.stringify(await two.do('events'))
  }
  // The watch continues on the new nodes, and reports that it missed events.
  await expect.poll(eventsAfterPut).toMatch(/missed.*missed.*"count( 2)?"/)
  const second = holderOf(dir)
  expect(second).not.toBe(first)
  // A graceful shutdown fails no request, although requests are constantly in flight.
  const writing = one.do('write', { name: 'more', count: 200, options: { timeout: 60_000 } })
  await killHolder(dir, 'SIGINT')
  expect((await writing).failures).toEqual({})
  expect(await two.do('count', { name: 'more' })).toBe(200)
  // Caches stay warm, and invalidations stay in effect.
  expect(await two.do('load', { key: 'k', calls: 1 })).toMatchObject({ loads })
  expect(await two.do('load', { key: 'void', calls: 1 })).toMatchObject({ loads: loads + 1 })
  expect(holderOf(dir)).not.toBe(second)
})

test('a load that outlives the holder does not replace a value that was set in the meantime', async () => {
  const { dir, members } = await openMembers(2)
  const [one, two] = members as Two
  await two.do('load', { key: 'other', calls: 1 })
  const isLoading = new Promise((resolve) => {
    one.onMessage = resolve
  })
  const loaded = one.do('load', { key: 'k', calls: 1, isHeld: true })
  await isLoading
  await killHolder(dir)
  await Promise.all(members.map((member, i) => member.do('putAgain', { key: `${i}`, value: i })))
  await two.do('set', { key: 'k', value: 'set' })
  await one.do('finishLoad')
  await loaded
  expect(await two.do('load', { key: 'k', calls: 1 })).toMatchObject({ values: ['set'] })
})

/** Retries, because the last threads of a killed process may hold the lock a little longer. */
async function openWhenFree(dir: string) {
  for (const end = performance.now() + 30_000; performance.now() < end;) {
    try {
      return await openCluster({ dir })
    } catch (error) {
      expect(error).toMatchObject({ code: 'data-dir-locked' })
    }
  }
  throw new Error('the directory stayed locked')
}

test('the memory of a dead holder is not used when another process has written to the directory since', async () => {
  const { dir, members } = await openMembers(1)
  const [one] = members as [Member]
  await one.do('put', { key: 'k', value: 'old', options: { w: 3, dw: 3 } })
  // While it is stopped, the process keeps the memory mapped and starts no holder.
  one.child.kill('SIGSTOP')
  await killHolder(dir)
  const cluster = await openWhenFree(dir)
  await cluster.bucket('default').put('k', 'new', { w: 3, dw: 3 })
  await cluster.close()
  one.child.kill('SIGCONT')
  await one.do('putAgain', { key: 'other', value: 1 })
  for (let i = 0; i < 20; i++) expect(await one.do('get', { key: 'k' })).toEqual(['new'])
  expect(['new', 'not in memory']).toContain(String(await one.do('getSync', { key: 'k' })))
})

test('a process that never yields to its event loop stops reading the memory of a dead holder', async () => {
  const { dir, members } = await openMembers(2)
  const [one, two] = members as Two
  await one.do('put', { key: 'k', value: 'old', options: { w: 3, dw: 3 } })
  await two.do('get', { key: 'k', options: { r: 3 } })
  const isSpinning = new Promise((resolve) => {
    two.onMessage = resolve
  })
  const spun = two.do('spin', { key: 'k', msMax: 20_000 })
  expect(await isSpinning).toEqual({ spinning: '["old"]' })
  await killHolder(dir)
  await one.do('putAgain', { key: 'k', value: 'new' })
  expect(await spun).toBe('memory does not answer')
  expect(await two.do('get', { key: 'k' })).toEqual(['new'])
})

test('options that differ from those of the running cluster are reported', async () => {
  const { dir, members } = await openMembers(1)
  const other = await Member.start()
  const open = (given: object) => other.say('open', { options: { dir, shared: true, ...given } })
  expect(await open({ nodes: 5 })).toMatchObject({ code: 'data-dir-layout' })
  expect(await open({ w: 9 })).toMatchObject({ code: 'quorum-invalid' })
  expect(await open({ shared: { linger: 1 } })).toMatchObject({ code: 'option-unknown' })
  expect(await open({ shared: 'yes' })).toMatchObject({ code: 'option-invalid' })
  expect(await open({ dir: undefined })).toMatchObject({ code: 'option-invalid' })
  expect(await open({ w: 3, memory: options.memory })).toEqual(
    expect.not.objectContaining({ code: expect.anything() }),
  )
  expect(await other.do('log')).toContainEqual(expect.stringMatching(/^warn .*w is 2, not 3$/))
  expect(String(await members[0]?.do('log'))).toContain('node 1 is up')
})

test('a relative directory is relative to the process that opens it', async () => {
  const dir = sharedDirectory()
  const member = await Member.start()
  const given = { ...options, dir: basename(dir), shared: { lingerMs: 0 } }
  await member.do('open', { from: dirname(dir), options: given })
  expect(isRunning(holderOf(dir))).toBe(true)
  await member.do('put', { key: 'k', value: 1 })
})

test('deleting the directory stops its holder, and its processes continue once it is recreated', async () => {
  const { dir, members } = await openMembers(1)
  const [one] = members as [Member]
  await one.do('put', { key: 'k', value: 'old' })
  const pid = holderOf(dir)
  // The holder may create a file while the directory is being deleted.
  rmSync(dir, { recursive: true, maxRetries: 20 })
  await until('the holder has ended', () => !isRunning(pid))
  expect(await one.say('putAgain', { key: 'k', value: 'lost' })).toMatchObject({
    code: 'storage-unavailable',
  })
  const { members: others } = await openMembers(1, { dir })
  await others[0]?.do('put', { key: 'k', value: 'new' })
  await expect
    .poll(async () => (await one.say('get', { key: 'k' })).result, { timeout: 30_000 })
    .toEqual(['new'])
})

test('a process receives the startup error of the holder that it spawned', async () => {
  const dir = sharedDirectory()
  const shared = { ...quick, dir, shared: true } as const
  await (await Cluster.open({ ...quick, dir })).close()
  replaceFile(join(dir, 'buckets.json'), '{')
  expect(await refusalOf(shared)).toMatchObject({ code: 'data-dir-invalid' })
  replaceFile(join(dir, 'buckets.json'), '{}')
  // The directory is held by a process that does not share it.
  const alone = await Cluster.open({ ...quick, dir })
  expect(await refusalOf(shared)).toMatchObject({ code: 'data-dir-locked' })
  await alone.close()
  const cluster = await Cluster.open(shared)
  await cluster.close()
})

test("a version mismatch with the holder reports the holder's version", async () => {
  const dir = temporary()
  await (await Cluster.open({ ...quick, dir })).close()
  const server = createServer((socket) => {
    socket.once('data', (line) => {
      expect(JSON.parse(String(line))).toMatchObject({ ringspun: expect.any(String), wants: 'attach' })
      socket.end(`{"ringspun":"99.0.0","format":99,"process":4711,"state":"refused","news":{"of":"later"}}\n`)
    })
  })
  onTestFinished(() => void server.close())
  mkdirSync(join(dir, 'processes'), { recursive: true, mode: 0o700 })
  await new Promise<void>((resolve) => server.listen(join(dir, 'processes', 'socket'), resolve))
  const error = await refusalOf({ ...quick, dir, shared: true } as never)
  expect(error).toMatchObject({ code: 'holder-version', details: { version: '99.0.0', holder: 4711 } })
  expect(error.message).toContain('ringspun 99.0.0')
})

test('a holder refuses another version while it is in use, and exits for it once idle', async () => {
  const { dir, members } = await openMembers(1, { shared: { lingerMs: 60_000 } })
  const greet = async () => {
    const socket = connect(join(dir, 'processes', 'socket'))
    socket.write('{"ringspun":"99.0.0","format":99,"process":4711,"wants":"attach"}\n')
    const [line] = await once(socket, 'data')
    return JSON.parse(String(line)) as { readonly state: string }
  }
  expect(await greet()).toMatchObject({ state: 'refused', ringspun: expect.any(String) })
  await members[0]?.do('close')
  const pid = holderOf(dir)
  let state = 'refused'
  const end = performance.now() + 30_000
  while (state === 'refused' && performance.now() < end) ({ state } = await greet())
  expect(state).toBe('closing')
  await until('the holder has ended', () => !isRunning(pid))
})

test.skipIf(process.getuid?.() !== 0)('only processes of the same user can share a directory', async () => {
  const { dir } = await openMembers(1)
  chmodSync(dir, 0o777)
  const stranger = await Member.start({ uid: 65_534 })
  const said = await stranger.say('open', { options: { dir, shared: true } })
  expect(said).toMatchObject({ code: 'data-dir-invalid', text: expect.stringContaining('belongs to user 0') })
})

test.skipIf(process.getuid?.() !== 0)('root can join the processes of another user', async () => {
  const dir = sharedDirectory()
  chownSync(dir, 65_534, 65_534)
  const given = { ...options, dir, shared: { lingerMs: 0 } }
  const [user, root] = await Promise.all([Member.start({ uid: 65_534 }), Member.start()])
  await user.do('open', { options: given })
  await root.do('open', { options: given })
  await root.do('put', { key: 'k', value: 'of root' })
  expect(await user.do('get', { key: 'k' })).toEqual(['of root'])
})

test('`ringspun serve` takes over the directory from the holder, and attached processes continue', async () => {
  const { dir, members } = await openMembers(1)
  const [one] = members as [Member]
  await one.do('put', { key: 'k', value: 'v' })
  const main = new URL('../../dist/cli/main.cjs', import.meta.url).pathname
  const server = spawn(process.execPath, [main, 'serve', '--dir', dir, '--port', '0', '--quiet'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void server.kill('SIGKILL'))
  await new Promise((resolve) => server.stdout.once('data', resolve))
  expect(await one.do('get', { key: 'k' })).toEqual(['v'])
  expect(holderOf(dir)).toBe(server.pid)
  const exit = once(server, 'exit')
  server.kill('SIGTERM')
  await exit
  await one.do('putAgain', { key: 'k', value: 'w' })
  expect(holderOf(dir)).not.toBe(server.pid)
  await one.do('close')
})
