// Remembers whether the latest copies that a node stored replaced a value. If a put's first coordinator
// stalls after sending its copies, the second one finds the put's own version, and could not otherwise tell
// the client whether the key existed.
//
// Invariant: an entry may be overwritten at any time, but it never describes another version.

import type { Timestamp } from '../core/versions/object.js'

/** A hedge follows within tens of milliseconds, and only while few puts are in flight. */
const entries = 4096

export class ReplacedValues {
  private readonly hashes = new Int32Array(entries)
  private readonly stamps = new Float64Array(entries)
  /** The timestamp of the value that the copy replaced, or 0 if the key had none. */
  private readonly replacedStamps = new Float64Array(entries)

  note(hash: number, stamp: Timestamp, replaced: Timestamp): void {
    const at = hash & (entries - 1)
    this.hashes[at] = hash
    this.stamps[at] = stamp
    this.replacedStamps[at] = replaced
  }

  /** Returns the timestamp of the value that this version replaced, 0 for none, or undefined if unknown. */
  replacedBy(hash: number, stamp: Timestamp): Timestamp | undefined {
    const at = hash & (entries - 1)
    if (this.hashes[at] !== (hash | 0) || this.stamps[at] !== stamp) return undefined
    return this.replacedStamps[at]
  }
}
