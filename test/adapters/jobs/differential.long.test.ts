// Random sequences of BullMQ calls give the same results, states and events as on a real Redis
// (differential.ts). `RINGSPUN_RUNS=50` runs 2,000 seeds on the in-memory stand-in and 50 on a real cluster.

import { beforeAll, describe, expect, test } from 'vitest'
import { bullmq } from '../../../dist/adapters/bullmq.js'
import type { Cluster } from '../../../dist/index.js'
import { openShared } from '../../client/helpers.js'
import { folderOfFile } from '../../support/end-of-file.js'
import { seeds } from '../../support/runs.js'
import { hasRedis, startRedis } from '../redis-servers.js'
import { compareWithRedis, type Difference } from './differential.js'
import { MemoryStore, memoryCluster, noFaults } from './memory-cluster.js'

const expectEqual = ({ calls, redis, ringspun }: Difference) =>
  expect(ringspun, calls.join('\n')).toEqual(redis)

describe.skipIf(!hasRedis)('BullMQ behaves as on Redis', () => {
  let path: string
  let cluster: Cluster | undefined
  beforeAll(async () => {
    path = (await startRedis()).path
  })

  test.each(seeds(1, 40))('on the stand-in with seed %i', async (seed) => {
    await compareWithRedis(
      await bullmq(memoryCluster(new MemoryStore(), noFaults)),
      { path },
      seed,
      expectEqual,
    )
  })

  test.each(seeds(1, 1))('on a cluster with seed %i', async (seed) => {
    cluster ??= await openShared({ dir: folderOfFile('ringspun-jobs-') })
    await compareWithRedis(await bullmq(cluster), { path }, seed, expectEqual)
  })
})
