// Determines how much memory this process may use, from which the default sizes are derived.

import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

const MiB = 1024 * 1024
/** The cluster leaves at least this share of the memory to the application. */
export const applicationShare = 0.2
/** What a node without a directory needs under a light load, apart from its store and its object buffer. */
const disklessOverheadBytes = 32 * MiB
const storeBytesMin = 32 * MiB

/** Node.js reads it from several files. */
let limit: number | undefined

/** The memory limit of the container, or else the memory of the machine. */
export function availableBytes(): number {
  // Without a limit this is 0 or undefined, depending on the version of Node.js.
  limit ??= process.constrainedMemory?.() ?? 0
  return limit > 0 ? Math.min(limit, totalmem()) : totalmem()
}

/** Returns one node's share of this thread's heap. A shared thread is assumed to run all nodes. */
export function heapBytesFor(nodes: number, isShared: boolean): number {
  return Math.min(getHeapStatistics().heap_size_limit / (isShared ? nodes : 1), availableBytes() / nodes)
}

/**
 * Returns the memory that remains for the store of one node without a directory. Object buffers that exceed
 * half of the memory are assumed never to fill, because no default is that large.
 */
export function storeBytesFor(nodes: number, bufferBytes: number, bytes: number = availableBytes()): number {
  const buffer = Math.min(bufferBytes, bytes / 2 / nodes)
  const left = (bytes * (1 - applicationShare)) / nodes - buffer - disklessOverheadBytes
  return Math.max(storeBytesMin, Math.floor(left))
}

/**
 * Returns the size of one RocksDB write buffer, from 4 to 32 MiB. Larger buffers mean fewer compactions, but
 * a node fills up to three of them, and the buffers of all nodes should stay under a tenth of the memory.
 */
export function writeBufferBytesFor(nodes: number, bytes: number = availableBytes()): number {
  return Math.min(32, Math.max(4, Math.floor(bytes / nodes / 32 / MiB))) * MiB
}
