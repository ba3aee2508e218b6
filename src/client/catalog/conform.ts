// Adapts a request to the bucket as it is now. It was built for a draft that another program has created with
// other defaults, or before its bucket became exact.

import { withMessage } from '../../actors/current-quorums.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { BucketProperties } from '../api/api.js'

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
