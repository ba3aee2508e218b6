// A kept cache is emptied only if its stored invalidations stay unreadable.

import { expect, test, vi } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { PersistedInvalidations } from '../../../dist/client/cache/store/persisted-invalidations.js'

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
