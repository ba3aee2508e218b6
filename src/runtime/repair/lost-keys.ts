// Looks up keys and buckets in the recorded losses. A node refuses to report such a key as absent.

import { cacheBucketPrefix } from '../../base/internal-key.js'
import type { Key, Partition } from '../../base/units.js'
import type { Loss } from '../../storage/damage-record.js'
import { objectRow } from '../../storage/row-keys.js'
import { includesPrefix } from '../../storage/row-ranges.js'
import { isInGap } from '../../storage/salvage/gaps.js'

/** Whether the loss affects the bucket of this key or prefix. */
function affects({ prefixes }: Loss, key: string): boolean {
  return !key.startsWith(cacheBucketPrefix) && prefixes.some((prefix) => key.startsWith(prefix))
}

export class LostKeys {
  /** The partitions in which any key may be lost. */
  readonly partitions = new Set<Partition>()

  constructor(
    private readonly losses: readonly Loss[],
    partitions: number,
  ) {
    for (const { prefixes, ranges } of losses) {
      for (let partition = 0; partition < partitions; partition++) {
        if (prefixes.some((prefix) => includesPrefix(ranges, objectRow(partition, prefix as Key))))
          this.partitions.add(partition)
      }
    }
  }

  has(partition: Partition, key: Key): boolean {
    if (!this.partitions.has(partition)) return false
    const row = objectRow(partition, key)
    return this.losses.some((loss) => affects(loss, key) && isInGap(loss.ranges, row))
  }

  /** Whether a key with this prefix may be lost in the partition. The prefix includes its bucket's NUL. */
  hasPrefix(partition: Partition, prefix: string): boolean {
    if (!this.partitions.has(partition)) return false
    const start = objectRow(partition, prefix as Key)
    return this.losses.some((loss) => affects(loss, prefix) && includesPrefix(loss.ranges, start))
  }

  hasPrefixAnywhere(prefix: string): boolean {
    for (const partition of this.partitions) if (this.hasPrefix(partition, prefix)) return true
    return false
  }
}
