// A getMany of large values pauses for the event loop. No call that comes after it may overtake it.

import { expect, test } from 'vitest'
import type { Bucket, Cluster } from '../../../dist/index.js'
import { openCluster, quick } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 16 }, (_, at) => `k${at}`)
const last = keys.at(-1) as string
const large = 'x'.repeat(64 * 1024)

const laterCalls: Record<string, (bucket: Bucket<string>, cluster: Cluster) => Promise<unknown>> = {
  put: (bucket) => bucket.put(last, 'new'),
  putMany: (bucket) => bucket.putMany([[last, 'new']]),
  delete: (bucket) => bucket.delete(last),
  deleteMany: (bucket) => bucket.deleteMany([last]),
  update: (bucket) => bucket.update(last, () => 'new'),
  close: (_bucket, cluster) => cluster.close(),
}

test('a write or a close reads the rest of a paused getMany before it returns', async () => {
  const cluster = await openCluster({ ...quick, threads: 0 })
  for (const [name, call] of Object.entries(laterCalls)) {
    const bucket = cluster.bucket<string>(name, { conflicts: 'siblings' })
    await bucket.putMany(
      keys.map((key) => [key, large]),
      { w: 3 },
    )
    const { paused } = cluster.core.current.pausedReads
    // The loop spends the time budget, so that the next getMany pauses.
    const reads = []
    while (paused.size === 0 && reads.length < 100) reads.push(bucket.getMany(keys))
    expect(paused.size, name).toBeGreaterThan(0)
    const later = call(bucket, cluster)
    expect(paused.size, name).toBe(0)
    for (const results of await Promise.all(reads)) expect(results.at(-1)?.value === large, name).toBe(true)
    await later
  }
})
