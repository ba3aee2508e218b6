// Tests the default sizes in a 512 MiB container on a machine with 16 cores.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { writeBufferBytesFor } from '../../dist/base/system/machine-memory.js'
import { nodeLimits } from '../../dist/client/catalog/bucket-memory.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'

async function runIn(dir: string, values: number) {
  const program = fileURLToPath(new URL('./small-container.mjs', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [program, dir, String(values)])
  return JSON.parse(stdout) as { nodes: number; kept?: string; peakMiB: number }
}

test('a new cluster stays within the limit while it stores three times as much as its nodes can buffer', async () => {
  const { nodes, peakMiB } = await runIn(temporary(), 2_000)
  expect(nodes).toBe(3)
  expect(peakMiB).toBeLessThan(512)
}, 180_000)

test('a directory with more nodes than the default keeps its nodes and its data', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir, nodes: 5 })
  await cluster.bucket('pages', { conflicts: 'last-write-wins' }).put('kept', 'yes')
  await cluster.close()
  expect(await runIn(dir, 0)).toMatchObject({ nodes: 5, kept: 'yes' })
}, 180_000)

test('bucket budgets that do not fit the nodes are scaled down in proportion', () => {
  const buckets = new Map(Object.entries({ large: { memory: 900 }, small: { memory: 300 }, none: {} }))
  expect(Object.fromEntries(nodeLimits(buckets, 3, 1_000))).toEqual({ large: 300, small: 100 })
  expect(Object.fromEntries(nodeLimits(buckets, 2, 400))).toEqual({ large: 225, small: 75 })
})

test.each([
  [3, 512, 5],
  [16, 1_024, 4],
  [3, 65_536, 32],
])('%i nodes in %i MiB get write buffers of %i MiB', (nodes, memory, expected) => {
  expect(writeBufferBytesFor(nodes, memory * 2 ** 20) / 2 ** 20).toBe(expected)
})
