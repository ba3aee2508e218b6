// The entry points `ringspun` and `ringspun/next` in the edge runtime of Next.js, which has neither threads
// nor files. Next.js bundles the cache handlers into every middleware and edge route, so their modules must
// load there. That code then uses the incremental cache of the Node.js server that runs it.
//
// Invariant: opening a cluster and naming a bucket succeed, and any other use of them throws.

import { RingspunError, withRemedy } from './base/errors.js'

export { RingspunError } from './base/errors.js'
export { version } from './base/version.js'

function refuse(): never {
  const error = new RingspunError('bundled', 'ringspun cannot run in the edge runtime')
  throw withRemedy(error, "use ringspun only in routes and middleware with the runtime 'nodejs'")
}

/** Returns an object whose other methods throw. It has no `then`, so that a promise can resolve to it. */
function only(members: Record<PropertyKey, unknown>): object {
  return new Proxy(members, { get: (_, name) => (name === 'then' ? undefined : (members[name] ?? refuse)) })
}

export const Cluster: object = only({ open: async () => only({ bucket: () => only({}) }) })

/** Next.js uses its default where the handler class is undefined. */
export function nextIncrementalCacheHandler(): undefined {}

/** Caches nothing. A revalidated tag still reaches the bucket, through the server's incremental cache. */
export function nextCacheHandler(): object {
  const skip = async () => {}
  return { get: skip, set: skip, refreshTags: skip, updateTags: skip, getExpiration: async () => 0 }
}
