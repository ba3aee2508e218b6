// Keeps two related keys consistent without a transaction: a product's stock and an order. The write that
// takes the items also records the pending order in the stock. Every later step is idempotent, so any process
// that finds a pending order can complete it.
// Run it with: node examples/stock.mjs

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { Cluster, RingspunError } from 'ringspun'

const dir = mkdtempSync(join(tmpdir(), 'ringspun-stock-'))
const cluster = await Cluster.open({ dir })
const stock = cluster.bucket('stock', { exact: true })
const orders = cluster.bucket('orders', { exact: true })

/** Returns false if too few items are left. `id` identifies the order, which makes the call idempotent. */
async function sell(product, id, quantity) {
  const { value } = await stock.update(product, async ({ left, open }) => {
    // A finished order is no longer in `open`. If it finishes after this check, the update is retried.
    if (id in open || (await orders.get(id)).value !== undefined || left < quantity) return undefined
    return { left: left - quantity, open: { ...open, [id]: quantity } }
  })
  if (id in value.open) await finish(product, id, value.open[id])
  return (await orders.get(id)).value !== undefined
}

/** Writes the order, then removes it from the pending orders. Both steps are safe to repeat. */
async function finish(product, id, quantity) {
  await orders.put(id, { product, quantity })
  await stock.update(product, ({ left, open: { [id]: done, ...open } }) => done && { left, open })
}

/** Completes orders that other processes left pending. Call it at startup and about once a minute. */
async function finishAll(product) {
  const { value } = await stock.get(product)
  for (const [id, quantity] of Object.entries(value.open)) await finish(product, id, quantity)
}

/** Every step is idempotent, so it is safe to retry after any error, even an indeterminate one. */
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

await stock.put('lamp', { left: 50, open: {} })
console.log(
  '60 customers want one of 50 lamps each, and all click twice at once, while two nodes are killed.',
)
const customers = Array.from({ length: 60 }, async (_, customer) => {
  const click = () => retry(() => sell('lamp', `order ${customer}`, 1))
  const [first, second] = await Promise.all([click(), click()])
  if (customer === 10 || customer === 30) cluster.faults.kill(customer / 10)
  return first || second
})
const sold = (await Promise.all(customers)).filter(Boolean).length
const count = await retry(() => orders.count())
const { value } = await retry(() => stock.get('lamp'))
console.log(`${sold} customers have a lamp, there are ${count} orders, and the stock is`, value)

console.log('\nTwo lamps come back. A process reserves one, and exits before it writes the order.')
await retry(() => stock.update('lamp', ({ open }) => ({ left: 1, open: { ...open, 'order 99': 1 } })))
console.log('Order 99:', (await retry(() => orders.get('order 99'))).value)
await retry(() => finishAll('lamp'))
console.log('The next process completes it:', (await orders.get('order 99')).value)

await cluster.close()
rmSync(dir, { recursive: true, force: true })
