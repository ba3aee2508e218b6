// Decides from the heartbeats whether the home has all the data, on behalf of a directory that has never been
// ready. A host that has been ready *vouches* for the home with each heartbeat, unless it is still uploading
// data that the home is missing. The latest heartbeat of such a host decides.
//
// Invariant: neither the passage of time nor a host that has never been ready makes the home count as
// complete. Such a host only repeats its evidence, because its heartbeat may have replaced the original.

import type { Revision } from '../../../replication/home.js'
import { type Announcement, type Evidence, noEvidence } from './announcement.js'

/** A home that has just been created is complete from its first revision. */
export const founderEvidence: Evidence = { vouched: 1, unfinished: 0 }

export function isComplete({ vouched, unfinished }: Evidence): boolean {
  return vouched > unfinished
}

/** Adds a heartbeat with this announcement and revision to the evidence. */
export function withHeartbeat(known: Evidence, announcement: Announcement, revision: Revision): Evidence {
  const { vouched, unfinished } = evidenceIn(announcement, revision)
  return { vouched: Math.max(known.vouched, vouched), unfinished: Math.max(known.unfinished, unfinished) }
}

function evidenceIn(announcement: Announcement, revision: Revision): Evidence {
  const { evidence, isStarting, isRefilling, seeding, joining } = announcement
  // Evidence from beyond the heartbeat's own revision predates a rollback of the home.
  if (evidence) return Math.max(evidence.vouched, evidence.unfinished) <= revision ? evidence : noEvidence
  if (isStarting) return noEvidence
  const isUploading = isRefilling || seeding?.some((bucket) => !joining?.includes(bucket))
  return isUploading ? { vouched: 0, unfinished: revision } : { vouched: revision, unfinished: 0 }
}
