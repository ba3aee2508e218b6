// Tracks the exact buckets that bring data to the home, until that data is uploaded. If the home has no key
// of such a bucket, this host *seeds* it, and the other hosts wait. Otherwise the home's versions win.
//
// Invariant: a bucket whose keys are in the home is never paused for a host that joins it.

import type { Announcement } from './announcement.js'
import type { BucketKinds } from './bucket-kinds.js'

/**
 * The state of the bucket in the home before this host joined it.
 *
 * - unknown: this host has not caught up yet.
 * - absent: no host had the bucket.
 * - empty: another host serves the bucket, but the home has no key of it.
 * - used: the home has keys of the bucket.
 */
type Found = 'unknown' | 'absent' | 'empty' | 'used'

interface Checkpoint {
  readonly joins?: [string, Found][]
}

export class Seeding {
  readonly buckets: Map<string, Found>

  constructor(
    private readonly kinds: BucketKinds,
    { joins }: Checkpoint = {},
  ) {
    this.buckets = new Map(joins)
  }

  get checkpoint(): Checkpoint {
    return { joins: [...this.buckets] }
  }

  get announcement(): Announcement {
    if (this.buckets.size === 0) return {}
    return { seeding: this.list('absent', 'empty'), joining: this.list('unknown', 'empty') }
  }

  private list(...states: Found[]): string[] {
    return [...this.buckets].flatMap(([bucket, found]) => (states.includes(found) ? bucket : []))
  }

  /** Resolves the unknown states, and returns true if there were any. The host must have caught up. */
  classify(): boolean {
    const unknown = this.list('unknown')
    for (const bucket of unknown) {
      const kind = this.kinds.of(bucket)
      if (kind === undefined) this.buckets.set(bucket, 'absent')
      else this.buckets.set(bucket, kind === 'recorded' ? 'empty' : 'used')
    }
    return unknown.length > 0
  }

  doesHomeWin(bucket: string): boolean {
    const found = this.buckets.get(bucket)
    return found === 'used' || found === 'unknown'
  }
}
