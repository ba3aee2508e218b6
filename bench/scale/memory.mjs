// What is the memory overhead of an object on each replica, beyond its key and value? The bucket is kept in
// memory, and keys have 20 bytes including the bucket's name.

import { Cluster } from '../../dist/index.js'
import { table } from '../tools.mjs'

const keys = 100_000
const keyOf = (i) => `user${String(i).padStart(8, '0')}`
/** The internal key: `default`, NUL and the key. */
const keyBytes = 'default\0'.length + keyOf(0).length

export async function run() {
  const results = []
  for (const bytes of [10, 100, 1024]) {
    const cluster = await Cluster.open({ conflicts: 'siblings', nodes: 3, n: 3, r: 2, w: 3, log: () => {} })
    await cluster
      .bucket('default')
      .putMany(Array.from({ length: keys }, (_, i) => [keyOf(i), Buffer.alloc(bytes, 'x')]))
    // Nodes publish the counters 20 times a second.
    await new Promise((resolve) => setTimeout(resolve, 200))
    const { nodes } = cluster.status()
    const objects = nodes.reduce((sum, node) => sum + node.objects, 0)
    const held = nodes.reduce((sum, node) => sum + node.bufferBytes, 0)
    // The index takes nine bytes per slot, and has more slots than objects.
    results.push({ bytes, objects, perObject: held / objects - keyBytes - bytes })
    await cluster.close()
  }
  table(
    results.map(({ bytes, objects, perObject }) => ({
      'value bytes': String(bytes),
      copies: objects.toLocaleString('en'),
      'in the buffer beyond key and value': perObject,
    })),
  )
  return results
}
