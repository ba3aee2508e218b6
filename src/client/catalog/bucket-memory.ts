// The `memory` option of a bucket: its budget in bytes across all nodes. Each node provides an equal share
// (storage/buffer/pools.ts).

import { RingspunError } from '../../base/errors.js'
import { cacheBucketPrefix, outcomesBucket } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import { footprintBytes } from '../../storage/buffer/layout.js'
import { emptyPool, type PoolUse, poolUse } from '../../storage/buffer/pools.js'
import type { BucketProperties } from '../api/api.js'
import { memoryForLimits } from '../arguments/default-sizes.js'
import { describe } from '../arguments/keys.js'

/** The fraction of all memory that buckets can reserve. The rest is left for buckets without a budget. */
const shareMax = 0.75
const outcomeShare = 1 / 16

export function checkMemory(value: unknown): number {
  const min = limits.bucketMemoryMin
  if (value === 0 || (Number.isSafeInteger(value) && (value as number) >= min)) return value as number
  const reason = `memory must be at least ${min} bytes across all nodes, or 0 for no separate budget; got ${describe(value)}`
  throw new RingspunError('option-invalid', reason, { option: 'memory', min })
}

interface ClusterSize {
  readonly nodes: number
  readonly nodesAtFirst?: number | undefined
  readonly memory: number
}

/** Returns the total for `checkMemories`. An application keeps its budgets when its cluster shrinks. */
export function totalMemory({ nodes, nodesAtFirst = nodes, memory }: ClusterSize): number {
  return Math.max(memoryForLimits(nodes, memory), memoryForLimits(nodesAtFirst, memory))
}

/** Refuses a budget that the nodes have no room for. `total` is the memory of all nodes, in bytes. */
export function checkMemories(
  buckets: ReadonlyMap<string, Partial<BucketProperties>>,
  name: string,
  wanted: number,
  total: number,
): void {
  let sum = wanted
  let count = 1
  for (const [other, { memory = 0 }] of buckets) {
    if (other === name || memory === 0) continue
    sum += memory
    count++
  }
  const max = Math.floor(total * shareMax)
  if (sum > max) {
    const reason = `the memory limits of all buckets add up to ${sum} bytes, but at most ${max} are allowed (three quarters of the memory of all nodes). Raise the memory option of Cluster.open, or lower a bucket's limit`
    throw new RingspunError('option-invalid', reason, { option: 'memory', max })
  }
  const limit = limits.bucketsWithMemoryMax
  if (count <= limit) return
  const reason = `at most ${limit} buckets can have their own memory limit: omit the memory option`
  throw new RingspunError('option-invalid', reason, { option: 'memory', limit })
}

/**
 * The share of each bucket's limit on one node. If the limits do not fit, they are scaled down in proportion:
 * the cluster may have less memory than when they were set.
 */
export function nodeLimits(
  buckets: ReadonlyMap<string, Partial<BucketProperties>>,
  nodes: number,
  nodeBytes: number,
): (readonly [bucket: string, bytes: number])[] {
  const limited = [...buckets].flatMap(([name, { memory }]) => (memory ? [[name, memory] as const] : []))
  const sum = limited.reduce((total, [, memory]) => total + memory, 0)
  const scale = Math.min(1, (nodes * nodeBytes * shareMax) / sum)
  return limited.map(([name, memory]) => [name, Math.floor((memory * scale) / nodes)])
}

/**
 * Adds a limit for the results that loads pass to other threads, if a cache has a budget. Those that are too
 * large for that budget then evict only each other. The limit has room for the largest value.
 */
export function withOutcomeLimit(
  given: readonly (readonly [bucket: string, bytes: number])[],
  { memory, valueBytesMax }: { readonly memory: number; readonly valueBytesMax: number },
): (readonly [bucket: string, bytes: number])[] {
  const isNeeded = given.some(([name]) => name.startsWith(cacheBucketPrefix))
  if (!isNeeded || given.length >= limits.bucketsWithMemoryMax) return [...given]
  const bytes = Math.max(memory * outcomeShare, footprintBytes(valueBytesMax + 2 * limits.keyBytesMax))
  return [...given, [outcomesBucket, Math.floor(Math.min(bytes, memory * (1 - shareMax)))]]
}

/**
 * Returns the memory use of a bucket with a budget, read from these nodes' shared memory. Returns undefined
 * if it has no budget on any of them.
 */
export function memoryUse(
  memories: readonly (SharedArrayBuffer | undefined)[],
  nodes: readonly NodeId[],
  bucket: string,
): PoolUse | undefined {
  return totalUse(nodes.map((node) => memories[node] && poolUse(memories[node], bucket)))
}

export function totalUse(uses: readonly (PoolUse | undefined)[]): PoolUse | undefined {
  let sum: PoolUse | undefined
  for (const use of uses) {
    if (use === undefined) continue
    const { objects, bytes, evictions } = sum ?? emptyPool
    sum = {
      objects: objects + use.objects,
      bytes: bytes + use.bytes,
      evictions: evictions + use.evictions,
    }
  }
  return sum
}
