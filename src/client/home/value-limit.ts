// Limits the size of values, which in a replicated bucket must also fit into one entry of the home.

import { limits } from '../../base/limits.js'
import { siblingsWithRoom } from '../../core/versions/dead-siblings.js'
import type { ClusterCore } from '../cluster/core.js'

/** The size of an object in the home apart from its key and value: the clock, dots and timestamps. */
const headBytesMax = 4 * 1024

/** Returns the size of the largest value that a bucket accepts. */
export function valueBytesMaxOf(core: ClusterCore, bucket: string): number {
  const { valueBytesMax, home, propertiesOf } = core.current
  if (home === undefined || home.entryBytesMax === 0) return valueBytesMax
  const { home: record, conflicts } = propertiesOf(bucket)
  if (record !== 'all') return valueBytesMax
  const room = home.entryBytesMax - limits.keyBytesMax - headBytesMax
  const each = Math.floor(conflicts === 'siblings' ? room / siblingsWithRoom : room)
  return Math.min(valueBytesMax, Math.max(1, each))
}
