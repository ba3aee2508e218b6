// All rows of the life-cycle matrix, by name.

import { cacheRows } from './caches.mjs'
import { coordinationRows } from './coordination.mjs'
import { keyRows } from './keys.mjs'
import { listingRows } from './listings.mjs'
import { operationRows } from './operations.mjs'
import { queueRows } from './queues.mjs'

/** @type {import('./row.js').Rows} */
export const rows = {
  ...listingRows,
  ...coordinationRows,
  ...keyRows,
  ...cacheRows,
  ...queueRows,
  ...operationRows,
}
