// Limits the size of keys and values, which in a replicated bucket must also fit into one entry of the home.

import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Put } from '../../core/protocol/write.js'
import { siblingsWithRoom } from '../../core/versions/dead-siblings.js'
import type { ClusterCore } from '../cluster/core.js'

/** The size of an object in the home apart from its key and value: the clock, dots and timestamps. */
const headBytesMax = 4 * 1024
/** The share of a small entry that the limit for values leaves for the key. */
const keyShare = 1 / 8

/** Returns the size of the largest value that a bucket accepts. */
export function valueBytesMaxOf(core: ClusterCore, bucket: string): number {
  const { valueBytesMax, home, propertiesOf } = core.current
  if (home === undefined || home.entryBytesMax === 0) return valueBytesMax
  const { home: record, conflicts } = propertiesOf(bucket)
  if (record !== 'all') return valueBytesMax
  const keyBytes = Math.min(limits.keyBytesMax, home.entryBytesMax * keyShare)
  const room = home.entryBytesMax - keyBytes - headBytesMax
  const each = Math.floor(conflicts === 'siblings' ? room / siblingsWithRoom : room)
  return Math.min(valueBytesMax, Math.max(1, each))
}

/** Refuses a write to a replicated bucket if its key leaves too little of an entry for its value. */
export function checkKeyFits(core: ClusterCore, { key, value, conflicts }: Put): void {
  const entryBytesMax = core.current.home?.entryBytesMax ?? 0
  if (entryBytesMax === 0 || key.length <= entryBytesMax * keyShare) return
  const valueBytes = conflicts === 'siblings' ? value.length * siblingsWithRoom : value.length
  if (key.length + valueBytes + headBytesMax <= entryBytesMax) return
  const reason = `the key and its value do not fit into an entry of the home, which has ${entryBytesMax} bytes`
  throw withRemedy(
    new RingspunError('key-too-large', reason, { bytes: key.length, limit: entryBytesMax }),
    "use a shorter key, or raise the NATS server's `max_payload`",
  )
}
