// An adapter's read sees the thread's earlier writes, awaited or not, and a refused write is never silent.

import { promisify } from 'node:util'
import Keyv from 'keyv'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { checkedBucket } from '../../dist/adapters/checked-bucket.js'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { nextCacheHandler, nextIncrementalCacheHandler } from '../../dist/adapters/next.js'
import { PendingWrites } from '../../dist/adapters/pending-writes.js'
import { expressRateLimitStore } from '../../dist/adapters/rate-limit.js'
import { sessionStore } from '../../dist/adapters/session.js'
import { undiciStore } from '../../dist/adapters/undici.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import { RingspunError } from '../../dist/base/errors.js'
import { limits } from '../../dist/base/limits.js'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/ringspun.js'
import { openShared, openSmall } from '../client/helpers.js'
import { all } from '../runtime/threads/cluster-helpers.js'
import { folderOfFile } from '../support/end-of-file.js'

const options = { conflicts: 'last-write-wins', threads: 1 } as const
const cluster = await openShared(options)
const tooLarge = 'x'.repeat(1_100_000)

test.each([1, 2, 3, 4, 5])('unawaited writes and clears match a sequential model: seed %i', async (seed) => {
  const random = seededRandom(seed)
  const pick = <T>(choices: readonly T[]) => choices[randomBelow(random, choices.length)] as T
  const name = `model-${seed}`
  const keyv = keyvStore(cluster.bucket(name))
  const storage = unstorageDriver(cluster.bucket(name, { codec: 'auto' }))
  const keys = ['a:1', 'a:2', 'b:1', 'b:2']
  const model = new Map<string, string>()
  const writes = [
    (key: string, value: string) => model.set(key, value) && storage.setItem(key, value),
    (key: string, value: string) => {
      const entries = [key, pick(keys)].map((each) => ({ key: each, value }))
      for (const entry of entries) model.set(entry.key, value)
      return keyv.setMany(entries)
    },
    (key: string) => {
      model.delete(key)
      return pick([true, false]) ? keyv.delete(key) : keyv.deleteMany([key])
    },
    () => {
      const prefix = pick(['', 'a:', 'b:'])
      for (const key of keys) if (key.startsWith(prefix)) model.delete(key)
      return storage.clear(prefix)
    },
  ]
  for (let round = 0; round < 10; round++) {
    const written = Array.from({ length: 6 }, (_, at) => pick(writes)(pick(keys), `${round}.${at}`))
    const [each, many, listed, entries] = await Promise.all([
      Promise.all(keys.map(keyv.get)),
      keyv.getMany(keys),
      storage.getKeys('a:'),
      all(keyv.iterator()),
      ...written,
    ])
    expect(each).toEqual(keys.map((key) => model.get(key)))
    expect(many).toEqual(each)
    expect(listed.sort()).toEqual(keys.filter((key) => key.startsWith('a:') && model.has(key)))
    expect(new Map(entries)).toEqual(model)
  }
})

test('sessions, rate limits and the caches see unawaited writes, even while the bucket opens', async () => {
  const opening = (name: string) => Promise.resolve(cluster.bucket(name))
  const sessions = sessionStore(opening('sessions'))
  sessions.set('id', { cookie: {}, user: 'ann' })
  expect(await promisify(sessions.get)('id')).toMatchObject({ user: 'ann' })
  sessions.destroy('id')
  expect(await promisify(sessions.length)()).toBe(0)

  const limits = expressRateLimitStore(opening('limits'))
  void limits.increment('k')
  expect(await limits.get('k')).toMatchObject({ totalHits: 1 })
  void limits.resetAll()
  expect(await limits.increment('k')).toMatchObject({ totalHits: 1 })

  const bento = bentocacheDriver(opening('bento')).factory({})
  void bento.set('k', 'v')
  expect(await bento.get('k')).toBe('v')

  const Handler = nextIncrementalCacheHandler(opening('next'))
  void new Handler().set('/', { html: 'page' }, {})
  expect(await new Handler().get('/', {})).toMatchObject({ value: { html: 'page' } })

  const http = undiciStore(opening('http'))
  const request = { origin: 'http://shop.test', method: 'GET', path: '/' }
  const times = { cachedAt: Date.now(), staleAt: Date.now(), deleteAt: Date.now() + 600_000 }
  const response = { statusCode: 200, statusMessage: 'OK', headers: {}, ...times }
  const store = () =>
    new Promise<void>((done) => http.createWriteStream(request, response)?.end('body', done))
  void http.delete(request)
  await store()
  expect(await http.get(request)).toMatchObject({ statusCode: 200 })
  await store()
  void http.delete(request)
  expect(await http.get(request)).toBeUndefined()
})

