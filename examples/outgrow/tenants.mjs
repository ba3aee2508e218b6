// Tenants are split over two homes on one NATS cluster, and one tenant then moves. Here, the hosts are
// clusters in one process. The program leaves the streams example-east-0 and example-west-0 behind.
// Run it with: node examples/outgrow/tenants.mjs NATS_HOST:PORT

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@nats-io/transport-node'
import { Cluster } from 'ringspun'
import { jetstream } from 'ringspun/jetstream'

const servers = process.argv.slice(2)
if (servers.length === 0) throw new Error('pass the address of a NATS server')
const root = mkdtempSync(join(tmpdir(), 'ringspun-'))
process.once('exit', () => rmSync(root, { recursive: true, force: true }))

async function openHost(name) {
  const home = jetstream({ name: `example-${name}`, connect: () => connect({ servers }) })
  const cluster = await Cluster.open({
    dir: mkdtempSync(join(root, name)),
    timeout: 30_000,
    home,
  })
  await cluster.ready()
  return cluster
}
const ordersOn = (cluster, tenant) => cluster.bucket(`${tenant}-orders`, { exact: true, home: 'all' })

// In production, the load balancer has this table, and each home has several hosts.
const homeOf = { acme: 'east', bolt: 'east', cask: 'west' }
const [east, west] = await Promise.all(['east', 'west'].map(openHost))
const orders = (tenant) => ordersOn({ east, west }[homeOf[tenant]], tenant)

for (const tenant of Object.keys(homeOf)) {
  await orders(tenant).put('paid', `a lamp for ${tenant}`)
  await orders(tenant).put('reserved', 'a chair', { ttl: 3_600_000 })
}
console.log(`Bolt lives in the east. The west has ${await ordersOn(west, 'bolt').count()} of its orders.`)

// The tenant's traffic must have stopped by now. A host that starts afterwards lists all its keys.
const mover = await openHost('east')
const [from, to] = [ordersOn(mover, 'bolt'), ordersOn(west, 'bolt')]
for await (const key of from.keys()) {
  const { value, expiresAt } = await from.get(key)
  if (value !== undefined) await to.put(key, value, { expiresAt: expiresAt || undefined, home: true })
}
homeOf.bolt = 'west'
console.log(`Bolt moves to the west, and the east deletes ${await from.clear()} orders.`)

const [paid, reserved] = await orders('bolt').getMany(['paid', 'reserved'])
console.log(`The west has ${paid.value}. The reservation still expires: ${reserved.expiresAt > Date.now()}.`)
console.log(`The east still has ${(await orders('acme').get('paid')).value}.`)
await Promise.all([east, west, mover].map((cluster) => cluster.close()))
