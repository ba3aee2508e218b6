// Derives the default number of nodes and the default memory per node from the options and the memory of the
// machine or container. The defaults never override a given option, or the node count of an existing
// directory.

import { availableParallelism } from 'node:os'
import { limits } from '../../base/limits.js'
import { applicationShare, availableBytes } from '../../base/system/machine-memory.js'

const MiB = 1024 * 1024
/** Enough for three replicas, as in the paper. */
export const nodesMin = 3
/** The memory a node needs under load besides its objects: its heap, its mailboxes and RocksDB's buffers. */
export const nodeOverheadBytes = 128 * MiB
const memoryMax = 256 * MiB
/** Enough for objects of 4 MiB, such as a 1 MiB value with a few siblings. */
const memoryMin = 32 * MiB

/**
 * Three nodes, or one per thread up to `replicasMax`, and never fewer than `n`. The overhead of the nodes
 * may take half of the memory. More than `replicasMax` nodes cost more in threads than they gain.
 */
export function nodesDefault(
  n: unknown,
  threads: number = nodesMin,
  bytes: number = availableBytes(),
): number {
  const replicaCount = typeof n === 'number' && n <= limits.replicasMax ? Math.floor(n) : 0
  const affordable = Math.floor(bytes / 2 / nodeOverheadBytes)
  return Math.max(nodesMin, replicaCount, Math.min(threads, limits.replicasMax, affordable))
}

/**
 * Returns the bytes per node. Objects take at most half of the memory, but each node gets at least 16 times
 * `valueBytesMax`, up to `memoryMax`.
 */
export function memoryDefault(
  nodes: number,
  valueBytesMax: unknown,
  bytes: number = availableBytes(),
): number {
  const total = Math.min(bytes / 2, bytes * (1 - applicationShare) - nodes * nodeOverheadBytes)
  const share = Math.floor(total / nodes / MiB) * MiB
  const needed = Number.isInteger(valueBytesMax) ? (valueBytesMax as number) * 16 : 0
  return Math.min(memoryMax, Math.max(memoryMin, share, needed))
}

/**
 * Returns the total against which the `memory` budgets of buckets are checked. With the default `memory`, it
 * can exceed what the nodes have: budgets may assume half of the machine, and are then scaled down
 * (bucket-memory.ts).
 */
export function memoryForLimits(
  nodes: number,
  memory: number,
  cores: number = availableParallelism(),
  bytes: number = availableBytes(),
): number {
  if (memory === memoryMax || memory !== memoryDefault(nodes, undefined, bytes)) return nodes * memory
  const nodesMost = Math.max(nodes, Math.min(cores, limits.replicasMax))
  return Math.max(nodes * memory, Math.min(bytes / 2, nodesMost * memoryMax))
}
