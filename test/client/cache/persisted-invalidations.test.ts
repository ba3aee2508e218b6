// A kept cache is emptied only if its stored invalidations stay unreadable.

import { expect, test, vi } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { PersistedInvalidations } from '../../../dist/client/cache/store/persisted-invalidations.js'
import { createInvalidations, Invalidations } from '../../../dist/runtime/shared/invalidations.js'

test.each([
  ['keeps the cache while a node restarts', ['unavailable', 'unavailable'], 3, 0],
  ['empties it at once if a row is corrupt', ['unreadable'], 1, 1],
  ['empties it if the node has lost its rows', ['unavailable', 'data-lost'], 2, 1],
])('reading the invalidations %s', async (_, codes, listings, clears) => {
  const scanEntries = vi.fn(() => [])
  for (const code of codes)
    scanEntries.mockImplementationOnce(() => {
      throw new RingspunError(code, 'the listing failed')
    })
  const invalidateAll = vi.fn()
  const numbers = new PersistedInvalidations({}, { scanEntries }, {}, invalidateAll)
  await numbers.restored
  expect(numbers.isRestored).toBe(true)
  expect(scanEntries).toHaveBeenCalledTimes(listings)
  expect(invalidateAll).toHaveBeenCalledTimes(clears)
})

test.each([
  ['readable', async () => ({}), false],
  ['unreadable', () => Promise.reject(new RingspunError('unavailable', 'a node is down')), true],
])('a stale invalidation does not wait for the listing if its own row is %s', async (_, get, isGone) => {
  const [table, next] = [1, 2].map(() => new Invalidations(createInvalidations()))
  const core = { current: { requests: { continueCall: (call) => call() } } }
  const scanEntries = () => [new Promise(() => {})]
  const bucket = { scanEntries, get, properties: {}, put: (_key, row) => next.restore(7, row) }
  const numbers = new PersistedInvalidations(core, bucket, table, () => {})
  table.raise([7], 'stale', 1)
  await numbers.keep([7])
  expect([next.isVoid(7, 0), next.isGone(7, 0)]).toEqual([true, isGone])
})
