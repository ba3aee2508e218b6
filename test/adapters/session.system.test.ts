// Tests ringspun/session behind express-session, over HTTP.

import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import session from 'express-session'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { sessionStore } from '../../dist/adapters/session.js'
import { clock } from '../../dist/client/testing/testing.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
let servers = 0

type Request = IncomingMessage & { session: session.Session & { views?: number } }

type Options = Partial<session.SessionOptions>

/** Starts a server that counts the views of each session, and a client that keeps its cookie. */
async function serve(cookie: session.CookieOptions) {
  const bucket = cluster.bucket<string>(`sessions-${++servers}`)
  const store = sessionStore(bucket)
  return { bucket, store, ...(await serveWith(store as unknown as session.Store, { cookie })) }
}

async function serveWith(store: session.Store, options: Options) {
  const middleware = session({
    store,
    secret: 'test',
    resave: false,
    saveUninitialized: false,
    ...options,
  })
  const server = createServer((request, response) => {
    middleware(request as never, response as never, (error) => {
      const { session } = request as Request
      const end = (failure?: unknown) => response.end(String(failure ?? (request as Request).session?.views))
      if (error) end(error)
      else if (request.url === '/logout') session.destroy(end)
      else if (request.url === '/login') session.regenerate(end)
      else if (request.url === '/reload') session.reload(end)
      else if (request.url === '/look') end()
      else if (request.url === '/save') session.save(end)
      else if (request.url === '/longer') {
        session.cookie.maxAge = 300_000
        end()
      } else if (request.url === '/unset') {
        delete (request as Partial<Request>).session
        end()
      } else {
        session.views = (session.views ?? 0) + 1
        end()
      }
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  let cookies = ''
  const request = async (path: string) => {
    const { port } = server.address() as AddressInfo
    const headers = { cookie: cookies, 'x-forwarded-proto': 'https' }
    const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers })
    const set = answer.headers.get('set-cookie')
    cookies = set?.split(';')[0] ?? cookies
    return { text: await answer.text(), attributes: set?.split('; ').slice(1) }
  }
  return { request, visit: async (path: string) => (await request(path)).text }
}

test('a session persists across requests until its user logs out', async () => {
  const { bucket, store, visit } = await serve({})
  expect(await visit('/')).toBe('1')
  expect(await visit('/')).toBe('2')
  expect(await visit('/reload')).toBe('2')
  const [{ key: id } = { key: '' }] = (await bucket.scan({ keyType: 'text' })).entries
  expect(JSON.parse((await bucket.get(id)).value as string)).toMatchObject({ views: 2 })
  expect(await new Promise((resolve) => store.length((_, length) => resolve(length)))).toBe(1)
  expect(await new Promise((resolve) => store.all((_, all) => resolve(all)))).toMatchObject({
    [id]: { views: 2 },
  })
  expect(await visit('/login')).toBe('undefined')
  expect(await bucket.has(id)).toBe(false)
  await visit('/')
  await visit('/logout')
  expect(await bucket.count()).toBe(0)
  expect(await visit('/')).toBe('1')
})

test('a session expires with its cookie, and each request renews it', async () => {
  const { visit } = await serve({ maxAge: 60_000 })
  await visit('/')
  clock.advance(40_000)
  expect(await visit('/look')).toBe('1')
  clock.advance(40_000)
  expect(await visit('/look')).toBe('1')
  clock.advance(60_000)
  expect(await visit('/look')).toBe('undefined')
})

test('a session whose cookie has no lifetime expires after a day', async () => {
  const { visit } = await serve({})
  await visit('/')
  clock.advance(86_000_000)
  expect(await visit('/look')).toBe('1')
  // The previous request renewed the session.
  clock.advance(86_400_000)
  expect(await visit('/look')).toBe('undefined')
})

const optionSets: Options[] = [
  {},
  { rolling: true, cookie: { maxAge: 150_000, sameSite: 'strict', path: '/', domain: 'a.example' } },
  { resave: true, saveUninitialized: true, cookie: { expires: new Date(Date.now() + 500_000) } },
  {
    proxy: true,
    rolling: true,
    cookie: { secure: 'auto', sameSite: 'auto', partitioned: true, priority: 'high' },
  },
  { unset: 'destroy', cookie: { maxAge: 150_000, httpOnly: false } },
]

test.each(optionSets)("responses match those with express-session's MemoryStore: %j", async (options) => {
  const store = sessionStore(cluster.bucket(`sessions-${++servers}`)) as unknown as session.Store
  const [own, ours] = [await serveWith(new session.MemoryStore(), options), await serveWith(store, options)]
  const visits = [
    '/look',
    '/',
    '/',
    '/save',
    '/longer',
    '/look',
    '/reload',
    '/login',
    '/',
    '/unset',
    '/look',
    '/logout',
  ]
  for (const path of visits) {
    const expected = await own.request(path)
    const isLate = (text: string) => text.startsWith('Expires')
    const seen = await ours.request(path)
    expect({ path, ...seen, attributes: seen.attributes?.filter((text) => !isLate(text)) }).toEqual({
      path,
      ...expected,
      attributes: expected.attributes?.filter((text) => !isLate(text)),
    })
    expect(seen.attributes?.some(isLate)).toBe(expected.attributes?.some(isLate))
    clock.advance(60_000)
  }
})

test('a loaded session has all the members that express-session provides', async () => {
  const cookie = {
    originalMaxAge: 60_000,
    expires: new Date(Date.now() + 60_000),
    sameSite: true,
    secure: true,
  }
  const load = async (store: session.Store) => {
    // There is no request here, so options that need one must not be used.
    session({
      store,
      secret: 's',
      proxy: true,
      genid: (request) => request.headers.host as string,
      resave: false,
      saveUninitialized: false,
    })
    await new Promise((resolve) => store.set('id', { cookie, user: 'ann' } as never, resolve))
    return new Promise<session.SessionData>((resolve, reject) =>
      // biome-ignore lint/suspicious/noExplicitAny: the types of express-session leave `load` out.
      (store as any).load('id', (error: unknown, found: any) => (error ? reject(error) : resolve(found))),
    )
  }
  const own = await load(new session.MemoryStore())
  const ours = await load(sessionStore(cluster.bucket('loaded')) as unknown as session.Store)
  expect(JSON.parse(JSON.stringify(ours))).toEqual(JSON.parse(JSON.stringify(own)))
  expect(ours.cookie.serialize('a', 'b c')).toBe(own.cookie.serialize('a', 'b c'))
  for (const name of ['', 'cookie'] as const) {
    const [mine, theirs] = name === '' ? [ours, own] : [ours.cookie, own.cookie]
    const missing = Object.getOwnPropertyNames(Object.getPrototypeOf(theirs)).filter(
      (each) => !(each in mine),
    )
    expect(missing).toEqual([])
  }
})

test('compareAndSet replaces only an existing session of the expected generation', async () => {
  const store = sessionStore(cluster.bucket('generations'))
  const call = (method, ...given) =>
    new Promise((resolve) => store[method](...given, (error, result) => resolve(error?.code ?? result)))
  const of = (generation: string, cookie = {}) => ({ cookie, __fastifySessionMetadata: { generation } })
  const expired = { expires: new Date(0) }

  expect(await call('compareAndSet', 'id', 'id', of('first'))).toBe('ENOENT')
  expect(await call('get', 'id')).toBeNull()

  await call('set', 'id', { cookie: {} })
  const outcomes = await Promise.all(['a', 'b'].map((next) => call('compareAndSet', 'id', 'id', of(next))))
  expect(outcomes).toEqual([undefined, 'ENOENT'])
  expect(await call('compareAndSet', 'id', 'b', of('b', expired))).toBe('ENOENT')
  expect(await call('get', 'id')).toEqual(of('a'))

  expect(await call('compareAndSet', 'id', 'a', of('a', expired))).toBeUndefined()
  expect(await call('get', 'id')).toBeNull()
  expect(await call('compareAndSet', 'id', 'a', of('a'))).toBe('ENOENT')
})
