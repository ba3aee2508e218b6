// Smoke tests for the adapters that have no single-file program in docs/guides/adapters.md: Keyv's
// namespaces, Fastify sessions, Next.js, and the Redis tier and the JetStream home if their servers are
// installed.
// scripts/package/check-adapters.mjs runs it with the oldest and the newest libraries.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { connect } from '@nats-io/transport-node'
import fastify from 'fastify'
import * as ioredis from 'ioredis'
import Keyv from 'keyv'
import { createClient } from 'redis'
import { Cluster } from 'ringspun'
import { jetstream } from 'ringspun/jetstream'
import { keyvStore } from 'ringspun/keyv'
import { redisTier } from 'ringspun/redis'
import { sessionStore } from 'ringspun/session'
import { nextRows } from './next-rows.mjs'

// ioredis 5.0 has no named exports for ES modules.
const Redis = ioredis.Redis ?? ioredis.default

/** A port that was free a moment ago. */
async function freePort() {
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address()
  server.close()
  await once(server, 'close')
  return port
}

/** Keyv 6 decides from a store's methods how it clears a namespace. */
async function keyvNamespaces() {
  const cluster = await Cluster.open()
  const stores = [cluster.cache('keyv'), cluster.bucket('keyv')]
  const results = []
  for (const source of [...stores, ...stores.map(async (store) => store)]) {
    const [ann, bob] = ['ann', 'bob'].map((namespace) => new Keyv({ store: keyvStore(source), namespace }))
    await Promise.all([ann.set('city', 'Oslo'), bob.set('city', 'Rome')])
    await ann.clear()
    results.push((await ann.get('city')) === undefined && (await bob.get('city')) === 'Rome')
    results.push(await staysApart(keyvStore(source)))
  }
  await cluster.close()
  return results.every(Boolean)
}

/** Whether a second Keyv instance on one store is refused, or has its own keys. */
async function staysApart(store) {
  const users = new Keyv({ store, namespace: 'users' })
  await users.set('17', 'ann')
  try {
    await new Keyv({ store, namespace: 'orders' }).set('17', 'lamp')
  } catch (error) {
    if (error.code !== 'option-invalid') throw error
  }
  return (await users.get('17')) === 'ann'
}

async function fastifySessions() {
  const cluster = await Cluster.open()
  const app = fastify()
  await app.register(fastifyCookie)
  const store = sessionStore(cluster.bucket('sessions'))
  await app.register(fastifySession, { store, secret: 's'.repeat(32), cookie: { secure: false } })
  app.get('/', ({ session }) => {
    session.views = (session.views ?? 0) + 1
    return `${session.views}`
  })
  const first = await app.inject({ url: '/' })
  const second = await app.inject({ url: '/', headers: { cookie: first.headers['set-cookie'] } })
  await app.close()
  await cluster.close()
  return second.body === '2'
}

async function nextCaches() {
  const rows = await nextRows('next')
  return (
    rows.length > 10 && rows.every(({ own, ours, documented }) => own === ours || documented !== undefined)
  )
}

/**
 * Runs a private server on loopback for the duration of `use`. The server exits if its port is taken, which
 * is checked so that no client reaches an unrelated server.
 */
async function withServer(command, argsFor, use) {
  if (spawnSync(command, ['--version']).status !== 0) return undefined
  const port = await freePort()
  const server = spawn(command, argsFor(port), { stdio: ['ignore', 'pipe', 'pipe'] })
  let log = ''
  for (const stream of [server.stdout, server.stderr]) stream.on('data', (chunk) => (log += chunk))
  const ended = once(server, 'exit')
  try {
    for (let tries = 0; !/Ready to accept connections|Listening for client connections/.test(log); tries++) {
      if (server.exitCode !== null || tries === 1_200) throw new Error(`${command} did not start: ${log}`)
      await sleep(50)
    }
    return await use(port)
  } finally {
    server.kill()
    await ended
  }
}

const redisArguments = (port) => `--port ${port} --bind 127.0.0.1 --save  --appendonly no`.split(' ')

/** Checks that a value set on one host reaches another through Redis. */
const tierOf = (open) => () =>
  withServer('redis-server', redisArguments, async (port) => {
    const clients = await Promise.all([open(port), open(port)])
    const clusters = await Promise.all([Cluster.open(), Cluster.open()])
    const caches = clusters.map((cluster, index) =>
      cluster.cache('users', { ttl: 60_000, tier: redisTier(clients[index], { prefix: 'users:' }) }),
    )
    await caches[0].set('ann', 'Oslo')
    const found = await caches[1].getOrSet('ann', () => 'loaded')
    await Promise.all(clusters.map((cluster) => cluster.close()))
    for (const client of clients) (client.destroy ?? client.disconnect).call(client)
    return found === 'Oslo'
  })

const natsArguments = (port) => `--jetstream --store_dir ./nats --addr 127.0.0.1 --port ${port}`.split(' ')

const buckets = () =>
  withServer('nats-server', natsArguments, async (port) => {
    const open = (host) => {
      const home = jetstream({ name: 'shop', host, connect: () => connect({ servers: `127.0.0.1:${port}` }) })
      return Cluster.open({ dir: `./data-${host}`, home, conflicts: 'last-write-wins' })
    }
    const clusters = [await open('a'), await open('b')]
    const [here, there] = clusters.map((cluster) =>
      cluster.bucket('carts', { conflicts: 'siblings', home: 'all' }),
    )
    await here.put('ann', 'milk', { home: true })
    const { value } = await there.get('ann', { home: true })
    await Promise.all(clusters.map((cluster) => cluster.close()))
    return value === 'milk'
  })

const parts = {
  keyv: keyvNamespaces,
  '@fastify/session': fastifySessions,
  next: nextCaches,
  ioredis: tierOf(async (port) => new Redis({ port, host: '127.0.0.1' })),
  redis: tierOf(async (port) => {
    const client = createClient({ url: `redis://127.0.0.1:${port}` })
    await client.connect()
    return client
  }),
  jetstream: buckets,
}
const said = []
for (const [name, work] of Object.entries(parts)) {
  const isRight = await work()
  if (isRight === false) throw new Error(`${name} failed its check`)
  said.push(isRight === undefined ? `${name} skipped (its server is not installed)` : name)
}
process.stdout.write(`${said.join(', ')}\n`)
process.exit()
