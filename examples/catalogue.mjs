// A product catalog in which reads need one replica and writes need all three (Dynamo, section 6). Reads are
// as fast as possible, and still never stale.
// Run it with: node examples/catalogue.mjs

import { Cluster } from 'ringspun'

const cluster = await Cluster.open({ nodes: 3 })
const products = cluster.bucket('products', { conflicts: 'last-write-wins', n: 3, r: 1, w: 3 })
const count = 20_000
const edition = (price) => Array.from({ length: count }, (_, i) => [`product ${i}`, { price }])

await products.putMany(edition(10))
console.log(`${count} products cost 10 each. While customers read, all of them get a new price.`)

let reads = 0
let missing = 0
let isRefreshing = true
async function customer() {
  while (isRefreshing) {
    const keys = Array.from({ length: 100 }, () => `product ${Math.floor(Math.random() * count)}`)
    const found = await products.getMany(keys)
    reads += found.length
    missing += found.filter(({ value }) => value === undefined).length
    // Reads from shared memory never yield to the event loop, so give the refresh a chance to run.
    await new Promise((resolve) => setImmediate(resolve))
  }
}
const customers = [customer(), customer()]
const started = performance.now()
await products.putMany(edition(12))
const seconds = (performance.now() - started) / 1000
isRefreshing = false
await Promise.all(customers)
console.log(
  `Look: the refresh took ${seconds.toFixed(2)} s, during ${reads} reads, of which ${missing} found nothing.`,
)

const prices = (await products.getMany(edition().map(([key]) => key))).map(({ value }) => value.price)
console.log(`After it, ${prices.filter((price) => price !== 12).length} products have an old price.`)

console.log('\nThe trade-off: while one node is isolated, reads continue, but no write is acknowledged.')
cluster.faults.isolate(2)
console.log('Read:', (await products.get('product 1')).value)
const change = () => products.put('product 1', { price: 15 }, { timeout: 1000 })
await change().catch(({ outcome }) => console.log(`Write: ${outcome}, because one replica did not respond.`))
cluster.faults.heal()
await change()
console.log('The node is back, and the retried write succeeds:', (await products.get('product 1')).value)

await cluster.close()
