// Writes one round of changes to a directory for verdict.long.test.ts. As a program, it then crashes.

import { fileURLToPath } from 'node:url'
import { Cluster } from '../../../dist/ringspun.js'

export const bucketNames = ['latest', 'siblings', 'single']
const properties = { latest: { conflicts: 'last-write-wins' }, siblings: {}, single: { n: 1, w: 1, dw: 1 } }
const patient = { timeout: 50_000 }

/** Each round adds 20 keys to each bucket, and replaces or deletes some earlier ones. Returns the cluster. */
export async function writeRound(options, round) {
  const cluster = await Cluster.open({ conflicts: 'siblings', ...options, log() {} })
  for (const name of bucketNames) {
    const bucket = cluster.bucket(name, { w: options.nodes, dw: options.nodes, ...properties[name] })
    const change = async (_, at) => {
      const key = `k${at}`
      const given = { ...patient, context: (await bucket.get(key, patient)).context }
      if (at >= 20 * round || at % 7 === round) await bucket.put(key, `<${key}@${round}>`.repeat(30), given)
      else if (at % 5 === round) await bucket.delete(key, given)
    }
    await Promise.all(Array.from({ length: 20 * (round + 1) }, change))
    // After a crash, the first buckets are in the engine's log, and the last one only in the redo log.
    if (name !== 'single') await cluster.admin.flush()
  }
  return cluster
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await writeRound(...JSON.parse(process.argv[2]))
  process.kill(process.pid, 'SIGKILL')
}
