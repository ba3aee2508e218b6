// Every read through an adapter sees the thread's earlier writes, awaited or not. The bucket here delays its
// writes but not its reads, so a read that does not wait is certain to be stale.

import { setImmediate } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { nextIncrementalCacheHandler } from '../../dist/adapters/next.js'
import { expressRateLimitStore } from '../../dist/adapters/rate-limit.js'
import { sessionStore } from '../../dist/adapters/session.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { onKeyByKey } from '../../dist/client/bucket/clear-options.js'
import { openShared } from '../client/helpers.js'
import { all } from '../runtime/threads/cluster-helpers.js'

const cluster = await openShared({ conflicts: 'last-write-wins', threads: 0, timeout: 120_000 })
const keys = ['a:1', 'a:2', 'b:1']
/** The delayed bucket rejects a put of this value at once. */
const failing = 'failing'

async function pause(turns = 30): Promise<void> {
  for (let turn = 0; turn < turns; turn++) await setImmediate()
}

/** Wraps a bucket so that each write starts late. As in a real bucket, the writes keep their order. */
function delayed(name: string, clearTurns = 60) {
  const bucket = cluster.bucket(name)
  let last: Promise<unknown> = Promise.resolve()
  const late = <R>(write: () => Promise<R>): Promise<R> => {
    const written = last.then(() => pause()).then(write)
    last = written.catch(() => {})
    return written
  }
  const writes = ['put', 'putMany', 'update', 'delete', 'deleteMany'].map((method) => [
    method,
    (...args) =>
      args[1] === failing ? Promise.reject(new Error(failing)) : late(() => bucket[method](...args)),
  ])
  const clear = async (options) => {
    await pause(clearTurns)
    const hook = (remove) => {
      const removeOnce = options[onKeyByKey](remove)
      return (key) => pause(100).then(() => removeOnce(key))
    }
    return bucket.clear({ ...options, [onKeyByKey]: hook })
  }
  const counter = (key) => {
    const own = bucket.counter(key)
    return Object.create(own, { add: { value: (...args) => late(() => own.add(...args)) } })
  }
  const replaced = { ...Object.fromEntries(writes), clear, counter }
  return new Proxy(bucket, {
    get: (_, member) =>
      replaced[member] ??
      (typeof bucket[member] === 'function' ? bucket[member].bind(bucket) : bucket[member]),
  })
}

/** Returns the writes and reads of three adapters. A write updates `model`, which a read must match. */
function callsOn(bucket) {
  const [keyv, storage] = [keyvStore(bucket), unstorageDriver(bucket)]
  const bento = bentocacheDriver(bucket).factory({})
  const model = new Map<string, string>()
  let count = 0
  const next = (key: string) => model.set(key, `value ${++count}`).get(key) as string
  const gone = (key: string) => {
    model.delete(key)
    return key
  }
  const cleared = (prefix: string) => {
    for (const key of keys) if (key.startsWith(prefix)) model.delete(key)
    return prefix
  }
  const writes = {
    'keyv.set': (key) => keyv.set(key, next(key)),
    'keyv.setMany': () => keyv.setMany(keys.map((key) => ({ key, value: next(key) }))),
    'keyv.delete': (key) => keyv.delete(gone(key)),
    'keyv.deleteMany': (key) => keyv.deleteMany(['other', gone(key)]),
    'keyv.clear': () => keyv.clear(cleared('')),
    'storage.setItem': (key) => storage.setItem(key, next(key)),
    'storage.setItem that fails': (key) => storage.setItem(key, failing).catch(() => {}),
    'storage.removeItem': (key) => storage.removeItem(gone(key)),
    'storage.clear': (key) => storage.clear(cleared(key.slice(0, 2))),
    'bento.set': (key) => bento.set(key, next(key)),
    'bento.pull': (key) => bento.pull(gone(key)),
    'bento.deleteMany': (key) => bento.deleteMany([gone(key)]),
  }
  const each = (read) => Promise.all(keys.map((key) => read(key)))
  const readAll = async (history: string) => {
    const values = keys.map((key) => model.get(key))
    const [items, present] = [values.map((value) => value ?? null), values.map(Boolean)]
    const reads = {
      'keyv.get': [each(keyv.get), values],
      'keyv.getMany': [keyv.getMany(keys), values],
      'keyv.has': [each(keyv.has), present],
      'keyv.iterator': [all(keyv.iterator()).then((entries) => new Map(entries)), new Map(model)],
      'storage.getItem': [each(storage.getItem), items],
      'storage.hasItem': [each(storage.hasItem), present],
      'storage.getItems': [
        storage.getItems(keys.map((key) => ({ key }))),
        keys.map((key, at) => ({ key, value: items[at] })),
      ],
      'storage.getKeys': [
        storage.getKeys('a:').then((listed) => listed.sort()),
        keys.filter((key) => key.startsWith('a:') && model.has(key)),
      ],
      'bento.get': [each(bento.get), values],
    }
    for (const [name, [read, expected]] of Object.entries(reads))
      expect(await read, `${name} after ${history}`).toEqual(expected)
  }
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  return { writes, readAll }
}

