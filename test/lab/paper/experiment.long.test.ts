// Tests the changes that experiments make to the nodes: slow disks, and background work that does not yield.

import { expect, onTestFinished, test } from 'vitest'
import { openCluster } from '../../../dist/owner/cluster/open-cluster.js'
import type { Experiment } from '../../../dist/runtime/threads/node-task.js'
import { temporary } from '../../cli/helpers.js'

async function opened(experiment?: Experiment) {
  const cluster = await openCluster({ dir: temporary(), nodes: 1, memory: 4 * 1024 * 1024 }, experiment)
  onTestFinished(() => cluster.close())
  return cluster
}

test('a durable put waits for the slow disk', async () => {
  const cluster = await opened({ disk: [{ type: 'delay', call: 'commit', when: { chance: 1 }, delay: 200 }] })
  const bucket = cluster.bucket('default')
  const begun = performance.now()
  await bucket.put('a', 1, { dw: 1 })
  expect(performance.now() - begun).toBeGreaterThan(195)
})

test('background work is throttled during requests, unless the experiment disables yielding', async () => {
  let puts = 0
  const slicesWith = async (putsMax: number, experiment?: Experiment) => {
    const cluster = await opened(experiment)
    const bucket = cluster.bucket('default')
    for (puts = 0; puts < putsMax; puts++) {
      await bucket.put('a', 1)
      const { slices } = cluster.status().nodes[0] as { readonly slices: number | undefined }
      if (slices !== undefined) return slices
    }
    return undefined
  }
  // A node adjusts and reports its limit on timers, so a faster disk needs more puts.
  expect(await slicesWith(Number.POSITIVE_INFINITY)).toBeGreaterThan(0)
  expect(await slicesWith(Math.max(500, puts), { yields: false })).toBeUndefined()
})
