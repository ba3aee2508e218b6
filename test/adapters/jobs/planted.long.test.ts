// The two checkers find faults that are planted in a copy of the backend (faults.mjs).

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import type { bullmq } from '../../../dist/adapters/bullmq.js'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { folderOfFile } from '../../support/end-of-file.js'
import { hasRedis, startRedis } from '../redis-servers.js'
import { compareWithRedis } from './differential.js'
import { faults } from './faults.mjs'
import { MemoryStore, memoryCluster, noFaults } from './memory-cluster.js'
import { simulate } from './simulation.js'

const seedsMax = 400

async function firstDifference(factory: typeof bullmq, path: string, seed: number): Promise<string[]> {
  const found: string[] = []
  const backend = await factory(memoryCluster(new MemoryStore(), noFaults))
  await compareWithRedis(backend, { path }, seed, ({ calls, redis, ringspun }) => {
    if (!isDeepStrictEqual(redis, ringspun)) found.push(calls.at(-1) as string)
  })
  return found.slice(0, 1)
}

for (const [name, [checker, , , , report]] of Object.entries(faults))
  test.skipIf(checker === 'differential' && !hasRedis)(
    `the ${checker} checker finds that ${name}`,
    { timeout: 600_000 },
    async () => {
      const dist = copyBuild(folderOfFile('ringspun-planted-'))
      await plant(dist, new URL('./faults.mjs', import.meta.url).href, name)
      const { bullmq: factory } = await import(pathToFileURL(join(dist, 'adapters/bullmq.js')).href)
      const redis = checker === 'differential' ? await startRedis() : undefined
      let found: string[] = []
      for (let seed = 1; seed <= seedsMax && !report.test(found.join()); seed++)
        found = await (redis ? firstDifference(factory, redis.path, seed) : simulate(factory, seed))
      expect(found[0]).toMatch(report)
    },
  )
