// Opening an in-memory cache costs the same however many exist: it writes no file and sends nothing to the
// nodes.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

test('only caches with properties that must outlive the process are listed in the data directory', async () => {
  const dir = temporary()
  const listed = () => Object.keys(JSON.parse(readFileSync(join(dir, 'buckets.json'), 'utf8')))
  const cluster = await openCluster({ dir })
  cluster.cache('kept', { keep: 'restart' })
  cluster.cache('limited', { memory: 2 ** 20 })
  const controlCalls = vi.spyOn(cluster.machine, 'control')
  for (let index = 0; index < 4_000; index++) cluster.cache(`c${index}`)
  expect(controlCalls).not.toHaveBeenCalled()
  cluster.cache('no-longer-kept', { keep: 'restart' })
  expect(listed()).toEqual(['*', '@cache:kept', '@cache:limited', '@cache:no-longer-kept'])
  cluster.cache('no-longer-kept', { keep: 'process' })
  // The change has cleared the cache, whose generation must outlive the process.
  expect(listed()).toEqual(['*', '@cache:kept', '@cache:limited', '@cache:no-longer-kept'])
  expect(await cluster.cache('c3999').getOrSet('k', () => 1)).toBe(1)
})
