// Moves a write to its bucket's current generation: when it is sent, and again if a node has refused it
// because of a clear.
//
// Invariant: a write never passes a drop, because the name may belong to another bucket by then.

import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { ClientPut } from '../../core/protocol/write.js'
import { ClearedKeys, type Generations } from '../../runtime/shared/generations.js'
import type { CatalogAccess } from '../cluster/core.js'
import type { FollowClear } from '../requests/open-request.js'

export function clearFollower(
  generations: Generations,
  catalog: Pick<CatalogAccess, 'propertiesOf' | 'creationOf'>,
): FollowClear {
  const cleared = new ClearedKeys(generations)
  return (put) => {
    if (put.followsClear !== true || !cleared.has(put.key)) return undefined
    const bucket = bucketOf(put.key)
    // The generation is read first, so that the catalog shows any drop that has raised it.
    const prefix = bucketPrefix(bucket, generations.of(bucket))
    // This refreshes an attached thread's copy of the catalog.
    catalog.propertiesOf(bucket)
    const creation = catalog.creationOf(bucket)
    if (creation === undefined || put.key < bucketPrefix(bucket, creation)) return undefined
    const key = (prefix + put.key.slice(put.key.indexOf('\0') + 1)) as Key
    return new ClientPut({ key, hash: put.hash }, put, put, put, put)
  }
}
