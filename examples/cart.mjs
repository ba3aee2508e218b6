// A shopping cart that is always writable. Concurrent writes are kept as siblings until the application
// merges them (Dynamo, sections 4.4 and 6.3).
// Run it with: node examples/cart.mjs

import { setTimeout as wait } from 'node:timers/promises'
import { Cluster, RingspunError } from 'ringspun'

const cluster = await Cluster.open()
const carts = cluster.bucket('carts', { conflicts: 'siblings', n: 3, r: 2, w: 2 })
const merge = (versions) => [...new Set(versions.flat())].sort()

console.log('Ann adds milk on her phone and tea on her laptop, at the same time.')
await Promise.all([carts.put('ann', ['milk']), carts.put('ann', ['tea'])])
const seen = await carts.get('ann')
console.log(`Look: the cart has ${seen.values.length} versions, and no item is lost:`, merge(seen.values))

// The context says which versions this write replaces.
await carts.put('ann', merge(seen.values), { context: seen.context })
console.log(
  `After writing the merged cart with its context, it has ${(await carts.get('ann')).values.length} version.`,
)

let reads = 0
let divergent = 0
async function add(cart, item) {
  for (let tries = 1; ; tries++) {
    try {
      const { values, context } = await carts.get(cart)
      reads++
      if (values.length > 1) divergent++
      return await carts.put(cart, merge([...values, item]), { context })
    } catch (error) {
      // The coordinator may have crashed. Adding an item is idempotent, so it is safe to retry.
      if (!(error instanceof RingspunError) || tries === 10) throw error
    }
  }
}

console.log('\nFive robots put 40 items each into one cart, concurrently, while a node is killed.')
const robots = [1, 2, 3, 4, 5].map(async (robot) => {
  for (let item = 1; item <= 40; item++) {
    await add('robots', `item ${robot}.${item}`)
    if (robot === 1 && item === 20) cluster.faults.kill(2)
  }
})
await Promise.all(robots)
const items = merge((await carts.get('robots')).values)
console.log(`Look: ${divergent} of ${reads} reads saw more than one version.`)
console.log(`The cart has ${items.length} of 200 items.`)
const isBack = ({ node, state, generation }) => node === 2 && state === 'up' && generation > 1
while (!cluster.status().nodes.some(isBack)) await wait(50)
console.log('The node restarted automatically.')

await cluster.close()
