// Tests ringspun/undici behind undici's cache interceptor, over HTTP. undici does not export its test suite
// for stores, so these tests cover the same contract.

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Agent, interceptors, request } from 'undici'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { undiciStore } from '../../dist/adapters/undici.js'
import { clock } from '../../dist/client/testing/testing.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
let stores = 0

type Answer = (request: IncomingMessage, response: ServerResponse) => unknown

/** Starts a client with an empty cache, and a server that counts the requests that reach it. */
async function serve(answer: Answer, options = {}, of = cluster) {
  let requests = 0
  const server = createServer((request, response) => {
    requests++
    answer(request, response)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const store = undiciStore(of.bucket(`http-${++stores}`), options)
  const dispatcher = new Agent().compose(interceptors.cache({ store }))
  onTestFinished(async () => {
    await dispatcher.close()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  const send = async (path: string, headers = {}, method: 'GET' | 'POST' | 'HEAD' = 'GET') => {
    const { body } = await request(`http://127.0.0.1:${port}${path}`, { dispatcher, headers, method })
    return body.text()
  }
  return { send, requests: () => requests }
}

test('a response is served from the bucket until it expires', async () => {
  const { send, requests } = await serve((_, response) => {
    response.setHeader('cache-control', 'max-age=60')
    response.write('one ')
    response.end('page')
  })
  for (let i = 0; i < 3; i++) expect(await send('/')).toBe('one page')
  expect(requests()).toBe(1)
  await send('/other')
  expect(requests()).toBe(2)
  clock.advance(600_000)
  // The store serves its own write until the nodes acknowledge it, and does so without yielding to the event
  // loop.
  while (requests() === 2) {
    expect(await send('/')).toBe('one page')
    await new Promise(setImmediate)
  }
})

test('variants are stored separately, and a POST removes them all', async () => {
  const { send, requests } = await serve(({ headers }, response) => {
    response.setHeader('cache-control', 'max-age=60')
    response.setHeader('vary', 'accept-language')
    response.end(headers['accept-language'])
  })
  for (let i = 0; i < 2; i++)
    for (const language of ['it', 'no'])
      expect(await send('/', { 'accept-language': language })).toBe(language)
  expect(requests()).toBe(2)
  await send('/', {}, 'HEAD')
  expect(requests()).toBe(3)
  await send('/', {}, 'POST')
  for (const language of ['it', 'no']) expect(await send('/', { 'accept-language': language })).toBe(language)
  expect(requests()).toBe(6)
})

/** A generous timeout, since the machine may be busy. */
const patient = { timeout: 10_000 }

/** Creates a request for a language and its response, as undici passes them to a store. */
function variant(language: string) {
  const headers = { 'accept-language': language }
  const key = { origin: 'http://origin.test', method: 'GET', path: '/', headers }
  const now = Date.now()
  const times = { cachedAt: now, staleAt: now + 60_000, deleteAt: now + 120_000 }
  return { key, value: { statusCode: 200, statusMessage: 'OK', headers: {}, vary: headers, ...times } }
}

test.each(['shared', 'not shared'])(
  'concurrently stored variants stay separate when memory is %s',
  async (memory) => {
    const bucket = cluster.bucket(`http-${++stores}`)
    const seen =
      memory === 'shared' ? bucket : Object.assign(Object.create(bucket), { getSync: () => undefined })
    // Two stores, as two threads would have.
    const both = [undiciStore(seen), undiciStore(seen)] as const
    const languages = Array.from({ length: 20 }, (_, i) => `language ${i}`)
    // Together, the bodies exceed the maximum value size.
    const bodyOf = (language: string) => language.padEnd(100_000)
    for (const [i, language] of languages.entries()) {
      const { key, value } = variant(language)
      both[i % 2]?.createWriteStream(key, value)?.end(bodyOf(language))
    }
    const other = undiciStore(seen)
    for (const language of languages)
      await expect
        .poll(async () => String((await other.get(variant(language).key))?.body), patient)
        .toBe(bodyOf(language))
    await both[0].delete(variant('any').key)
    for (const language of languages) expect(await other.get(variant(language).key)).toBeUndefined()
  },
)

test('variants that an earlier version stored in one value are found', async () => {
  const bucket = cluster.bucket(`http-${++stores}`)
  const stored = ['it', 'no'].map((language) => {
    return { ...variant(language).value, method: 'GET', body: Buffer.from(language) }
  })
  await bucket.put('http://origin.test/', stored)
  const store = undiciStore(bucket)
  for (const language of ['it', 'no'])
    expect(String((await store.get(variant(language).key)).body)).toBe(language)
  expect(await store.get(variant('de').key)).toBeUndefined()
  store.createWriteStream(variant('de').key, variant('de').value)?.end('de')
  await expect
    .poll(async () => String((await undiciStore(bucket).get(variant('de').key))?.body), patient)
    .toBe('de')
})

test('an unchanged response is revalidated, and an oversized one is passed through', async () => {
  const { send, requests } = await serve(({ url, headers }, response) => {
    response.setHeader('cache-control', url === '/long' ? 'max-age=60' : 'max-age=0, stale-if-error=60')
    response.setHeader('etag', '"1"')
    if (headers['if-none-match'] === '"1"') response.statusCode = 304
    response.end(response.statusCode === 304 ? undefined : 'x'.repeat(url === '/long' ? 1_500_000 : 10))
  })
  for (let i = 0; i < 2; i++) expect(await send('/')).toBe('x'.repeat(10))
  for (let i = 0; i < 2; i++) expect((await send('/long')).length).toBe(1_500_000)
  expect(requests()).toBe(4)
})

test('a response that the bucket refuses is passed through, with one process warning', async () => {
  const warnings: Error[] = []
  const onWarning = (warning: Error) => warnings.push(warning)
  process.on('warning', onWarning)
  onTestFinished(() => void process.off('warning', onWarning))
  const { send, requests } = await serve(
    (_, response) => {
      response.setHeader('cache-control', 'max-age=60')
      response.end('x'.repeat(2_000_000))
    },
    { bodyBytesMax: 3_000_000 },
  )
  const codes = () => warnings.map((warning) => (warning as { code?: string }).code)
  for (const count of [1, 2]) {
    expect((await send('/')).length).toBe(2_000_000)
    expect(requests()).toBe(count)
    await expect.poll(codes, patient).toEqual(['value-too-large'])
  }
})

test('requests still succeed after the cluster is closed', async () => {
  const own = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
  const { send, requests } = await serve(
    (_, response) => {
      response.setHeader('cache-control', 'max-age=60')
      response.end('page')
    },
    {},
    own,
  )
  await send('/')
  await own.close()
  for (let i = 0; i < 2; i++) expect(await send('/')).toBe('page')
  expect(requests()).toBeGreaterThanOrEqual(2)
})
