// A thread uses a bucket's new properties before the owning thread has stored them, and thus before their
// transition has started (quorum-changes.ts). Until then, writes wait, and reads keep the old quorums.

import { currentRead, withQuorums } from '../../actors/current-quorums.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import { isExact } from '../../core/protocol/write.js'
import type { ChangedQuorums } from '../../core/quorum/transition.js'
import type { BucketProperties } from '../api/api.js'
import { bucketOfRequest } from '../home/catching-up.js'
import { isDecidedLocally, needsCopy } from './exact-changes.js'
import { hasTunableQuorums } from './given-properties.js'

/** The old quorums of each bucket that has unstored ones. */
export type StoredQuorums = Map<string, ChangedQuorums>

export function keepQuorums(
  stored: StoredQuorums,
  name: string,
  from: BucketProperties,
  to: BucketProperties,
): void {
  if (stored.has(name) || !hasTunableQuorums(name, to)) return
  // A bucket that has just become exact is new.
  if (isDecidedLocally(to) && !from.exact) return
  const { n, r, w } = from
  if (needsCopy(from, to) || (from.exact && !to.exact))
    stored.set(name, { n, r, isJoint: true, ...(isDecidedLocally(from) && { w }) })
}

export function withStoredQuorums(stored: StoredQuorums, request: Envelope): Envelope {
  if (stored.size === 0 || request.message.type === 'put') return request
  const quorums = stored.get(bucketOfRequest(request.message) ?? '')
  const read = request as Envelope<Get>
  if (quorums?.w === undefined || read.message.type !== 'get' || !isExact(read.message))
    return currentRead(read, quorums)
  return withQuorums(read, { ...quorums, w: quorums.w })
}
