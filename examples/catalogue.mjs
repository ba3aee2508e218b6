// A product catalog in which reads need one replica and writes need all three (Dynamo, section 6). Reads are
// as fast as possible, and still never stale.
// Run it with: node examples/catalogue.mjs

import { Cluster } from 'ringspun'

const cluster = await Cluster.open()
const products = cluster.bucket('products', { conflicts: 'last-write-wins', n: 3, r: 1, w: 3 })
const count = 20_000
const edition = (price) => Array.from({ length: count }, (_, i) => [`product ${i}`, { price }])

// A large batch can exceed the default timeout on a busy machine.
const bulk = { timeout: 60_000 }

await products.putMany(edition(10), bulk)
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
await products.putMany(edition(12), bulk)
const seconds = (performance.now() - started) / 1000
isRefreshing = false
await Promise.all(customers)
console.log(
  `Look: the refresh took ${seconds.toFixed(2)} s, during ${reads} reads, of which ${missing} found nothing.`,
)

const allKeys = edition().map(([key]) => key)
const prices = (await products.getMany(allKeys, bulk)).map(({ value }) => value.price)
console.log(`After it, ${prices.filter((price) => price !== 12).length} products have an old price.`)

console.log('\nThe trade-off: while one node is isolated, reads continue, but no write is acknowledged.')
cluster.faults.isolate(2)
console.log('Read:', (await products.get('product 1')).value)
const change = (options) => products.put('product 1', { price: 15 }, options)
const { outcome } = await change({ timeout: 1000 }).catch((error) => error)
console.log(`Write: ${outcome}, because one replica did not respond.`)
cluster.faults.heal()
await change()
console.log('The node is back, and the retried write succeeds:', (await products.get('product 1')).value)

await cluster.close()
