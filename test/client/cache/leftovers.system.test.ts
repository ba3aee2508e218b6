// Tests the options of a cache after the threads that passed them have exited.

import { expect, test, vi } from 'vitest'
import { expectRefused, openSmall } from '../helpers.js'
import { openCallers } from './callers.js'

test('a tier ends with the last thread that passed it, and other options are reported once', async () => {
  const lines: string[] = []
  const cluster = await openSmall({ threads: 0, log: (_level, text) => void lines.push(text) })
  const warnings = () => lines.filter((line) => line.includes('the cache prices'))
  const { callers } = await openCallers(cluster, 2, 'prices')
  for (const caller of callers)
    await caller.do('addTier', { options: { ttl: 5_000, stale: 9_000, grace: 0 } })
  const cache = cluster.cache('prices', { ttl: 5_000 })
  await callers[1]?.do('close')
  await callers[0]?.ask()
  await expectRefused(() => cache.set('tea', 1), 'option-invalid')
  expect(warnings()).toEqual([])

  await callers[0]?.worker.terminate()
  const { tables, settings } = cache.context
  await expect.poll(() => settings.hasTier).toBe(false)
  // A holder that shuts down has released the options of threads that are still running.
  const detached = vi.spyOn(tables, 'isDetached', 'get').mockReturnValue(true)
  settings.warnOfLeftovers()
  detached.mockRestore()
  expect(warnings()).toEqual([])

  await expect.poll(() => cache.getOrSet('tea', () => 2)).toBe(2)
  await cluster.cache('prices').set('tea', 3)
  expect(warnings()).toEqual([expect.stringContaining('keeps { stale: 9000 } from')])
})
