// One host of a small shop. With the address of a NATS server in NATS_URL, it shares its state with the other
// hosts. The routes are the same either way. run.mjs starts the hosts and visits them.

import { readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { promisify } from 'node:util'
import session from 'express-session'
import { Cluster } from 'ringspun'
import { expressRateLimitStore } from 'ringspun/rate-limit'
import { sessionStore } from 'ringspun/session'

// PRICE_FILE stands in for a database that all hosts can reach.
const { DATA_DIR, NATS_URL, PRICE_FILE, SESSION_SECRET } = process.env

async function natsHome() {
  const { connect } = await import('@nats-io/transport-node')
  const { jetstream } = await import('ringspun/jetstream')
  // A container's disk goes with it, so the last uploads may use most of a grace period of 30 seconds.
  return jetstream({
    name: 'shop',
    closeTimeoutMs: 25_000,
    connect: () => connect({ servers: NATS_URL, timeout: 2_000 }),
  })
}

const cluster = await Cluster.open({
  dir: DATA_DIR,
  home: NATS_URL ? await natsHome() : undefined,
})
const home = NATS_URL ? 'all' : 'none'

const exact = (name) => cluster.bucket(name, { exact: true, home })
const [names, stats] = [exact('names'), exact('stats')]
const prices = cluster.cache('prices', { ttl: 3_600_000, home })
const limiter = expressRateLimitStore(exact('limits'))
limiter.init({ windowMs: 600_000 })
const store = sessionStore(exact('sessions'))
const loadSession = promisify(
  session({ store, secret: SESSION_SECRET, resave: false, saveUninitialized: false }),
)
const subscription = await cluster.subscribe('news')
const news = []

const routes = {
  login: (user, { session }) => Object.assign(session, { user, cart: [] }).user,
  add: (item, { session }) => session.cart.push(item),
  me: (_, { session }) => session.user,
  logout: (_, { session }) => promisify(session.destroy).call(session),
  search: async (_, { socket }) => (await limiter.increment(socket.remoteAddress)).totalHits <= 10,
  visit: () => stats.counter('visits').add(1),
  async register(name) {
    try {
      await names.put(name, { since: new Date() }, { condition: 'absent' })
      return true
    } catch (error) {
      if (error.code === 'condition-failed') return false
      throw error
    }
  },
  price: () => prices.getOrSet('lamp', readPrice, { tags: ['catalog'] }),
  // Without the lock, two requests could read the same price, and one increase would be lost.
  raise: () => cluster.lock('prices', raisePrice, { home, timeout: 60_000 }),
  announce: (text) => cluster.publish('news', text, { home }),
  news: () => news,
}

async function readPrice() {
  return Number(await readFile(PRICE_FILE, 'utf8'))
}

async function raisePrice() {
  await writeFile(PRICE_FILE, String((await readPrice()) + 1))
  await prices.invalidate('catalog')
}

const server = createServer(async (request, response) => {
  const [, route, argument] = request.url.split('/')
  if (!Object.hasOwn(routes, route)) return response.writeHead(404).end()
  try {
    await loadSession(request, response)
    response.end(JSON.stringify((await routes[route](argument, request)) ?? null))
  } catch (error) {
    response.writeHead(500).end(error.message)
  }
})
await cluster.ready()
server.listen(0, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`))
process.once('SIGTERM', () => server.close(() => cluster.close()))
for await (const { message } of subscription) news.push(String(message))
