// The default number of nodes and the default memory of each, from the cores and the memory of the machine or
// container. They never change an option that was given, nor the node count of an existing directory.

import { availableParallelism } from 'node:os'
import { limits } from '../base/limits.js'
import { availableBytes } from '../base/system/machine-memory.js'

const MiB = 1024 * 1024
/** Enough for three copies, as in the paper. */
const nodesMin = 3
/** What a node needs under load besides its objects: its heap, its mailboxes and RocksDB's buffers. */
const nodeOverheadBytes = 128 * MiB
/** The cluster leaves at least this share of the memory to the application. */
const applicationShare = 0.2
const memoryMax = 256 * MiB
/** Has room for objects of 4 MiB: a value of 1 MiB with some siblings. */
const memoryMin = 32 * MiB

/**
 * One node per core, from 3 to `copiesMax`, and never fewer than `n`. The overhead of the nodes may take half of
 * the memory. More than `copiesMax` nodes cost more in threads than they gain.
 */
export function nodesDefault(
  n: unknown,
  cores: number = availableParallelism(),
  bytes: number = availableBytes(),
): number {
  const copies = typeof n === 'number' && n <= limits.copiesMax ? Math.floor(n) : 0
  const affordable = Math.floor(bytes / 2 / nodeOverheadBytes)
  return Math.max(nodesMin, copies, Math.min(cores, limits.copiesMax, affordable))
}

/** Bytes per node. Objects take at most half of the memory, but each node has 16 times `valueBytesMax`. */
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
 * The memory against which the `memory` limits of buckets are checked. With the default `memory` it can exceed
 * what the nodes have: limits may count on half of the machine, and are then scaled down (bucket-memory.ts).
 */
export function memoryForLimits(
  nodes: number,
  memory: number,
  cores: number = availableParallelism(),
  bytes: number = availableBytes(),
): number {
  if (memory === memoryMax || memory !== memoryDefault(nodes, undefined, bytes)) return nodes * memory
  const nodesMost = Math.max(nodes, Math.min(cores, limits.copiesMax))
  return Math.max(nodes * memory, Math.min(bytes / 2, nodesMost * memoryMax))
}
