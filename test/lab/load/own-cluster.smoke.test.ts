// A load run opens only a directory that belongs to load runs.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { runLoad } from '../../../dist/lab/load/index.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'

const small = { nodes: 1, threads: 0, partitions: 4, log: () => {} }
const run = (dir: string, more = {}) =>
  runLoad({ target: { ...small, dir, dw: 0 }, keys: 10, requests: 10, ...more })

test.each([true, false])(
  "an application's directory is refused and keeps its options (buckets: %s)",
  async (hasBucket) => {
    const dir = temporary()
    const cluster = await Cluster.open({ ...small, dir })
    if (hasBucket) await cluster.bucket('orders').put('a', 1)
    await cluster.close()
    const options = () => readFileSync(join(dir, 'options.json'), 'utf8')
    const before = options()
    await expect(run(dir)).rejects.toThrow("holds an application's cluster")
    expect(options()).toBe(before)
  },
)

test('the directory of earlier runs is used again, even if the first was refused', async () => {
  const dir = temporary()
  await expect(run(dir, { events: ['1s kill node 9'] })).rejects.toThrow('node 9')
  expect(await run(dir, { prefix: 'p:', keep: true })).toMatchObject({ verdict: 'passed' })
  expect(await run(dir, { prefix: 'p:', reuse: true })).toMatchObject({ verdict: 'passed' })
})
