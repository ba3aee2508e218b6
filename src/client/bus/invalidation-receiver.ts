// Applies the invalidations of other hosts to this host's caches. It runs in the owning thread, whenever the
// replicator merges a segment of an invalidation log (invalidation-log.ts).
//
// Invariant: a segment is stored only after it has been applied. The host's copy of the segment therefore
// records what has been applied, and the home delivers the rest again after a crash.

import type { Millis } from '../../base/units.js'
import type { StoredObject } from '../../core/versions/object.js'
import { timestampMillis } from '../../core/versions/timestamp.js'
import type { HomedKey } from '../../replication/home.js'
import { wholeSlot } from '../../runtime/shared/invalidations.js'
import { cacheWall, wall } from '../../runtime/threads/clock.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import { cacheBucket } from '../arguments/keys.js'
import type { CacheCluster } from '../cache/cache.js'
import type { CacheContext } from '../cache/context.js'
import { openInternally } from '../cache/open-cache.js'
import { invalidationsBucket } from '../catalog/internal-buckets.js'
import { ClusterCopies } from '../home/local-copies.js'
import { addedSince, type Invalidation, parseSegment } from './invalidation-log.js'

const prefix = `${invalidationsBucket}\0`
/** A new host does not replay the segments that were written more than this long before its start. */
const replayMsMax: Millis = 60_000

export class InvalidatingCopies extends ClusterCopies {
  private readonly caches = new Map<string, CacheContext<unknown>>()
  private readonly merging = new KeyedMutex()
  private readonly replayFrom = wall() - replayMsMax

  constructor(
    private readonly owner: CacheCluster,
    ...parts: ConstructorParameters<typeof ClusterCopies>
  ) {
    super(...parts)
  }

  override merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    return key.startsWith(prefix) ? this.mergeSegment(key, object) : super.merge(key, object)
  }

  private async mergeSegment(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    // Concurrent merges of one segment would repeat invalidations, and remove values that were loaded since.
    const ticket = this.merging.join([key])
    try {
      await ticket.ready
      const added = this.unapplied(await this.read(key), object)
      if (added?.length !== 0) await this.invalidate(key.slice(prefix.length, key.indexOf('/')), added)
      return await super.merge(key, object)
    } finally {
      ticket.leave()
    }
  }

  /** Returns undefined if the whole cache must be invalidated instead, which is always safe. */
  private unapplied(held: StoredObject | undefined, incoming: StoredObject): Invalidation[] | undefined {
    const [known, next] = [held?.siblings[0], incoming.siblings[0]]
    if (next === undefined || (known === undefined && timestampMillis(next.stamp) < this.replayFrom))
      return undefined
    const segment = parseSegment(next.value)
    return segment && addedSince(known && parseSegment(known.value), segment)
  }

  private async invalidate(name: string, added: readonly Invalidation[] | undefined): Promise<void> {
    const { requests, caches, propertiesOf } = this.owner.core.current
    const whole = wholeSlot(`${name}\0`)
    try {
      const cache = this.cacheOf(name)
      if (cache.settings.home === 'none') return
      const distinct = new Set<Invalidation>(added ?? [['gone', whole]])
      await Promise.all(Array.from(distinct, (each) => applyInvalidation(cache, each)))
    } catch (error) {
      // A closing cluster refuses deletes. A cache on disk must get the segment again after the next open.
      if (!requests.refuses(undefined) || propertiesOf(cacheBucket(name)).durability !== 'memory') throw error
      caches.invalidations.raise([whole], 'gone', cacheWall())
    }
  }

  /** A cache that no thread has opened yet may have entries on disk, or from the previous holder process. */
  private cacheOf(name: string): CacheContext<unknown> {
    const cache = this.caches.get(name) ?? openInternally(this.owner, name).context
    this.caches.set(name, cache)
    return cache
  }
}

async function applyInvalidation(cache: CacheContext<unknown>, invalidation: Invalidation): Promise<void> {
  const { tables, entries, keys } = cache
  // Persisting a slot before its stored numbers are restored would lose them.
  await cache.numbers()?.restored
  if (typeof invalidation === 'string') {
    const { key, text, leaseKey } = keys.identify(Buffer.from(invalidation, 'latin1'))
    await tables.leases.forbidStoring(leaseKey)
    await Promise.all([entries.remove(key), entries.removeOutcome(text)])
  } else {
    const [how, ...slots] = invalidation
    tables.invalidations.raise(slots, how, cacheWall())
    await cache.numbers()?.keep(slots)
  }
}
