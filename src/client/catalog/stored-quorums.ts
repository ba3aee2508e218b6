// A thread uses a bucket's new properties before the owning thread has stored them, and thus before their
// transition has started (quorum-changes.ts). Until then, writes wait, and reads keep the old quorums.

import { currentRead } from '../../actors/current-quorums.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import { type ChangedQuorums, needsTransition } from '../../core/quorum/transition.js'
import type { BucketProperties } from '../api/api.js'
import { bucketOfRequest } from '../home/catching-up.js'
import { hasTunableQuorums } from './given-properties.js'

/** The old quorums of each bucket that has unstored ones. */
export type StoredQuorums = Map<string, ChangedQuorums>

export function keepQuorums(
  stored: StoredQuorums,
  name: string,
  from: BucketProperties,
  to: BucketProperties,
): void {
  if (!stored.has(name) && hasTunableQuorums(name, to) && needsTransition(from, to))
    stored.set(name, { n: from.n, r: from.r, isJoint: true })
}

export function withStoredQuorums(stored: StoredQuorums, request: Envelope): Envelope {
  if (stored.size === 0 || request.message.type === 'put') return request
  return currentRead(request as Envelope<Get>, stored.get(bucketOfRequest(request.message) ?? ''))
}
