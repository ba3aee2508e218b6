// What the buckets of one thread use of the home of their cluster. The thread that has opened the cluster has the carrier (host-home.ts), and
// the others ask it (attach/attachment.ts).

import type { HomedKey } from '../../replication/home.js'
import type { HomeStatus } from '../api-reports.js'
import type { Secret } from '../bucket/results.js'

/** What changes while the cluster is open. */
export interface HomeNews {
  readonly status: HomeStatus
  /** What the home takes as one entry, in bytes. 0: this host has not connected yet. */
  readonly entryBytesMax: number
}

export interface HomeLink {
  /** Signs contexts that are valid on all hosts. */
  readonly secret: Secret
  readonly entryBytesMax: number
  /** Resolves when the home has all that this host held at the call. */
  carried(key: HomedKey): Promise<unknown>
  /** Resolves when this host has what the home had at the call. */
  refresh(key: HomedKey): Promise<unknown>
  status(): HomeStatus
}
