// Runs the built-in workloads on a cluster with threads. No write is lost, and concurrent writers create more
// divergent versions than failures do (Dynamo 6.3).

import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { runLoad } from '../../../dist/lab/load/index.js'
import { workloads } from '../../../dist/lab/load/workload-source.js'
import { runShort } from './short-run.js'

let cluster: Awaited<ReturnType<typeof Cluster.open>>
beforeAll(async () => {
  cluster = await Cluster.open({ nodes: 4, partitions: 16, memory: 32 * 1024 * 1024, log: () => {} })
})
afterAll(() => cluster.close())

const short = { seconds: 0.25, warmUpSeconds: 0, keys: 300, inFlight: 16 }

test.each(Object.keys(workloads))('%s runs without losing a write', async (workload) => {
  const report = await runShort({ ...short, target: cluster, workload })
  expect(report).toMatchObject({ problems: [], wrong: 0, failed: 0 })
  expect(report.operations).toBeGreaterThan(0)
})

/** The share of reads that see more than one version. With too few reads, it tries up to two longer runs. */
async function divergence(options, seconds = 2) {
  const report = await runLoad({
    ...short,
    seconds,
    keys: 1000,
    target: cluster,
    workload: 'cart',
    ...options,
  })
  expect(report).toMatchObject({ problems: [], wrong: 0 })
  const { one, two, more } = report.versions
  const reads = one + two + more
  return reads < 2_000 && seconds < 8 ? divergence(options, 2 * seconds) : (two + more) / reads
}

test('robots cause more divergence than node failures, and more robots cause more', async () => {
  const none = await divergence({ parameters: { robots: 0 } })
  const deaths = ['500ms kill node 2', '1s kill node 3']
  const failures = await divergence({ parameters: { robots: 0 }, events: deaths })
  const [few, many] = [
    await divergence({ parameters: { robots: 0.1 } }),
    await divergence({ parameters: { robots: 0.5 } }),
  ]
  expect(none).toBeLessThan(0.001)
  expect(failures).toBeLessThan(few)
  expect(few).toBeLessThan(many)
})
