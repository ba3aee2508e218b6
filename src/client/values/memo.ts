// Memoizes the decoding of large values. The caller has already read the stored bytes, by any path and with
// any quorum, and the memo compares them with the bytes of its master. It therefore needs no invalidation.
//
// Invariant: `decode` returns a value equal to that of `decodeBytes`, and the caller may modify it.

import { copyOf } from '../../base/bytes.js'
import { decodeBytes } from './codec.js'
import { mix } from './frequencies.js'
import { HotGroup, type HotValues, type Resident } from './hot-values.js'
import { bufferBytes, type Master, masterOf } from './master.js'

/** A shorter value is decoded about as quickly as it would be looked up and compared. */
export const memoBytesMin = 512

interface Memoized extends Resident {
  readonly encoded: Buffer
  readonly mode: number
}

export class DecodeMemo {
  private readonly group = new HotGroup()

  constructor(private readonly hot: HotValues) {}

  /**
   * Like `decodeBytes`. `hash` identifies the key, and `version` the write, each by its lowest 32 bits. They
   * affect only the speed.
   */
  decode(
    bytes: Uint8Array,
    start: number,
    end: number,
    mode: number,
    hash: number,
    version: number,
  ): unknown {
    const length = end - start
    if (length < memoBytesMin) return decodeBytes(bytes, start, end, mode)
    const { hot, group } = this
    const key = hash | 0
    const index = group.byKey.get(key)
    if (index !== undefined) {
      const known = hot.residents[index] as Memoized
      if (known.mode === mode && known.encoded.compare(bytes, start, end) === 0) {
        hot.countUse(index)
        return (hot.values[index] as Master).copy()
      }
      hot.remove(index)
    }
    if (!hot.admits(mix(key, version), length)) return decodeBytes(bytes, start, end, mode)
    const value = decodeBytes(bytes, start, end, mode, true)
    const master = masterOf(value)
    const encoded = copyOf(bytes, start, end)
    const memoized: Memoized = { group, key, bytes: master.bytes + bufferBytes + length, encoded, mode }
    hot.add(master, memoized)
    return value
  }
}
