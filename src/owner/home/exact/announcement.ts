// The state that a host's decider sends to the other hosts with each heartbeat.

import type { Millis } from '../../../base/units.js'
import type { HomeKey, Revision } from '../../../replication/home.js'
import type { Heartbeat } from '../../../replication/hosts.js'

/** What the heartbeats say about the home's data (completeness.ts). */
export interface Evidence {
  /** The revision of the latest heartbeat that vouched for the home. */
  readonly vouched: Revision
  /** The revision of the latest heartbeat that announced an unfinished upload. */
  readonly unfinished: Revision
}

export const noEvidence: Evidence = { vouched: 0, unfinished: 0 }

export interface Announcement {
  /** Set if this host has never been ready, and so knows only what other hosts have announced. */
  readonly evidence?: Evidence | undefined
  /** This host has never been ready. The receiver derives this, because earlier releases send no evidence. */
  readonly isStarting?: boolean | undefined
  /** The home has lost entries, and this host is uploading its copy or waiting for other hosts. */
  readonly isRestoring?: true
  /** The home has lost entries, and this host has yet to upload some keys, of any kind of bucket. */
  readonly isRefilling?: true
  /** The home has lost entries so recently that an owner may still rely on a lost lease. */
  readonly areLocksPaused?: true
  /** This host has just joined a home that shows no history, so it cannot vouch for that home. */
  readonly isNew?: true
  /** The buckets that had data on this host before they had a home, and are still being uploaded. */
  readonly seeding?: readonly string[]
  /** The buckets that this host brings data to, and that other hosts may be serving already (seeding.ts). */
  readonly joining?: readonly string[]
  /** This host's buckets that have had ordinary entries in the home (bucket-kinds.ts). */
  readonly ordinary?: readonly string[]
  /** The contended keys that this host is waiting for, with the revision at which it started to wait. */
  readonly waiting?: Readonly<Record<HomeKey, Revision>>
  /** How long this host may need to use its turn. */
  readonly placeMs?: Millis
}

/** Extracts the announcement from a heartbeat. It is empty for a host of an earlier release. */
export function announcementIn(heartbeat: string): Announcement {
  try {
    const { exact, isAfterLoss, awayMs, through, startedAt, purgesExpired } = JSON.parse(
      heartbeat,
    ) as Heartbeat & {
      exact?: Announcement
    }
    // The handshake that finds a loss sends its heartbeat before the decider knows of it.
    const loss: Announcement =
      isAfterLoss === true ? { isRestoring: true, isRefilling: true, areLocksPaused: true } : {}
    // An earlier release announces no refill, but vouches for none of its versions during one.
    const refill: Announcement = exact?.areLocksPaused && through === 0 ? { isRefilling: true } : {}
    // A host signs off only after it has uploaded everything.
    const uploads = awayMs === undefined ? exact : undefined
    const isStarting = exact?.isNew || startedAt !== undefined || (awayMs !== undefined && purgesExpired)
    return {
      ...exact,
      ...loss,
      ...refill,
      evidence: exact?.evidence && isAfterLoss ? noEvidence : exact?.evidence,
      isStarting,
      seeding: namesIn(uploads?.seeding),
      joining: namesIn(uploads?.joining),
    }
  } catch {
    return {}
  }
}

export function namesIn(list: unknown): string[] {
  return Array.isArray(list) ? list.filter((name) => typeof name === 'string') : []
}
