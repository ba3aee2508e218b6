// Remembers which value each of the latest versions that a node stored has replaced. If a put's first
// coordinator stalls after sending its copies, the second one finds the put's own version, and could not
// otherwise tell the client whether the key existed.
//
// Invariant: only a later version from the same coordinator evicts an entry, so those of a paused coordinator
// stay.

import type { NodeId } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'

/** The entries per coordinator. A stalled one has far fewer puts in flight. */
const entries = 2048
/** An entry has the key's hash, the version's timestamp, and that of the value that it replaced or 0. */
const fields = 3

interface Ring {
  readonly values: Float64Array
  next: number
}

export class ReplacedValues {
  private readonly rings: (Ring | undefined)[] = []

  /** `coordinator` is 0 for a version from a repair or a hint. */
  note(coordinator: NodeId, hash: number, stamp: Timestamp, replaced: Timestamp): void {
    this.rings[coordinator] ??= { values: new Float64Array(entries * fields), next: 0 }
    const ring = this.rings[coordinator]
    const { values, next } = ring
    values[next] = hash
    values[next + 1] = stamp
    values[next + 2] = replaced
    ring.next = (next + fields) % values.length
  }

  /**
   * Returns the timestamp of the value that this version replaced, 0 for none, or undefined if that is
   * unknown. It skips the values from `since` on, which other attempts at the same put may have written.
   * The search is linear, because only a coordinator's repeated or overtaken copies and retries need it.
   */
  replacedBy(hash: number, stamp: Timestamp, since = stamp): Timestamp | undefined {
    for (const ring of this.rings) {
      const values = ring?.values ?? []
      for (let at = 0; at < values.length; at += fields) {
        if (values[at + 1] !== stamp || values[at] !== hash) continue
        const replaced = values[at + 2] as Timestamp
        return replaced >= since && replaced < stamp ? this.replacedBy(hash, replaced, since) : replaced
      }
    }
    return undefined
  }
}
