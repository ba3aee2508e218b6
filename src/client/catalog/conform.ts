// Adapts the requests that were built for a draft. Another program may have created the bucket first, with
// other defaults.
//
// Invariant: no request reaches the nodes in a draft's mode, because even a get could then discard siblings.

import { asOrdinaryGet, withMessage } from '../../actors/current-quorums.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import type { BucketProperties } from '../api/api.js'
import type { CatalogAccess } from '../cluster/core.js'
import type { DraftReads } from '../requests/open-request.js'
import { writtenBucket } from './write-gate.js'

/** A get cannot wait for its bucket to be stored, because reading leaves the mode open. */
export function draftReads(catalog: Pick<CatalogAccess, 'propertiesOf' | 'isDraft'>): DraftReads {
  return {
    probeFor(request) {
      if (!catalog.isDraft(writtenBucket(request.message.key))) return undefined
      return withMessage<Get>(request, { ...asOrdinaryGet(request).message, conflicts: 'siblings' })
    },
    afterProbe: (probe) => conformed(probe, catalog.propertiesOf(writtenBucket(probe.message.key))),
  }
}

/** Returns the request itself if it was built for a bucket of this kind. */
export function conformed(request: Envelope, properties: BucketProperties): Envelope {
  const { message } = request
  if (message.type !== 'get' && (message.type !== 'put' || message.change === 'merge')) return request
  const { exact = false, conflicts, n, r, w, dw, durability: level } = properties
  const isAlike = message.conflicts === conflicts && message.n === n
  if (message.type === 'get') {
    if (isAlike && (message.w === undefined || (exact && message.w === w))) return request
    const { w: _w, ...plain } = message
    return withMessage(request, { ...plain, conflicts, n, r, pr: 0, ...(exact && { w }) })
  }
  if (isAlike && message.exact === exact && message.level === level && (!exact || message.w === w))
    return request
  return withMessage(request, { ...message, exact, conflicts, n, r, w, dw, pw: exact ? w : 0, level })
}
