// Delivers the hints of nodes that had left the ring, but had not been removed when the last process stopped.
// It reads them from the closed store in the node's folder, and merges them into the replicas.
//
// Invariants: a folder is marked as drained only after the replicas have stored each of its hints, and no new
// node takes its number before that. A hint is never delivered if it could bring back a deleted key.

import { join } from 'node:path'
import { RingspunError } from '../../base/errors.js'
import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ClusterSettings } from '../../client/arguments/options.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import { copyKey } from '../../client/catalog/copy-bucket.js'
import type { ClusterCore } from '../../client/cluster/core.js'
import { threadTiming } from '../../client/watch/event-clock.js'
import { membersOf } from '../../core/membership/history.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { latestOf, merge } from '../../core/versions/merge.js'
import { conflictsOf } from '../../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import { decodeVerified, encodeObject, hasValidChecksum } from '../../core/versions/object-codec.js'
import { within } from '../../runtime/threads/within.js'
import type { DataDirectory } from '../../storage/data-directory.js'
import { highWaterFile, readHighWater } from '../../storage/high-water.js'
import { hasStore, isDrained, markDrained, objectsFolder } from '../../storage/missing-store.js'
import { allHintBounds, hintKeyOfRow } from '../../storage/row-keys.js'
import { openRecoverable } from '../../storage/salvage/judged-store.js'
import type { Row } from '../../storage/store.js'
import type { RingState } from './membership.js'

/** How long `Cluster.open` waits for the delivery, which then continues in the background. */
const openMsMax: Millis = 5_000
const hintsAtOnce = 64

interface DepartedPorts {
  readonly directory: DataDirectory
  readonly settings: Pick<ClusterSettings, 'log' | 'reapAfterMs'>
  readonly buckets: Buckets
  readonly core: () => ClusterCore
  /** No tombstone with a later timestamp has been purged. */
  readonly purgedUntil: () => Timestamp
  readonly isClosing: () => boolean
}

export class DepartedHints {
  private readonly ring: Ring
  /** The nodes that had departed before this process started, until their folders are drained. */
  private readonly departed: Set<NodeId>

  constructor(
    { ring, history }: RingState,
    private readonly ports: DepartedPorts,
  ) {
    this.ring = ring
    // A joining node has a folder before it is in the ring.
    const known = new Set([...ring.nodes, ...membersOf(history).map(({ node }) => node)])
    const all = Array.from({ length: limits.nodesMax }, (_, index) => index + 1)
    this.departed = new Set(all.filter((node) => !known.has(node) && this.hasUndrainedStore(node)))
  }

  /** Whether the folder with this number belongs to a departed node, and may have undelivered hints. */
  mayExistOn(node: NodeId): boolean {
    return this.departed.has(node)
  }

  /** Starts the delivery. It never rejects: a failure is logged, and the next open tries again. */
  async start(): Promise<void> {
    if (this.departed.size === 0) return
    await within(Promise.all([...this.departed].map((node) => this.drain(node))), { ms: openMsMax })
  }

  private hasUndrainedStore(node: NodeId): boolean {
    const path = this.ports.directory.nodePath(node)
    return hasStore(path) && !isDrained(join(path, objectsFolder))
  }

  private async drain(node: NodeId): Promise<void> {
    const { directory, settings } = this.ports
    const path = directory.nodePath(node)
    try {
      const obstacle = await this.deliverAll(path)
      if (obstacle !== undefined) return this.warn(node, obstacle)
      this.checkOpen()
      markDrained(join(path, objectsFolder))
      this.departed.delete(node)
      settings.log(
        'info',
        `node ${node} has left the cluster and has no more hints, so you may delete ${path}`,
      )
    } catch (error) {
      this.warn(node, `${(error as Error).message}. The next open tries again`)
    }
  }

  private warn(node: NodeId, reason: string): void {
    const { directory, settings } = this.ports
    const problem = `node ${node} has left the cluster, but its hints could not all be delivered: ${reason}`
    settings.log(
      'warn',
      `${problem}. Keep ${directory.nodePath(node)}, which may have the only copies of some writes`,
    )
  }

  private checkOpen(): void {
    if (this.ports.isClosing()) throw new RingspunError('closed', 'the cluster is closing')
  }

  /** Returns why some hints remain undelivered, or undefined if none do. */
  private async deliverAll(path: string): Promise<string | undefined> {
    const options = { ring: this.ring, onProgress: () => this.checkOpen() }
    const mark = readHighWater(join(path, highWaterFile))
    const reader = await openRecoverable(join(path, objectsFolder), mark, options)
    try {
      const rows = reader.rows(allHintBounds)
      const outcomes = { delivered: 0, corrupt: 0, outdated: 0 }
      const work = async () => {
        for (const row of rows) outcomes[await this.deliver(row)]++
      }
      await Promise.all(Array.from({ length: hintsAtOnce }, work))
      if (outcomes.corrupt > 0 || !reader.vouchesFor(allHintBounds)) return 'its store is corrupt'
      if (outcomes.outdated === 0) return undefined
      return `${outcomes.outdated} of them are older than a purged tombstone, and could bring back deleted keys`
    } finally {
      reader.close()
    }
  }

  /** A hint counts as delivered if its bucket has been cleared or dropped, or is now memory-only. */
  private async deliver({ row, value }: Row): Promise<'delivered' | 'corrupt' | 'outdated'> {
    const { buckets, core, settings, purgedUntil } = this.ports
    const key = keyOfHint(hintKeyOfRow(row))
    if (!hasValidChecksum(value, hashOf(this.ring, key))) return 'corrupt'
    const name = bucketOf(key)
    const properties = buckets.find(name)
    const isCurrent = key.startsWith(bucketPrefix(name, core().current.generations.of(name)))
    if (!isCurrent || properties === undefined || properties.durability === 'memory') return 'delivered'
    const hint = decodeVerified(Buffer.from(value))
    let isOutdated = false
    // The limit is read after the replicas, so it covers any tombstone that they no longer have.
    await copyKey(core(), key, properties, transitMsOf(settings.reapAfterMs), threadTiming, (found) => {
      const merged = withHint(found, hint, purgedUntil())
      isOutdated = merged === undefined
      return merged
    })
    return isOutdated ? 'outdated' : 'delivered'
  }
}

/** Merges a hint into the replicas' object. Returns undefined if a purged tombstone may supersede it. */
function withHint(
  found: StoredObject | undefined,
  hint: StoredObject,
  purgedUntil: Timestamp,
): StoredObject | undefined {
  const { stamp } = latestOf(hint)
  if (found === undefined) return stamp > purgedUntil ? hint : undefined
  const merged = merge(found, hint, conflictsOf(found, hint))
  // No later tombstone has been purged while the replicas still have an earlier version.
  if (stamp > purgedUntil || latestOf(found).stamp < stamp) return merged
  return Buffer.compare(encodeObject(merged, 0), encodeObject(found, 0)) === 0 ? found : undefined
}
