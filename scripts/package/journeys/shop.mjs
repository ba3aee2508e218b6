// An application with default options. Without arguments, it runs until Ctrl+C. With arguments, it adds each
// of them to the same version of a cart, as concurrent clients would, and prints the items that were kept.

import { Cluster } from 'ringspun'

const cluster = await Cluster.open({ dir: './data' })
const items = process.argv.slice(2)
if (items.length === 0) {
  await cluster.bucket('users').put('ann', { city: 'Oslo' })
  process.once('SIGINT', () => cluster.close())
  console.log('ready')
} else {
  const carts = cluster.bucket('carts')
  const { value, context } = await carts.get('ann')
  for (const item of items) await carts.put('ann', [...value, item], { context })
  console.log(...[...new Set((await carts.get('ann')).values.flat())].sort())
  await cluster.close()
}
