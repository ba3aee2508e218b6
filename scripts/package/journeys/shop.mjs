// An application with default options. Without arguments, it runs until Ctrl+C. With arguments, it adds each
// of them to a cart at once, as concurrent clients would, and prints the items that were kept.

import { Cluster } from 'ringspun'

const cluster = await Cluster.open({ dir: './data' })
const items = process.argv.slice(2)
if (items.length === 0) {
  await cluster.bucket('users').put('ann', { city: 'Oslo' })
  process.once('SIGINT', () => cluster.close())
  console.log('ready')
} else {
  const carts = cluster.bucket('carts')
  await Promise.all(items.map((item) => carts.update('ann', (cart) => [...cart, item])))
  console.log(...(await carts.get('ann')).value.sort())
  await cluster.close()
}