test('a read waits for no other key or prefix, but for a write that precedes a failed one', async () => {
  const pending = PendingWrites.of({ name: 'bucket' })
  const hung = () => new Promise(() => {})
  void pending.write(['a:1'], hung)
  void pending.clear({ clear: hung, deleteMany: hung }, 'b:')
  await expect(pending.write(['a:1'], () => Promise.reject(new Error('refused')))).rejects.toThrow('refused')
  await new Promise(setImmediate)
  const scopes = [['a:2'], { prefix: 'c:' }, ['a:1'], ['b:1'], {}]
  expect(scopes.filter((scope) => pending.read(scope, () => true) === true)).toEqual(scopes.slice(0, 2))
})

test('a Next.js entry that is never finished does not block the reads of a later one', async () => {
  const handler = nextCacheHandler(cluster.bucket('renders'))
  const entry = { tags: [], stale: 600, timestamp: Date.now(), expire: 600, revalidate: 600 }
  void handler.set('k', new Promise(() => {}))
  void handler.set('k', Promise.resolve({ ...entry, value: new Blob(['page']).stream() }))
  expect(await handler.get('k', [])).toMatchObject(entry)
})

test('undici sees its latest change of a URL without waiting for a bucket that hangs', async () => {
  const http = undiciStore(new Promise(() => {}))
  const request = { origin: 'http://shop.test', method: 'GET', path: '/' }
  const times = { cachedAt: Date.now(), staleAt: Date.now(), deleteAt: Date.now() + 600_000 }
  const response = { statusCode: 200, statusMessage: 'OK', headers: {}, vary: { accept: null }, ...times }
  await new Promise<void>((done) => http.createWriteStream(request, response)?.end('body', done))
  expect(http.get(request)).toMatchObject({ body: [Buffer.from('body')] })
  expect(http.get({ ...request, headers: { accept: 'text/html' } })).toBeInstanceOf(Promise)
  void http.delete(request)
  expect(http.get(request)).toBeUndefined()
})

test('a graceful shutdown completes a read that waits for a write', async () => {
  const own = await openSmall(options)
  const store = keyvStore(own.bucket('closing'))
  const [, value] = await Promise.all([store.set('k', 'v'), store.get('k'), own.close()])
  expect(value).toBe('v')
})

test('a refused write warns once, and removes the old value only from a memory-only bucket', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const onDisk = await openSmall({ ...options, dir: folderOfFile('ringspun-adapters-') })
  for (const durability of ['memory', 'os'] as const) {
    const bucket = onDisk.bucket(durability, { durability })
    const left = durability === 'memory' ? undefined : 'old'
    const keyv = new Keyv({ store: keyvStore(bucket) })
    const bento = bentocacheDriver(bucket).factory({})
    await Promise.all([keyv.set('one', 'old'), keyv.set('many', 'old'), bento.set('k', 'old')])
    expect(await keyv.set('one', tooLarge)).toBe(false)
    expect(await keyv.setMany([{ key: 'many', value: tooLarge }])).toEqual([false])
    expect(await bento.set('k', tooLarge)).toBe(false)
    expect([...(await keyv.getMany(['one', 'many'])), await bento.get('k')]).toEqual([left, left, undefined])
    await Promise.all([keyv.set('one', tooLarge), keyv.set('one', 'later')])
    expect(await keyv.get('one')).toBe('later')
    await new Promise((done) => sessionStore(bucket).set('id', { tooLarge }, done))
  }
  const adapters = warn.mock.calls.map(
    ([text]) => /^(\w+) could not write.*valueBytesMax/.exec(`${text}`)?.[1],
  )
  expect(adapters).toEqual(['keyvStore', 'bentocacheDriver', 'sessionStore'])
})

