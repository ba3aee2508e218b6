// Checks the types and `require` from a user's CommonJS program. scripts/package/check-package.mjs compiles
// this file next to an installed package, and runs the result.
import ringspun = require('ringspun')

const merge = (a: string[], b: string[]): string[] => [...new Set([...a, ...b])].sort()

async function main(): Promise<void> {
  const cluster: ringspun.Cluster = await ringspun.Cluster.open({ nodes: 3, memory: 16 * 1024 * 1024 })
  const carts: ringspun.Bucket<string[]> = cluster.bucket('carts', { merge })
  await Promise.all([carts.put('ann', ['tea']), carts.put('ann', ['jam'])])
  const items: string[] | undefined = (await carts.get('ann')).value
  await cluster.close()
  if (items?.join() !== 'jam,tea') throw new Error(`the cart is ${items}`)
}

void main()
