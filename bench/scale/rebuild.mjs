// How much does rebuilding an empty node slow requests down (Dynamo 6.5)? Measures puts at a steady rate,
// second by second, before, while and after one of four nodes fetches three quarters of all objects from the
// others. The options are `--rate 2000` and `--objects 200000`. During the first seconds, V8 is compiling the
// code of the new thread.

import { seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/index.js'
import { diskDirectory, offer, table } from '../tools.mjs'

const atOnce = 5_000
const lost = 2
/** Lets the nodes flush, as in a cluster that has run for a while. */
const restMs = 15_000
const secondsMax = 120

export async function run({ seconds, options }) {
  const objects = Number(options.objects ?? 200_000)
  const perSecond = Number(options.rate ?? 2_000)
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await Cluster.open({ dir: `${dir}/ringspun`, nodes: 4, dw: 0, log: () => {} })
  const bucket = cluster.bucket('default', { conflicts: 'last-write-wins' })
  const names = Array.from({ length: objects }, (_, i) => `user${String(i).padStart(8, '0')}`)
  const value = Buffer.alloc(200, 'x')
  const random = seededRandom(1)
  const results = []
  const measure = async (when, lasting) => {
    const found = await offer(
      () => bucket.put(names[Math.floor(random() * objects)], value),
      perSecond,
      lasting,
      results.length,
    )
    const { complete, objects: there } = cluster.status().nodes[lost - 1]
    results.push({ when, ...found, there, complete })
    return complete
  }
  try {
    for (let at = 0; at < objects; at += atOnce)
      await bucket.putMany(names.slice(at, at + atOnce).map((name) => [name, value]))
    await new Promise((resolve) => setTimeout(resolve, restMs))
    await measure('to warm up', seconds)
    await measure('before', seconds)
    await cluster.faults.wipe(lost)
    // During the first seconds, the status may still describe the previous incarnation.
    for (let second = 1; second < secondsMax; second++)
      if ((await measure(`second ${second}`, 1)) && second > 2) break
    await measure('after', seconds)
  } finally {
    await cluster.close()
    remove()
  }
  table(
    results.map((one) => ({
      when: one.when,
      'puts/s': one.perSecond,
      failed: one.failed,
      'p50 µs': one.p50,
      'p99 µs': one.p99,
      'p99.9 µs': one.p999,
      'objects on the node': one.there,
      complete: one.complete ? 'yes' : 'no',
    })),
  )
  return results
}
