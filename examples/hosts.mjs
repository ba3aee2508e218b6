// Two hosts share carts through a NATS JetStream server. While the server is down, each host works on its
// own, and afterwards they converge. Here, the hosts are two clusters in one process.
// Run it with: node examples/hosts.mjs

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as wait } from 'node:timers/promises'
import { Cluster } from 'ringspun'

const dir = mkdtempSync(join(tmpdir(), 'ringspun-'))
process.once('exit', () => rmSync(dir, { recursive: true, force: true }))

/** Starts NATS on the loopback interface. Port -1 picks a free port. */
async function startServer(port) {
  const options = ['--jetstream', '--store_dir', join(dir, 'nats'), '--addr', '127.0.0.1', '--port', port]
  const server = spawn('nats-server', options, { stdio: ['ignore', 'ignore', 'pipe'] })
  await once(server, 'spawn')
  for await (const line of createInterface(server.stderr)) {
    const [, found] = /client connections on .*:(\d+)/.exec(line) ?? []
    if (found) return { server, port: found }
  }
}

async function prepare() {
  const { connect } = await import('@nats-io/transport-node')
  const { jetstream } = await import('ringspun/jetstream')
  return { connect, jetstream, ...(await startServer(-1)) }
}
const { connect, jetstream, server, port } = await prepare().catch(({ message }) => {
  console.log(`Install nats-server, @nats-io/transport-node and @nats-io/jetstream first: ${message}`)
  process.exit()
})

const openHost = (host) => {
  const home = jetstream({ name: 'shop', host, connect: () => connect({ servers: `127.0.0.1:${port}` }) })
  return Cluster.open({ dir: join(dir, host), home })
}
const hosts = await Promise.all(['oslo', 'rome'].map(openHost))
const merge = (a, b) => [...new Set([...a, ...b])].sort()
const [oslo, rome] = hosts.map((cluster) => cluster.bucket('carts', { home: 'all', merge }))

const viaHome = { home: true, timeout: 30_000 }
await oslo.put('ann', ['milk'], viaHome)
console.log('Ann adds milk in Oslo. Rome has:', (await rome.get('ann', viaHome)).value)

server.kill()
await once(server, 'exit')
await Promise.all([oslo.put('ann', ['tea']), rome.put('ann', ['jam'])])
console.log('\nThe server is down. Ann adds tea in Oslo, and jam in Rome.')
const carts = () => Promise.all([oslo, rome].map(async (bucket) => (await bucket.get('ann')).value))
console.log('Each host sees only its own new item:', await carts())

const { server: next } = await startServer(port)
while ((await carts()).some((cart) => cart.length < 3)) await wait(50)
console.log('\nThe server is back, and both hosts have everything:', await carts())
await Promise.all(hosts.map((cluster) => cluster.close()))
next.kill()
