// Identifies the write that a replica reports to watchers, who get one event for all reports with the same
// signature (client/watch/coalescer.ts).
//
// Invariant: the attempts at one put have the same signature, although their dots and clocks differ.

import { crc32 } from '../../base/crc.js'
import { type Signature, signAt } from '../../core/merkle/signature.js'
import { firstAttemptOf } from '../../core/versions/attempts.js'
import { isVolatileEncoded } from '../../core/versions/encoded-object.js'
import { tryDecodeObject } from '../../core/versions/object-codec.js'

const numbers = new Float64Array(2)
const bytes = new Uint8Array(numbers.buffer)

export function signWrite(object: Uint8Array, hash: number, into: Signature): void {
  const isLastWriteWins = isVolatileEncoded(object) !== undefined
  const siblings = isLastWriteWins ? [] : (tryDecodeObject(object, hash)?.siblings ?? [])
  // Merging changes a counter, map or set without changing its dot.
  if (
    !siblings.some(({ dot }) => dot.attempt !== undefined) ||
    siblings.some(({ type }) => type !== undefined)
  )
    return signAt(object, 0, object.length, hash, into)
  into.high = 0
  into.low = 0
  // The sums do not depend on the order of the siblings, which follows their dots.
  for (const { dot } of siblings) {
    numbers[0] = dot.attempt === undefined ? dot.actor : firstAttemptOf(dot.attempt)
    numbers[1] = dot.attempt === undefined ? dot.counter : 0
    into.high = (into.high + crc32(bytes, hash)) | 0
    into.low = (into.low + numbers[0] + numbers[1]) | 0
  }
}
