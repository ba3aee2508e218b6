// Publishes the key statistics of a node's buckets in its counters, so that the dashboard can show key counts
// without sending requests. A node counts only the partitions that it owns, so the sum has each key once.
//
// Invariant: a count is either a sum over all nodes of the ring, or unknown. The group with the empty name
// stands for the buckets without a group. Its count, 0, is known only if every bucket with keys has a group.

import { bucketOf, bucketPrefix, cacheBucketPrefix } from '../../base/internal-key.js'
import type { Key, NodeId, Partition } from '../../base/units.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { Ring } from '../../core/ring/ring.js'
import { type Counters, namedGroupsMax } from '../shared/counters.js'
import type { Generations } from '../shared/generations.js'
import type { KeyCount, KeyStats } from './key-stats.js'

const noKeys: KeyCount = { keys: 0, isUpperBound: false }

export class KeyCountWriter {
  /** The index of each bucket's group in the counters. */
  private readonly places = new Map<string, number>()
  private readonly others: number

  constructor(
    private readonly counters: Counters,
    private readonly node: NodeId,
    private readonly keyStats: Pick<KeyStats, 'prefixes' | 'estimate'>,
    private readonly generations: Pick<Generations, 'of'>,
  ) {
    this.others = counters.group(node, 'keys', '')
    // A node inherits the groups of its previous incarnation.
    for (const { kind, name } of counters.groupsOf(node)) if (kind === 'keys') this.placeOf(name)
  }

  /** `ring` is undefined while the node may be missing writes. Nodes disagree on owners while it changes. */
  publish(ring: Ring | undefined): void {
    const prefixes = this.keyStats.prefixes()
    if (ring === undefined || ring.change !== undefined || prefixes === undefined)
      return this.counters.resetGroups(this.node, 'keys')
    let hasOthers = false
    for (const prefix of prefixes) {
      const bucket = bucketOf(prefix as Key)
      if (isShown(bucket) && this.placeOf(bucket) === this.others) hasOthers = true
    }
    const owned = ownedPartitions(ring, this.node)
    for (const [bucket, place] of this.places) {
      if (place === this.others) continue
      this.write(place, this.keyStats.estimate(bucketPrefix(bucket, this.generations.of(bucket)), owned))
    }
    this.write(this.others, hasOthers ? undefined : noKeys)
  }

  private placeOf(bucket: string): number {
    const { places } = this
    if (!places.has(bucket) && places.size <= namedGroupsMax)
      places.set(bucket, this.counters.group(this.node, 'keys', bucket))
    return places.get(bucket) ?? this.others
  }

  private write(place: number, count: KeyCount | undefined): void {
    const { keys, isUpperBound } = count ?? noKeys
    this.counters.values.set([keys, Number(isUpperBound), Number(count !== undefined)], place)
  }
}

/** Internal buckets start with @. Of these, the dashboard shows caches and the numbered Redis databases. */
function isShown(bucket: string): boolean {
  return !/^@\D/.test(bucket) || bucket.startsWith(cacheBucketPrefix)
}

function ownedPartitions(ring: Ring, node: NodeId): Partition[] {
  const owned: Partition[] = []
  for (let partition = 0; partition < ring.partitions; partition++)
    if (preferenceList(ring, partition)[0] === node) owned.push(partition)
  return owned
}

/** Reads the counts of these nodes. The returned function gives a bucket's sum, unless that is unknown. */
export function readKeyCounts(
  counters: Counters,
  nodes: readonly NodeId[],
): (bucket: string) => KeyCount | undefined {
  const byNode = nodes.map((node) => counters.groupsOf(node).filter(({ kind }) => kind === 'keys'))
  return (bucket) => {
    const sum = { ...noKeys }
    for (const groups of byNode) {
      const group = groups.find(({ name }) => name === bucket) ?? groups.find(({ name }) => name === '')
      const [keys = 0, isUpperBound, isKnown] = group?.values ?? []
      if (isKnown !== 1) return undefined
      sum.keys += keys
      sum.isUpperBound ||= isUpperBound === 1
    }
    return sum
  }
}