test('a clear does not overtake an unawaited write, whose value would then be read', async () => {
  const { writes, readAll } = callsOn(delayed('overtaken', 0))
  for (const clear of ['keyv.clear', 'storage.clear'] as const) {
    await Promise.all([writes['keyv.set']('a:2'), writes['keyv.set']('a:1'), writes[clear]('a:1')])
    await readAll(`two writes and ${clear}`)
  }
})

test('every read of Keyv, unstorage and BentoCache sees each kind of unawaited write', async () => {
  const { writes, readAll } = callsOn(delayed('single'))
  for (const [name, write] of Object.entries(writes)) {
    await writes['keyv.setMany']()
    await Promise.all([write('a:2'), readAll(name)])
  }
})

test('a read sees the last of two writes or clears, also if the other has just finished', async () => {
  const { writes, readAll } = callsOn(delayed('pairs'))
  const kinds = ['keyv.set', 'keyv.clear', 'storage.clear', 'storage.setItem that fails'] as const
  for (const [first, second] of kinds.flatMap((one) => kinds.map((other) => [one, other] as const))) {
    await writes['keyv.setMany']()
    const written = [writes[first]('a:1'), writes[second]('a:1')]
    const history = `${first}, ${second}`
    await Promise.all([...written, readAll(history), Promise.race(written).then(() => readAll(history))])
    await readAll(`${history} had finished`)
  }
})

test('reads match a model after random unawaited writes', async () => {
  const random = seededRandom(1)
  const pick = <T>(choices: readonly T[]) => choices[randomBelow(random, choices.length)] as T
  const { writes, readAll } = callsOn(delayed('random'))
  for (let round = 0; round < 10; round++) {
    const calls = Array.from({ length: 4 }, () => [pick(Object.keys(writes)), pick(keys)] as const)
    const written = [writes['keyv.setMany'](), ...calls.map(([name, key]) => writes[name](key))]
    await Promise.all([...written, readAll(calls.join('; '))])
  }
})

test("a store's calls keep their order while its bucket opens", async () => {
  const keyv = keyvStore(pause().then(() => delayed('opening')))
  const calls = [keyv.set('a', 'old'), keyv.clear(), keyv.set('b', 'new'), keyv.getMany(['a', 'b'])]
  expect((await Promise.all(calls)).at(-1)).toEqual([undefined, 'new'])
})

test('the reads of sessions see an unawaited set, destroy and clear', async () => {
  const store = sessionStore(delayed('sessions'))
  const expectUser = async (user: string | undefined) => {
    const [session, listed, length] = await Promise.all([
      promisify(store.get)('id'),
      promisify(store.all)(),
      promisify(store.length)(),
    ])
    const count = user === undefined ? 0 : 1
    expect([session?.user, Object.keys(listed).length, length]).toEqual([user, count, count])
  }
  for (const remove of [() => store.destroy('id'), () => store.clear()]) {
    for (const user of ['ann', 'bob']) {
      store.set('id', { cookie: {}, user })
      await expectUser(user)
    }
    remove()
    await expectUser(undefined)
  }
})

test('a rate limiter and the Next.js cache see their unawaited writes', async () => {
  const limits = expressRateLimitStore(delayed('limits'))
  await limits.increment('client')
  void limits.increment('client')
  expect(await limits.get('client')).toMatchObject({ totalHits: 2 })
  void limits.resetKey('client')
  expect((await limits.get('client'))?.totalHits ?? 0).toBe(0)

  const Handler = nextIncrementalCacheHandler(delayed('next'))
  for (const html of ['old', 'new']) {
    void new Handler().set('/', { html }, { tags: ['news'] })
    expect(await new Handler().get('/', {})).toMatchObject({ value: { html } })
  }
  void new Handler().revalidateTag('news')
  expect(await new Handler().get('/', {})).toBeNull()
})
