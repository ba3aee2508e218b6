// Compares undici's MemoryCacheStore with ringspun/undici behind its cache interceptor, over HTTP.
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from 'ringspun'
import { undiciStore } from 'ringspun/undici'
import { Agent, cacheStores, interceptors, request } from 'undici'

export const name = 'undici'

const cached = { 'cache-control': 'max-age=60' }

/**
 * Sends the requests in order. A number is a pause in milliseconds, and the requests in a nested list are
 * sent concurrently. `answer` returns the server's response. The result lists each response, and the number
 * of requests that reached the server.
 */
async function exchange(store, answer, requests, options = {}) {
  let asked = 0
  const server = createServer((incoming, response) => {
    const { status = 200, headers = cached, body = `answer ${asked + 1}` } = answer(incoming, asked)
    asked++
    response.writeHead(status, headers).end(incoming.method === 'HEAD' || status === 304 ? undefined : body)
  })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  const dispatcher = new Agent().compose(interceptors.cache({ store, ...options }))
  const seen = []
  const send = async ({ path = '/', method = 'GET', headers = {} }) => {
    const url = `http://127.0.0.1:${server.address().port}${path}`
    const { statusCode, headers: received, body } = await request(url, { dispatcher, method, headers })
    const text = await body.text()
    const shown = text.length > 100 ? `${text.length} characters` : text
    return [method === 'GET' ? '' : method, statusCode, shown, received.warning].filter(Boolean).join(' ')
  }
  for (const each of requests) {
    if (typeof each === 'number') await sleep(each)
    else if (Array.isArray(each)) await Promise.all(each.map(send))
    else seen.push(await send(each))
  }
  await dispatcher.close()
  server.close()
  return `${seen.join(', ')}; ${asked} asked`
}

const twice = [{}, {}]
const languages = ['it', 'no', 'de'].map((language) => ({ headers: { 'accept-language': language } }))
const byLanguage = ({ headers }) => ({
  headers: { ...cached, vary: 'Accept-Language' },
  body: headers['accept-language'] ?? 'none',
})
const withHeaders = (headers) => () => ({ headers })
/** A response that can be revalidated with its ETag. */
const tagged = (control) => (incoming) => ({
  headers: { 'cache-control': control, etag: '"1"' },
  status: incoming.headers['if-none-match'] === '"1"' ? 304 : 200,
})
const long = (length) => () => ({ body: 'x'.repeat(length) })

/** Each entry is [option, function that observes a store, quotation from the manual about a difference]. */
const options = [
  ['max-age', (store) => exchange(store, withHeaders({ 'cache-control': 'max-age=2' }), [{}, {}, 2_100, {}])],
  ['s-maxage', (store) => exchange(store, withHeaders({ 'cache-control': 's-maxage=60, max-age=0' }), twice)],
  [
    'Expires',
    (store) => exchange(store, withHeaders({ expires: new Date(Date.now() + 60_000).toUTCString() }), twice),
  ],
  ['no-store', (store) => exchange(store, withHeaders({ 'cache-control': 'no-store' }), twice)],
  ['cacheByDefault', (store) => exchange(store, withHeaders({}), twice, { cacheByDefault: 60 })],
  [
    "type: 'shared'",
    (store) => exchange(store, withHeaders({ 'cache-control': 'private, max-age=60' }), twice),
  ],
  [
    "type: 'private'",
    (store) =>
      exchange(store, withHeaders({ 'cache-control': 'private, max-age=60' }), twice, { type: 'private' }),
  ],
  [
    'methods',
    (store) =>
      exchange(store, () => ({}), [...twice, { method: 'HEAD' }, { method: 'HEAD' }], {
        methods: ['GET', 'HEAD'],
      }),
  ],
  ['origins', (store) => exchange(store, () => ({}), twice, { origins: ['http://other.test'] })],
  [
    'paths and queries',
    (store) =>
      exchange(
        store,
        () => ({}),
        ['/a', '/a?b=1', '/a?b=2', '/a', '/a?b=1'].map((path) => ({ path })),
      ),
  ],
  ['Vary', (store) => exchange(store, byLanguage, [...languages, ...languages, {}, {}])],
  [
    'Vary, responses at the same time',
    (store) => exchange(store, byLanguage, [languages, 300, ...languages]),
  ],
  ['Vary: *', (store) => exchange(store, withHeaders({ ...cached, vary: '*' }), twice)],
  [
    'Vary by other headers than before',
    (store) =>
      exchange(
        store,
        ({ headers }) => ({ headers: { ...cached, vary: headers.cookie ? 'cookie' : 'accept-language' } }),
        [
          ...languages,
          { headers: { cookie: 'a' } },
          { headers: { cookie: 'b' } },
          ...languages,
          { headers: { cookie: 'a' } },
        ],
      ),
  ],
  [
    'POST',
    (store) => exchange(store, byLanguage, [...languages, { method: 'POST' }, ...languages, ...languages]),
  ],
  ['ETag', (store) => exchange(store, tagged('max-age=2'), [{}, 2_100, {}, {}])],
  ['no-cache and ETag', (store) => exchange(store, tagged('no-cache'), twice)],
  [
    'stale-while-revalidate',
    (store) =>
      exchange(store, withHeaders({ 'cache-control': 'max-age=2, stale-while-revalidate=60' }), [
        {},
        2_100,
        {},
        300,
        {},
      ]),
  ],
  [
    'stale-if-error',
    (store) =>
      exchange(
        store,
        (_, asked) => ({
          headers: { 'cache-control': 'max-age=2, stale-if-error=60' },
          status: asked ? 500 : 200,
        }),
        [{}, 2_100, {}],
      ),
  ],
  [
    'only-if-cached',
    (store) =>
      exchange(store, () => ({}), [
        { headers: { 'cache-control': 'only-if-cached' } },
        {},
        { headers: { 'cache-control': 'only-if-cached' } },
      ]),
  ],
  [
    'no-cache of a request',
    (store) => exchange(store, () => ({}), [{}, { headers: { 'cache-control': 'no-cache' } }, {}]),
  ],
  ['a body without bytes', (store) => exchange(store, () => ({ body: '' }), twice)],
  ['a body of 1,000,000 bytes', (store) => exchange(store, long(1_000_000), twice)],
  [
    'maxEntrySize: 5 MiB',
    (store) => exchange(store, long(2_000_000), twice),
    'Response bodies larger than 1,000,000 bytes are not cached',
  ],
]

export async function rows() {
  const cluster = await Cluster.open({ nodes: 3, conflicts: 'last-write-wins', log: () => {} })
  const compared = options.map(async ([option, see, documented], index) => {
    const stores = [new cacheStores.MemoryCacheStore(), undiciStore(cluster.bucket(`http-${index}`))]
    const [own, ours] = await Promise.all(stores.map(see))
    return { option, own, ours, documented }
  })
  const table = await Promise.all(compared)
  // undici stores a response only after it has delivered it, so wait for the last ones.
  await sleep(500)
  await cluster.close()
  return table
}
