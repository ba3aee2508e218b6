// Adapts the requests that have waited through a change of holder to the new nodes.

import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import type { Message } from '../../core/protocol/envelope.js'
import type { Generations } from '../../runtime/shared/generations.js'

/** The request fields that start with a bucket prefix. */
const fields = ['key', 'prefix', 'after'] as const

/**
 * Rewrites a waiting request for the new nodes. A bucket may have a different generation there, because it
 * was cleared in the meantime or is kept only in memory (client/catalog/bucket-generations.ts).
 */
export function renewedMessage(message: Message, generations: Generations): Message {
  const known: Readonly<Record<string, unknown>> = { ...message }
  const changed: Record<string, string> = {}
  for (const field of fields) {
    const text = known[field]
    const end = typeof text === 'string' ? text.indexOf('\0') : -1
    if (end < 0) continue
    const bucket = bucketOf(text as Key)
    const renewed = bucketPrefix(bucket, generations.of(bucket)) + (text as string).slice(end + 1)
    if (renewed !== text) changed[field] = renewed
  }
  return Object.keys(changed).length === 0 ? message : ({ ...message, ...changed } as Message)
}
