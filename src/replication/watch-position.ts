// Tracks the revision up to which this host has durably stored the home's entries. After a restart, the watch
// resumes from there.
//
// An entry counts once it and all earlier entries have been merged, and `settleMs` has passed. The delay is
// needed because the host does not merge its own entries again, and the last replicas of its own writes take
// about a second to reach the disk.

import type { Millis } from '../base/units.js'
import type { Revision } from './home.js'

const settleMs: Millis = 10_000

interface Delivery {
  readonly revision: Revision
  isMerged: boolean
}

export class WatchPosition {
  /** All entries up to this revision have been merged. */
  merged: Revision
  private readonly deliveries: Delivery[] = []
  /** Samples of `merged` with the time at which they were taken, oldest first. */
  private readonly marks: { readonly revision: Revision; readonly at: Millis }[] = []

  constructor(public settled: Revision) {
    this.merged = settled
  }

  /** Records that the watch delivered an entry. Returns a function to call once the entry is merged. */
  begin(revision: Revision): () => void {
    const delivery = { revision, isMerged: false }
    this.deliveries.push(delivery)
    return () => {
      delivery.isMerged = true
      this.advance()
    }
  }

  private advance(): void {
    let merged = 0
    for (const { revision, isMerged } of this.deliveries) {
      if (!isMerged) break
      this.merged = Math.max(this.merged, revision)
      merged++
    }
    if (merged > 0) this.deliveries.splice(0, merged)
  }

  /** Advances `settled`. Call this about once a second. */
  settle(now: Millis): void {
    if (this.merged > (this.marks.at(-1)?.revision ?? this.settled))
      this.marks.push({ revision: this.merged, at: now })
    while (this.marks[0] !== undefined && this.marks[0].at <= now - settleMs) {
      this.settled = this.marks[0].revision
      this.marks.shift()
    }
  }
}
