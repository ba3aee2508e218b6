// The state of a reconciliation with the home. The host receives all entries from the beginning, and every
// local key that the home did not mention then counts as unsent.
//
// A reconciliation runs after the first handshake, when the home was rolled back, when a bucket is given a
// home, and once a week.

import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { HomeKey, Revision } from './home.js'
import { NamedKeys } from './named-keys.js'

export class Reconciliation {
  readonly named = new NamedKeys()
  /** The revision from which a later watch resumes. */
  position: Revision = 0
  /**
   * - waiting: no watch from the beginning has been opened yet.
   * - receiving: the home is delivering its entries.
   * - scanning: this host is scanning for keys that the home did not mention.
   */
  stage: 'waiting' | 'receiving' | 'scanning' = 'waiting'
  /**
   * True if a bucket was given a home after the delivery started. Its entries that were already delivered
   * must be delivered again.
   */
  isOutdated = false
  /**
   * True if even the entries that this host has received or uploaded before must be merged. A bucket that is
   * given a home may have had one earlier, and been cleared or dropped since.
   */
  mergesAll: boolean
  /** True if the host had no keys when it started to follow its writes. */
  wasEmpty = false
  /** The heartbeat of the handshake after which the delivery started. */
  start: { readonly revision: Revision; readonly at: Millis } | undefined

  constructor(
    /** The home may be missing versions from this timestamp on. Infinity if only unsent keys are missing. */
    public since: Timestamp,
    mergesAll = false,
  ) {
    this.mergesAll = mergesAll
  }

  get needsScan(): boolean {
    return !this.wasEmpty || this.since === 0
  }

  record(key: HomeKey, revision: Revision): void {
    if (this.stage === 'waiting') return
    this.named.add(key)
    this.position = Math.max(this.position, revision)
  }
}
