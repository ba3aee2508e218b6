// A request in flight does not bring back a destroyed session, but still saves a new or an expired one.

import { promisify } from 'node:util'
import session from 'express-session'
import { describe, expect, test } from 'vitest'
import { sessionStore } from '../../dist/adapters/session.js'
import { openShared } from '../client/helpers.js'

const cluster = await openShared({ conflicts: 'last-write-wins', threads: 0, timeout: 120_000 })
let buckets = 0

/** Returns a store, and ways to get the `req.session` that express-session would give to a request. */
function open(exact: boolean) {
  const bucket = cluster.bucket<string>(`sessions-${++buckets}`, { exact })
  const store = sessionStore(bucket)
  const options = { secret: 's', resave: false, saveUninitialized: false, cookie: { maxAge: 600_000 } }
  session({ ...options, store: store as never, genid: () => 'id' })
  const call = (method: string, ...args: unknown[]) => promisify(store[method]).call(store, ...args)
  const create = () => {
    const request = { sessionStore: store, headers: {}, session: undefined as never }
    ;(store as unknown as { generate(request: object): void }).generate(request)
    return request.session
  }
  const save = (copy, user: string) => promisify(copy.save).call(Object.assign(copy, { user }))
  /** Stores a session that expires soon, and returns copies of it once it has expired. */
  const expiredCopies = async (count: number, meanwhile?: () => Promise<unknown>) => {
    for (let ttl = 50; ; ttl *= 2) {
      await bucket.put('id', JSON.stringify({ cookie: { expires: new Date(Date.now() + 600_000) } }), { ttl })
      const copies = await Promise.all(Array.from({ length: count }, () => call('load', 'id')))
      if (copies.includes(undefined)) continue
      await meanwhile?.()
      await expect.poll(() => bucket.has('id'), { timeout: 10 * ttl + 5_000, interval: 10 }).toBe(false)
      return copies
    }
  }
  return { store, call, create, save, expiredCopies, user: async () => (await call('get', 'id'))?.user }
}

describe.each([false, true])('with exact: %s', (exact) => {
  test.each([['destroy', 'id'], ['clear']])('a save after %s stores nothing', async (method, ...args) => {
    const { call, create, save, user } = open(exact)
    const created = create()
    await save(created, 'ann')
    const loaded = await call('load', 'id')
    await call(method, ...args)
    for (const copy of [loaded, created, loaded]) await save(copy, 'bob')
    expect(await user()).toBeUndefined()
  })

  test('requests that overlap all save their session, and the last one wins', async () => {
    const { call, create, save, user } = open(exact)
    const created = create()
    await Promise.all([save(created, 'ann'), save(created, 'bob')])
    expect(await user()).toBe('bob')
    const [first, second] = [await call('load', 'id'), await call('load', 'id')]
    await Promise.all([save(first, 'cat'), save(second, 'dan')])
    expect(await user()).toBe('dan')
    await save(created, 'eve')
    expect(await user()).toBe('eve')
  })

  test('a session that expires during its request is saved, also twice in a row', async () => {
    const { save, expiredCopies, user } = open(exact)
    const [first, second] = await expiredCopies(2)
    await Promise.all([save(first, 'ann'), save(first, 'bob')])
    expect(await user()).toBe('bob')
    await save(second, 'cat')
    expect(await user()).toBe('cat')
  })

  test("a session that expires after its request's own renewal is saved", async () => {
    const { call, create, save, user } = open(exact)
    await save(create(), 'ann')
    const own = await call('load', 'id')
    own.cookie.maxAge = 300
    await call('touch', 'id', own)
    await expect.poll(user, { timeout: 10_000 }).toBeUndefined()
    own.cookie.maxAge = 600_000
    await save(own, 'bob')
    expect(await user()).toBe('bob')
  })

  test('a save with an expired cookie ends the session, but its request can save it again', async () => {
    const { call, create, save, user } = open(exact)
    await save(create(), 'ann')
    const [own, other] = [await call('load', 'id'), await call('load', 'id')]
    const saveTwice = async () => {
      own.cookie.expires = new Date(0)
      await save(own, 'bob')
      await save(other, 'cat')
      expect(await user()).toBeUndefined()
      own.cookie.maxAge = 600_000
      await save(own, 'dan')
      return user()
    }
    expect(await saveTwice()).toBe('dan')
    await call('destroy', 'id')
    expect(await saveTwice()).toBeUndefined()
  })

  test('a session that is destroyed before or after its expiry stays destroyed', async () => {
    const { call, save, expiredCopies, user } = open(exact)
    const [early] = await expiredCopies(1, () => call('destroy', 'id'))
    await save(early, 'ann')
    expect(await user()).toBeUndefined()
    for (const [method, ...args] of [['destroy', 'id'], ['clear']] as const) {
      const [late] = await expiredCopies(1)
      await call(method, ...args)
      await save(late, 'ann')
      expect(await user()).toBeUndefined()
    }
  })
})

test('a destroyed id can be used again by a new session, and by store.set', async () => {
  const { call, create, save, user } = open(false)
  await save(create(), 'ann')
  const data = await call('get', 'id')
  await call('destroy', 'id')
  await save(create(), 'bob')
  expect(await user()).toBe('bob')
  await call('destroy', 'id')
  await call('set', 'id', data)
  expect(await user()).toBe('ann')
})

test('the store refuses a cache, and a promise of one, with the reason', async () => {
  const cache = cluster.cache('sessions')
  const refusal = {
    code: 'option-invalid',
    message: expect.stringContaining('not a cache, because a cache may drop a session'),
    remedy: expect.stringContaining('cluster.bucket'),
  }
  expect(() => sessionStore(cache as never)).toThrow(expect.objectContaining(refusal))
  await expect(promisify(sessionStore(Promise.resolve(cache) as never).get)('id')).rejects.toMatchObject(
    refusal,
  )
})

test('a loaded session can be saved under another id, and in another store', async () => {
  const { store, call, create, save } = open(false)
  await save(create(), 'ann')
  await save(store.createSession({ sessionID: 'other', sessionStore: store }, await call('get', 'id')), 'bob')
  expect(await call('get', 'other')).toMatchObject({ user: 'bob' })
  const next = open(false)
  await next.call('set', 'id', await call('load', 'id'))
  expect(await next.user()).toBe('ann')
})
