// The floor of new timestamps, read from shared memory.

import type { Timestamp } from '../../core/versions/object.js'
import { Invalidations } from './invalidations.js'
import type { StatusTable } from './status-table.js'

/** Returns the `latestStamp` port of a thread. invalidations.ts explains why their counter is included. */
export function latestStampIn(status: StatusTable, invalidations: SharedArrayBuffer): () => Timestamp {
  const counter = new Invalidations(invalidations)
  return () => Math.max(status.greatest('stampFloor'), counter.stamp)
}
