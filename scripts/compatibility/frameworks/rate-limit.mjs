// Compares the in-memory stores of express-rate-limit and @fastify/rate-limit with ringspun/rate-limit, over
// HTTP.
import { setTimeout as sleep } from 'node:timers/promises'
import fastifyRateLimit from '@fastify/rate-limit'
import express from 'express'
import { MemoryStore, rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { Cluster } from 'ringspun'
import { expressRateLimitStore, fastifyRateLimitStore } from 'ringspun/rate-limit'

export const name = 'rate limits'

/** Formats the status of a response and its rate limit headers. */
function shown(status, headers) {
  const told = Object.entries(headers).filter(([key]) => key.includes('ratelimit') || key === 'retry-after')
  const values = told.map(([key, value]) => `${key.replace(/^(x-)?ratelimit-/, '')} ${value}`)
  return [status, ...values].join(' ')
}

const get = (count, path = '/') => Array(count).fill(path)

/**
 * Requests the paths in order. A number is a pause in milliseconds, and a function is called with the
 * limiter. `/fails` responds with 500.
 */
async function visitExpress(store, options, paths, more = () => []) {
  const app = express()
  const warnings = new Set()
  const note = (error) => warnings.add(error.code ?? error.message)
  const limiter = rateLimit({ limit: 2, store: store(), logger: { warn: note, error: note }, ...options })
  app.use(limiter, ...more(note))
  app.get('/{*path}', (request, response) => response.status(request.path === '/fails' ? 500 : 200).end())
  const server = app.listen(0, '127.0.0.1')
  await new Promise((resolve) => server.once('listening', resolve))
  const seen = []
  const visit = async (path) => {
    if (typeof path === 'number') return void (await sleep(path))
    if (typeof path === 'function') return void seen.push(await path(limiter))
    const { status, headers } = await fetch(`http://127.0.0.1:${server.address().port}${path}`)
    const all = Object.fromEntries(headers)
    // This header depends on when the test starts.
    delete all['x-ratelimit-reset']
    seen.push(shown(status, all))
    // A skipped hit is subtracted only after the response was sent.
    await sleep(20)
  }
  for (const path of paths) await (Array.isArray(path) ? Promise.all(path.map(visit)) : visit(path))
  server.close()
  server.closeAllConnections()
  return [...(paths.some(Array.isArray) ? seen.sort() : seen), ...warnings].join(', ')
}

const told = (counted) =>
  counted ? `${counted.totalHits} until ${Math.round((counted.resetTime - Date.now()) / 1000)} s` : 'none'

const expressOptions = [
  ['limit', (store) => visitExpress(store, {}, get(3))],
  ['windowMs', (store) => visitExpress(store, { windowMs: 1_000 }, [...get(3), 1_100, '/'])],
  ['windowMs: 0', (store) => visitExpress(store, { windowMs: 0, limit: 1, validate: false }, get(3))],
  ...['draft-6', 'draft-7', 'draft-8'].map((standardHeaders) => [
    `standardHeaders: '${standardHeaders}'`,
    (store) => visitExpress(store, { standardHeaders, legacyHeaders: false }, get(3)),
  ]),
  [
    'skipSuccessfulRequests',
    (store) => visitExpress(store, { skipSuccessfulRequests: true }, [...get(3), ...get(3, '/fails')]),
  ],
  [
    'skipFailedRequests',
    (store) => visitExpress(store, { skipFailedRequests: true }, [...get(3, '/fails'), ...get(3)]),
  ],
  [
    'the window after a hit was taken back',
    (store) =>
      visitExpress(store, { skipFailedRequests: true, windowMs: 3_000, standardHeaders: true }, [
        '/fails',
        2_000,
        '/',
        1_100,
        '/',
      ]),
  ],
  [
    'keyGenerator',
    (store) =>
      visitExpress(store, { keyGenerator: ({ path }) => path.repeat(5_000) }, [...get(2, '/ann'), '/bob']),
  ],
  [
    'getKey, resetKey',
    (store) =>
      visitExpress(store, { keyGenerator: () => 'ann' }, [
        async ({ getKey }) => told(await getKey('ann')),
        ...get(3),
        async ({ getKey }) => told(await getKey('ann')),
        async ({ resetKey }) => String(await resetKey('ann')),
        '/',
      ]),
  ],
  ['requests at the same time', (store) => visitExpress(store, { limit: 10 }, [get(20)])],
  [
    'two limits on one request, each with a bucket',
    (store) =>
      visitExpress(store, {}, get(2), (note) => [
        rateLimit({ limit: 1, store: store(), logger: { warn: note, error: note } }),
      ]),
  ],
]

/** Requests the paths from a Fastify application, some of whose routes have their own limits. */
async function visitFastify(store, options, paths, route = {}) {
  const app = fastify()
  await app.register(fastifyRateLimit, { max: 2, ...options, ...(store && { store: store() }) })
  app.get('/', async () => 'ok')
  app.get('/other', async () => 'ok')
  for (const path of ['/one', '/two'])
    app.get(path, { config: { rateLimit: { max: 1, ...route } } }, async () => 'ok')
  const limits = [app.createRateLimit({ max: 1 }), app.createRateLimit({ max: 1 })]
  app.get('/by-hand', async (request) => {
    const seen = []
    for (const limit of limits)
      for (const how of [{}, { increment: false }, { refund: true }, {}, {}]) {
        const { isExceeded, remaining } = await limit(request, how)
        seen.push(`${remaining}${isExceeded ? '!' : ''}`)
      }
    return seen.join(' ')
  })
  const seen = []
  for (const path of paths) {
    if (typeof path === 'number') {
      await sleep(path)
      continue
    }
    const { statusCode, headers, body } = await app.inject(path)
    seen.push(path === '/by-hand' ? body : shown(statusCode, headers))
  }
  await app.close()
  return seen.join(', ')
}

const fastifyOptions = [
  ['max', (store) => visitFastify(store, {}, [...get(3), '/other'])],
  ['max: 0', (store) => visitFastify(store, { max: 0 }, get(1))],
  ['timeWindow', (store) => visitFastify(store, { timeWindow: 1_000 }, [...get(3), 1_100, '/'])],
  ['timeWindow: 0', (store) => visitFastify(store, { timeWindow: 0, max: 1 }, get(3))],
  ['ban', (store) => visitFastify(store, { ban: 1 }, get(4))],
  [
    'continueExceeding',
    (store) =>
      visitFastify(store, { continueExceeding: true, timeWindow: 2_000 }, [
        ...get(2),
        1_200,
        '/',
        1_200,
        '/',
      ]),
  ],
  ['exponentialBackoff', (store) => visitFastify(store, { exponentialBackoff: true }, get(5))],
  [
    'exponentialBackoff, after one timeWindow',
    (store) => visitFastify(store, { exponentialBackoff: true, timeWindow: 1_000 }, [...get(4), 1_100, '/']),
    'An `exponentialBackoff` lasts for the time stated in the response',
  ],
  ['enableDraftSpec', (store) => visitFastify(store, { enableDraftSpec: true }, get(3))],
  ['keyGenerator', (store) => visitFastify(store, { keyGenerator: ({ url }) => url }, [...get(2), '/other'])],
  ['config.rateLimit of a route', (store) => visitFastify(store, {}, ['/one', '/one', '/two', '/'])],
  ['groupId', (store) => visitFastify(store, {}, ['/one', '/two'], { groupId: 'both' })],
  ['createRateLimit, increment: false, refund', (store) => visitFastify(store, {}, ['/by-hand'])],
  [
    'cache',
    (store) => visitFastify(store, { cache: 1, keyGenerator: ({ url }) => url }, ['/', '/', '/other', '/']),
    'The `cache` option has no effect',
  ],
]

export async function rows() {
  const cluster = await Cluster.open({ nodes: 3, conflicts: 'last-write-wins', log: () => {} })
  let buckets = 0
  const bucket = () =>
    cluster.bucket(`limits-${++buckets}`, { conflicts: 'last-write-wins', durability: 'memory' })
  const table = []
  for (const [option, see, documented] of expressOptions) {
    const own = await see(() => new MemoryStore())
    const ours = await see(() => expressRateLimitStore(bucket()))
    table.push({ option: `express-rate-limit ${option}`, own, ours, documented })
  }
  for (const [option, see, documented] of fastifyOptions) {
    const own = await see(undefined)
    const ours = await see(() => fastifyRateLimitStore(bucket()))
    table.push({ option: `@fastify/rate-limit ${option}`, own, ours, documented })
  }
  await cluster.close()
  return table
}
