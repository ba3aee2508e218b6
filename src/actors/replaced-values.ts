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
  /** The timestamp of the copy, which is negated if the key had no value. */
  private readonly stamps = new Float64Array(entries)

  note(hash: number, stamp: Timestamp, existed: boolean): void {
    this.hashes[hash & (entries - 1)] = hash
    this.stamps[hash & (entries - 1)] = existed ? stamp : -stamp
  }

  /** Whether the key had a value before the version with this timestamp, or undefined if that is unknown. */
  existedBefore(hash: number, stamp: Timestamp): boolean | undefined {
    const noted = this.stamps[hash & (entries - 1)] as number
    return this.hashes[hash & (entries - 1)] === (hash | 0) && Math.abs(noted) === stamp
      ? noted > 0
      : undefined
  }
}
