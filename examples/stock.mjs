// Keeps two related keys consistent with a transaction: a product's stock and an order change together, or
// neither does.
// Run it with: node examples/stock.mjs

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { Cluster, RingspunError } from 'ringspun'

const dir = mkdtempSync(join(tmpdir(), 'ringspun-stock-'))
const cluster = await Cluster.open({ dir })
const stock = cluster.bucket('stock')
const orders = cluster.bucket('orders')

/** Returns the order, or undefined if too few items are left. A second call finds the order of the first. */
async function sell(product, id, quantity) {
  const keys = [
    [stock, product],
    [orders, id],
  ]
  const { values } = await cluster.update(keys, ([left, order]) =>
    order === undefined && left >= quantity ? [left - quantity, { product, quantity }] : undefined,
  )
  return values[1]
}

/** Every call here is idempotent, so it is safe to retry after any error, even an indeterminate one. */
async function retry(call) {
  for (let tries = 1; ; tries++) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof RingspunError) || tries === 100) throw error
      await wait(50)
    }
  }
}

await retry(() => stock.put('lamp', 50))
console.log(
  '60 customers want one of 50 lamps each, and all click twice at once, while two nodes are killed.',
)
const customers = Array.from({ length: 60 }, async (_, customer) => {
  const click = () => retry(() => sell('lamp', `order ${customer}`, 1))
  const [first, second] = await Promise.all([click(), click()])
  if (customer === 10 || customer === 30) cluster.faults.kill(customer / 10)
  return first ?? second
})
const sold = (await Promise.all(customers)).filter(Boolean).length
const count = await retry(() => orders.count())
const { value: left } = await retry(() => stock.get('lamp'))
console.log(`${sold} customers have a lamp, there are ${count} orders, and ${left} lamps are left.`)

await cluster.close()
rmSync(dir, { recursive: true, force: true })
