// Saves the sizes of all caches in the format of release 0.6.0, which needs them to keep the budgets of short
// runs after a rollback. That release trusts the row only if no batch has followed the one that wrote it.

import { cacheUsageRow } from '../../storage/meta.js'
import type { Write } from '../../storage/store.js'
import type { RowSizes } from './row-sizes.js'

interface CacheRows {
  readonly bucket: string
  readonly rows: RowSizes
}

/** Returns the row for the last batch of a graceful shutdown. All caches must be counted. */
export function rollbackRow(all: readonly CacheRows[], sequence: number): Write {
  const caches = all.map(({ bucket, rows: { bytes } }) => [
    bucket,
    { width: bytes.width, bins: bytes.bins() },
  ])
  return { row: cacheUsageRow, value: Buffer.from(JSON.stringify({ sequence, caches })) }
}