test('Keyv accepts a ttl that is a string, and a negative ttl expires the key', async () => {
  const bucket = cluster.bucket('ttl')
  const keyv = new Keyv({ store: keyvStore(bucket) })
  await keyv.set('k', 'v', '600000' as never)
  expect((await bucket.get('keyv::keyv:k')).expiresAt).toBeCloseTo(Date.now() + 600_000, -6)
  expect(await keyv.set('k', 'v', -1)).toBe(true)
  expect(await bucket.has('keyv::keyv:k')).toBe(false)
})

test('a rate limiter passes an outage on to its library without a warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const counts = checkedBucket({ name: 'hits', properties: { conflicts: 'last-write-wins' } }, 'limiter', {
    isLimiter: true,
  })
  for (const code of ['unavailable', 'value-invalid']) {
    const write = counts.write(['ann'], () => Promise.reject(new RingspunError(code, 'the write failed')))
    await expect(write).rejects.toMatchObject({ code })
  }
  expect(warn.mock.calls.map(([, { code }]) => code)).toEqual(['value-invalid'])
})

test('calls overtake two long clears, see no cleared value, and keep what they write', async () => {
  // The packaged library shares no module with this adapter.
  const packaged = await Cluster.open({ conflicts: 'siblings', ...options, timeout: 60_000 })
  onTestFinished(() => packaged.close())
  const bucket = packaged.bucket('long-clear', { n: 1, r: 1, w: 1 })
  const store = Object.assign(keyvStore(bucket), { namespace: 'site' })
  const keys = Array.from({ length: 2 * limits.walkRowsMax }, (_, at) => `page ${at}`)
  await store.setMany(keys.map((key) => ({ key, value: 'old' })))
  // Each clear stalls after its first page of deletes, whose keys are bytes.
  let resume = () => {}
  const stall = new Promise<void>((resolve) => {
    resume = resolve
  })
  const remove = bucket.delete.bind(bucket)
  bucket.delete = (key, waits) =>
    remove(key, waits).finally(() => (typeof key === 'string' ? undefined : stall))
  const [between, after, untouched] = [0, 20, 40].map((from) => keys.slice(from, from + 20))
  const setAll = (some: string[]) => Promise.all(some.map((key) => store.set(key, 'new')))
  const first = store.clear()
  await setAll(between)
  const second = store.clear()
  await setAll(after)
  expect(new Set(await store.getMany([...between, ...untouched]))).toEqual(new Set([undefined]))
  // The Keyv store would hash this key.
  const direct = checkedBucket(bucket, 'test')
  await expect(direct.get(`site::${'x'.repeat(70_000)}`)).rejects.toMatchObject({ code: 'key-too-large' })
  const mixed = [direct.getMany([`site::${keys[70]}`, `site::${'x'.repeat(70_000)}`]), store.get(keys[70])]
  expect(await Promise.allSettled(mixed)).toMatchObject([
    { status: 'rejected' },
    { status: 'fulfilled', value: undefined },
  ])
  expect(await Promise.race([first, 'running'])).toBe('running')
  resume()
  await Promise.all([first, second])
  expect(new Map(await all(store.iterator()))).toEqual(new Map(after.map((key) => [key, 'new'])))
})

test('the wait for an earlier call counts against the timeout, and an expired write never starts', async () => {
  const pending = PendingWrites.of((await openSmall({ ...options, threads: 0, timeout: 50 })).bucket('late'))
  let resume = () => {}
  const stall = new Promise<number>((resolve) => {
    resume = () => resolve(0)
  })
  const start = vi.fn(async () => {})
  void pending.write(['a:1'], () => stall)
  void pending.clear({ clear: () => stall, deleteMany: async () => [] }, 'b:')
  void pending.clear({ clear: async () => 0, deleteMany: async () => [] }, 'c:')
  const calls = [
    pending.read(['a:1'], start),
    pending.write(['b:1'], start),
    pending.write(['c:1'], () => stall),
  ]
  const outcomes = await Promise.allSettled(calls)
  resume()
  expect(outcomes).toMatchObject(['expired', 'expired', 'deadline'].map((code) => ({ reason: { code } })))
  await pending.read({}, () => {})
  expect(start).not.toHaveBeenCalled()
})
