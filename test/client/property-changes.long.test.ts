// What a change of each bucket or cache property does to existing data (docs/guides/buckets.md). The model
// test (scripts/model/) combines such changes with crashes and other releases.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { Connection, serve } from '../cli/helpers.js'
import { holderOf, killHolder, nextHolder, openMembers, sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { expectRefused, openSmall } from './helpers.js'

const MiB = 2 ** 20
const hour = 3_600_000
const latest = { conflicts: 'last-write-wins' } as const
const inMemory = { durability: 'memory' } as const
const onDisk = { durability: 'disk', dw: 1 } as const
const open = (options = {}) =>
  openSmall({ dir: temporary(), threads: 0, timeout: 60_000, ...latest, ...options })
const all = (listing) => Readable.from(listing).toArray()
const rows = (count, bytes = 0) =>
  Array.from({ length: count }, (_, id) => [`k${id}`, { id, text: 'x'.repeat(bytes) }])

async function reopen(cluster, options = {}) {
  await cluster.close()
  return open({ dir: cluster.options.dir, ...options })
}

describe('a bucket that becomes durable', () => {
  it.each(['setBucket', 'bucket'])('keeps every kind of value after cluster.%s', async (route) => {
    const first = await open()
    const before = first.bucket('users', { ...inMemory, indexes: { id: ['id'] } })
    const expiresAt = Date.now() + hour
    await before.clear()
    await before.putMany(rows(300))
    await before.delete('k0')
    await before.put('expiring', 1, { expiresAt })
    await before.counter('visits').add(2)
    for (const item of ['tea', 'jam'])
      await first.bucket('carts', { ...inMemory, conflicts: 'siblings' }).put('ann', item)
    const inFlight = before.put('late', 1)
    for (const name of ['users', 'carts']) await first[route](name, onDisk)
    await Promise.all([inFlight, before.counter('visits').add(3)])

    const cluster = await reopen(first)
    const users = cluster.bucket('users')
    expect([await users.count(), await users.count({ index: 'id' })]).toEqual([302, 299])
    expect((await users.get('expiring')).expiresAt).toBe(expiresAt)
    expect(await users.counter('visits').get()).toBe(5)
    expect((await cluster.bucket('carts').get('ann')).values.toSorted()).toEqual(['jam', 'tea'])
    expect(await cluster.verify({ deep: true })).toMatchObject({ equal: true })
  })

  it.each([
    [3_300, 800],
    [70, 30_000],
  ])('keeps %i values of %i bytes that fill most of the memory', async (count, bytes) => {
    const first = await open({ nodes: 1, memory: 4 * MiB })
    await first.bucket('users', inMemory).putMany(rows(count, bytes))
    expect(await first.bucket('users').count()).toBe(count)
    first.bucket('users', onDisk)
    expect(await (await reopen(first, { nodes: 1 })).bucket('users').count()).toBe(count)
  })

  it('keeps a value that was written to memory beside a stored sibling', async () => {
    const first = await open()
    await first.bucket('users', { conflicts: 'siblings', w: 3 }).put('ann', 1)
    await first.bucket('users', inMemory).put('ann', 2)
    await first.setBucket('users', onDisk)
    const second = await reopen(first)
    await second.setBucket('users', latest)
    await second.admin.makeExact('users')
    expect((await (await reopen(second)).bucket('users').get('ann')).value).toBe(2)
  })

  it('keeps hinted values, and the values of a node that is down', async () => {
    const first = await open({ threads: 3 })
    const users = first.bucket('users', { ...inMemory, n: 1 })
    await users.putMany(rows(100))
    await first.admin.pauseHints(1)
    first.faults.kill(1)
    await expect.poll(() => first.status().nodes[0].state, { interval: 1 }).not.toBe('up')
    await users.putMany(rows(200).slice(100))
    await first.setBucket('users', onDisk)
    expect(await (await reopen(first)).bucket('users').count()).toBe(200)
  })

  it('is complete in a backup that starts at once, and its watchers see no event', async () => {
    const cluster = await open()
    const users = cluster.bucket('users', inMemory)
    await users.putMany(rows(300), { w: 3 })
    const events = users.watch({ keyType: 'text' })
    await events.next()
    cluster.bucket('users', onDisk)
    expect((await cluster.admin.backup(join(temporary(), 'all.rsb'))).keys).toBe(300)
    await users.put('next', 1)
    expect((await events.next()).value.key).toBe('next')
  })

  it('survives kill -9 once setBucket has returned in another process', async () => {
    const dir = sharedDirectory()
    const cluster = await open({ dir, shared: { lingerMs: 0, memory: 'socket' } })
    await cluster.bucket('users', inMemory).putMany(rows(300))
    await cluster.setBucket('users', onDisk)
    await killHolder(dir)
    expect(await cluster.bucket('users').count()).toBe(300)
  })

  it('keeps its values when a new holder has a durable default', async () => {
    const { dir, members } = await openMembers(1, { ...inMemory, threads: 1, partitions: 8 })
    const cluster = await open({ dir, threads: 1, shared: { lingerMs: 0 } })
    const writer = await open({ dir, threads: 1, shared: { lingerMs: 0 }, ...inMemory })
    await writer.bucket('users').putMany(rows(300))
    expect(writer.bucket('users').properties).toMatchObject(inMemory)
    await writer.close()
    await members[0].do('close')
    const previous = holderOf(dir)
    await promisify(execFile)(process.execPath, ['dist/cli/main.cjs', 'stop', '--dir', dir])
    await nextHolder(dir, previous)
    await expect.poll(() => cluster.options.durability).toBe('disk')
    expect(await (await reopen(cluster)).bucket('users').count()).toBe(300)
  })

  it('survives kill -9 once RS.BUCKET has replied', async () => {
    const options = ['--dir', temporary(), '--nodes', '1', '--partitions', '8', '--memory', '32']
    const first = await serve(...options, '--conflicts', 'last-write-wins', '--durability', 'memory')
    const before = await Connection.open(first.port)
    for (const line of ['SET k 0', 'SELECT 1', 'SET k 1']) await before.say(...line.split(' '))
    for (const name of ['default', '@1']) await before.say('RS.BUCKET', name, 'DURABILITY', 'disk')
    await first.end('SIGKILL')
    const after = await Connection.open((await serve(...options)).port)
    for (const database of ['0', '1']) {
      await after.say('SELECT', database)
      expect(await after.say('GET', 'k')).toBe(database)
    }
  })
})

it.each(['bucket', 'default'])(
  'values stay on disk until replaced when the %s changes to memory',
  async (of) => {
    const first = await open()
    await first.bucket('users').putMany(rows(3))
    const second = await reopen(first, of === 'default' ? inMemory : {})
    const users = second.bucket('users', of === 'bucket' ? inMemory : {})
    expect(await users.count()).toBe(3)
    await users.put('k0', 'replaced', { w: 3 })
    await users.delete('k1', { w: 3 })
    const third = await reopen(second)
    expect(await all(third.bucket('users', onDisk).keys({ keyType: 'text' }))).toEqual(['k2'])
  },
)

it('properties that apply to later writes leave values and their expiry alone', async () => {
  const [one, other] = [
    { durability: 'disk', dw: 2, ttl: hour, clockEntries: 10 },
    { durability: 'os', dw: 0, ttl: 1, clockEntries: 1 },
  ]
  let cluster = await open(one)
  await cluster.bucket('users').putMany(rows(500, 2_000))
  await cluster.bucket('users').put('k0', 0, { ttl: Infinity })
  const keys = rows(500).map(([key]) => key)
  const read = async () =>
    (await cluster.bucket('users').getMany(keys)).map(({ value, expiresAt }) => [value, expiresAt])
  const written = await read()
  cluster = await reopen(cluster, { ...other, conflicts: 'siblings' })
  expect(await read()).toEqual(written)
  expect(cluster.bucket('users').properties).toMatchObject({ ...other, ...latest })
  for (const change of [one, other, { ttl: 0 }, { memory: MiB }, { memory: 0 }, { codec: 'bytes' }]) {
    cluster.bucket('users', change)
    expect(await read()).toEqual(written)
  }
})

it('every read of a key with siblings returns the latest one after a change to last-write-wins', async () => {
  const cluster = await open()
  const users = cluster.bucket('users', { conflicts: 'siblings', w: 3 })
  for (const id of [1, 2]) await users.put('ann', { id })
  await cluster.setBucket('users', { ...latest, indexes: { id: ['id'] } })
  const listed = [users.entries(), users.range({}), users.range({ index: 'id' })]
  const found = [await users.get('ann'), ...(await Promise.all(listed.map(all)))]
  expect(found.flat().map(({ values }) => values)).toEqual(Array(4).fill([{ id: 2 }]))

  await expectRefused(() => cluster.setBucket('users', { conflicts: 'siblings' }), 'option-invalid')
  await expectRefused(() => cluster.setBucket('users', { exact: true }), 'option-invalid')
  await users.put('ann', { id: 3 })
  await cluster.setBucket('users', { conflicts: 'siblings', indexes: {} })
  await users.put('ann', { id: 4 })
  expect((await users.get('ann')).values.map(({ id }) => id).sort()).toEqual([3, 4])
})

describe('a cache', () => {
  it("revives no invalidated entry when keep changes to 'process' and back", async () => {
    const first = await open()
    const kept = first.cache('pages', { keep: 'restart', ttl: hour })
    for (const key of ['early', 'late']) await kept.set(key, 1, { tags: [key] })
    await kept.invalidate('early', 'gone')
    const second = await reopen(first)
    expect(await second.cache('pages', { keep: 'process' }).get('early')).toBeUndefined()
    await second.cache('pages').invalidate('late', 'gone')
    expect(await (await reopen(second)).cache('pages', { keep: 'restart' }).get('late')).toBeUndefined()
  })

  it('serves its entries after any other change', async () => {
    const first = await open()
    const pages = first.cache('pages', { ttl: hour })
    for (const key of ['valid', 'invalid']) await pages.set(key, 1, { tags: [key] })
    await pages.invalidate('invalid', 'gone')
    const times = (ms) => ({ ttl: ms, stale: ms, grace: ms, patience: ms, timeout: ms, retryAfter: ms })
    const others = { jitter: 0, values: 'shared', uncacheable: 'return', memory: MiB }
    for (const change of [others, times(1), { keep: 'restart' }, times(hour)])
      expect(await first.cache('pages', change).get('valid')).toBe(1)
    await pages.set('later', 2)
    const reopened = (await reopen(first)).cache('pages')
    expect([await reopened.get('invalid'), await reopened.get('later')]).toEqual([undefined, 2])
  })
})
