// Applies the invalidations of other hosts to this host's caches. It runs in the owning thread, whenever the
// replicator merges a segment of an invalidation log (invalidation-log.ts).
//
// Invariant: a segment is stored only after it has been applied. The host's copy of the segment therefore
// records what has been applied, and the home delivers the rest again after a crash.

import type { Millis } from '../../base/units.js'
import { addedSince, type Invalidation, parseSegment } from '../../client/bus/invalidation-log.js'
import type { CacheCluster } from '../../client/cache/cache.js'
import { removeKey } from '../../client/cache/changes/key-changes.js'
import type { CacheContext } from '../../client/cache/loading/context.js'
import { openInternally } from '../../client/cache/open-cache.js'
import { invalidationsBucket } from '../../client/catalog/internal-buckets.js'
import type { StoredObject } from '../../core/versions/object.js'
import { timestampMillis } from '../../core/versions/timestamp.js'
import type { HomedKey } from '../../replication/home.js'
import { slotsFromLog } from '../../runtime/shared/invalidations.js'
import { cacheWall, wall } from '../../runtime/threads/clock.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import { ClusterCopies } from '../home/local-copies.js'

const prefix = `${invalidationsBucket}\0`
/** A new host does not replay the segments that were written more than this long before its start. */
const replayMsMax: Millis = 60_000

export class InvalidatingCopies extends ClusterCopies {
  private readonly caches = new Map<string, CacheContext<unknown>>()
  private readonly mutex = new KeyedMutex()
  private readonly replayFrom = wall() - replayMsMax

  constructor(
    private readonly owner: CacheCluster,
    ...parts: ConstructorParameters<typeof ClusterCopies>
  ) {
    super(...parts)
  }

  override merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    if (!key.startsWith(prefix)) return super.merge(key, object)
    const name = key.slice(prefix.length, key.indexOf('/'))
    // Concurrent merges of one segment would repeat invalidations, and remove values that were loaded since.
    return this.exclusively(key, async () => {
      const added = this.unapplied(await this.read(key), object)
      // A cache applies one segment at a time, so that a backlog cannot crowd out the application's requests.
      if (added?.length !== 0) await this.exclusively(name, () => this.invalidate(name, added))
      return super.merge(key, object)
    })
  }

  private async exclusively<R>(name: string, work: () => Promise<R>): Promise<R> {
    const { ready, leave } = this.mutex.join([name])
    await ready
    return work().finally(leave)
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
    // A cache that no thread has opened yet may have entries on disk, or from the previous holder process.
    const cache = this.caches.get(name) ?? this.evenIfClosing(() => openInternally(this.owner, name).context)
    this.caches.set(name, cache)
    if (cache.settings.home === 'none') return
    const slots = new Set<number>()
    const keys = new Set<string>()
    for (const each of added ?? [['gone', ...cache.scopeSlots] as const]) {
      if (typeof each === 'string') keys.add(each)
      else {
        const [how, ...logged] = each
        const raised = slotsFromLog(logged)
        cache.tables.invalidations.raise(raised, how, cacheWall())
        for (const slot of raised) slots.add(slot)
      }
    }
    await Promise.all([
      cache.numbers()?.keep([...slots]),
      ...Array.from(keys, (key) => this.remove(cache, key)),
    ])
  }

  /** This host has usually not cached the key, which shared memory shows without a request. */
  private async remove(cache: CacheContext<unknown>, text: string): Promise<void> {
    const stored = cache.keys.identify(Buffer.from(text, 'latin1'))
    await removeKey(cache, stored, cache.changes.deadline(), true)
  }

  /** A closing cluster refuses new calls, but the replicator runs until it has uploaded its backlog. */
  private evenIfClosing<R>(step: () => R): R {
    return this.owner.core.current.requests.continueCall(step)
  }
}
