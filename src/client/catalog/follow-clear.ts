// Moves a request to its bucket's current generation. A write moves when it is sent, and again if a node has
// refused it because of a clear. A socket client's get moves if its response brings the news of a clear,
// which may have taken effect before the get was called.
//
// Invariant: a request never passes a drop, because the name may belong to another bucket by then.

import { bucketOf, bucketPrefix, isOfCache } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { ClientPut } from '../../core/protocol/write.js'
import { ClearedKeys, type Generations } from '../../runtime/shared/generations.js'
import type { CatalogAccess } from '../cluster/core.js'
import type { FollowClear } from '../requests/open-request.js'

export function clearFollower(
  generations: Generations,
  catalog: Pick<CatalogAccess, 'propertiesOf' | 'creationOf'>,
  isRelayed: boolean,
): FollowClear {
  const cleared = new ClearedKeys(generations)
  return (request) => {
    const follows =
      request.type === 'put' ? request.followsClear === true : isRelayed && !isOfCache(request.key)
    if (!follows || !cleared.has(request.key)) return undefined
    const bucket = bucketOf(request.key)
    // The generation is read first, so that the catalog shows any drop that has raised it.
    const prefix = bucketPrefix(bucket, generations.of(bucket))
    // This refreshes an attached thread's copy of the catalog.
    catalog.propertiesOf(bucket)
    const creation = catalog.creationOf(bucket)
    if (creation === undefined || request.key < bucketPrefix(bucket, creation)) return undefined
    const key = (prefix + request.key.slice(request.key.indexOf('\0') + 1)) as Key
    if (request.type === 'get') return { ...request, key }
    return new ClientPut({ key, hash: request.hash }, request, request, request, request)
  }
}
