// The operation `update` loses no concurrent change on any target, whereas a target without it refuses it.

import { describe, expect, test } from 'vitest'
import { runLoad } from '../../../dist/lab/load/index.js'
import { hasRedis, startRedis } from '../../adapters/redis-servers.js'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'
import { startServer } from '../../server/harness.js'
import { allCounted, increment } from './increments.js'

test.each([{ exact: true }, { conflicts: 'siblings' }, { conflicts: 'last-write-wins' }])(
  'two threads lose no increment in a bucket with %j',
  async (bucket) => {
    const target = await openCluster({ conflicts: undefined })
    expect(await increment({ target, bucket, threads: 2 })).toEqual(allCounted)
  },
)

test('an update receives all siblings, and replaces them', async () => {
  const target = await openCluster()
  const seen: string[][] = []
  const change = (values: readonly Uint8Array[]) => {
    seen.push(values.map(String).sort())
    return Buffer.from('merged')
  }
  const operations = [
    ...['a', 'b', 'c'].map((text) => ({ type: 'put', key: 'k', value: Buffer.from(text) })),
    ...[1, 2].map(() => ({ type: 'update', key: 'k', change })),
  ]
  const workload = { bucket: { conflicts: 'siblings', w: 3 }, draw: () => operations.shift() }
  expect(await runLoad({ target, workload, requests: 5, inFlight: 1 })).toMatchObject({ verdict: 'passed' })
  expect(seen).toEqual([['a', 'b', 'c'], ['merged']])
})

describe('two threads lose no increment on a server', () => {
  test.each([{}, { conflicts: 'siblings' }])('of ringspun with %j', async (bucket) => {
    const { server } = await startServer({ cluster: await openCluster({ conflicts: undefined }) })
    const target = `redis://127.0.0.1:${server.port}`
    expect(await increment({ target, bucket, threads: 2 })).toEqual(allCounted)
    await expect(increment({ target: `${target}/1` })).rejects.toThrow('only in database 0')
  })

  test.runIf(hasRedis)('of Redis', async () => {
    const { path } = await startRedis()
    expect(await increment({ target: `unix://${path}`, threads: 2 })).toEqual(allCounted)
  })
})
