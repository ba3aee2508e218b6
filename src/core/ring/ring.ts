// The ring divides the hashed key space into Q equal partitions, and assigns an owner to each (Dynamo 4.2;
// 6.2, strategy 3). A ring is immutable. Each change creates a new ring with a greater epoch, so rings can be
// compared by epoch and used as cache keys.
//
// Invariants: `owners` has Q entries, all of them in `nodes`. `nodes` is sorted and has no duplicates, and
// copies <= nodes. Threads that create a ring from the same nodes, in any order, get the same ring.

import { RingspunError } from '../../base/errors.js'
import { withoutGeneration } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { NodeId, Partition } from '../../base/units.js'
import { type HashSeed, hashKey, hashWords, md5Position } from './hash.js'
import type { KeyWords } from './key-words.js'
import { placeOwners } from './placement.js'

/**
 * The hash function. 'halfsip' is fast and has a secret seed. 'md5' is the paper's choice and has no seed
 * (hash.ts explains the risk).
 */
export type RingHash = 'halfsip' | 'md5'

export interface RingOptions {
  /** Increases with every ring of a cluster. 0 <= epoch < 2^53. */
  readonly epoch: number
  /** Q, from 1 to 65,536. It is fixed when the data directory is created. */
  readonly partitions: number
  /** The n for which the owners were planned, from 1 to 16. Buckets may use a different n. */
  readonly copies: number
  readonly hash: RingHash
  /** The key of the hash function, chosen at random once per cluster. 'md5' ignores it. */
  readonly seed: HashSeed
  /** 1 to 64 distinct nodes. The ring sorts them. */
  readonly nodes: readonly NodeId[]
}

export interface Ring extends RingOptions {
  /** The owner of each partition. It is never modified after the ring is created. */
  readonly owners: Uint16Array
  /** Set while partitions are moving to other nodes (Dynamo 4.9). */
  readonly change: RingChange | undefined
}

/**
 * Describes the next ring while partitions are moving to their new owners. During that time, `nodes` holds
 * the nodes of both rings.
 */
interface RingChange {
  /** The owner of each partition in the next ring. */
  readonly owners: Uint16Array
  /** 1 for each partition that has already switched to its replicas in the next ring. */
  readonly moved: Uint8Array
  /** How many positions of a preference list are transferred. It grows with the largest n of any bucket. */
  readonly copies: number
}

export interface RingJson extends RingOptions {
  readonly owners: readonly number[]
  readonly change?:
    | { readonly owners: readonly number[]; readonly moved: readonly number[]; readonly copies: number }
    | undefined
}

/** Plans the owners of a new ring. Throws `option-invalid`, or `quorum-invalid` when copies > nodes. */
export function createRing(options: RingOptions): Ring {
  const reason = problemOf(options)
  if (reason !== undefined) throw new RingspunError('option-invalid', reason)
  if (options.copies > options.nodes.length) {
    throw new RingspunError('quorum-invalid', 'more copies than nodes', {
      copies: options.copies,
      nodes: options.nodes.length,
    })
  }
  const nodes = [...options.nodes].sort((a, b) => a - b)
  return freeze(options, nodes, placeOwners(options.partitions, nodes, options.copies), undefined)
}

/** Returns a key's position on the ring. 0 <= hash < 2^32. */
export function hashOf(ring: Pick<Ring, 'hash' | 'seed'>, key: string): number {
  const placed = withoutGeneration(key)
  return ring.hash === 'md5' ? md5Position(placed) : hashKey(ring.seed, placed)
}

/** Packs a key and hashes it with its head, both into `sought`. Returns the result of `KeyWords.pack`. */
export function packAndHash(ring: Ring, sought: KeyWords, key: string): number {
  const all = sought.pack(key)
  const placed = sought.placed ?? sought
  if (placed !== sought) placed.pack(key)
  sought.hash = ring.hash === 'md5' ? md5Position(placed.head + key) : hashWords(ring.seed, placed)
  return all
}

/**
 * Returns the partition of a hash. Partitions are consecutive hash ranges of equal size, give or take one
 * hash if Q is not a power of two.
 */
export function partitionOf(ring: Ring, hash: number): Partition {
  // This is exact: the product is below 2^48, and dividing by a power of two changes only the exponent.
  return Math.floor((hash * ring.partitions) / 0x1_0000_0000)
}

/** Converts a ring for `JSON.stringify`. The result contains the seed, which is a cluster secret. */
export function ringToJson(ring: Ring): RingJson {
  return {
    epoch: ring.epoch,
    partitions: ring.partitions,
    copies: ring.copies,
    hash: ring.hash,
    seed: ring.seed,
    nodes: ring.nodes,
    owners: Array.from(ring.owners),
    change: ring.change && {
      owners: Array.from(ring.change.owners),
      moved: Array.from(ring.change.moved),
      copies: ring.change.copies,
    },
  }
}

/** The inverse of `ringToJson`. Throws `data-dir-invalid` for anything but a ring. */
export function ringFromJson(json: unknown): Ring {
  if (typeof json !== 'object' || json === null) throw notARing('not an object')
  const ring = json as RingJson
  const reason = problemOf(ring)
  if (reason !== undefined) throw notARing(reason)
  if (ring.copies > ring.nodes.length) throw notARing('more copies than nodes')
  for (let i = 1; i < ring.nodes.length; i++) {
    if ((ring.nodes[i - 1] as NodeId) > (ring.nodes[i] as NodeId)) throw notARing('nodes are not sorted')
  }
  checkOwners(ring, ring.owners)
  const { change } = ring
  if (change === undefined) return freeze(ring, ring.nodes, Uint16Array.from(ring.owners), undefined)
  if (typeof change !== 'object' || change === null) throw notARing('its change is not an object')
  checkOwners(ring, change.owners)
  const isFlag = (flag: unknown) => flag === 0 || flag === 1
  if (
    !Array.isArray(change.moved) ||
    change.moved.length !== ring.partitions ||
    !change.moved.every(isFlag)
  ) {
    throw notARing('its change does not say what has moved')
  }
  if (!isInteger(change.copies, 1, limits.replicasMax)) throw notARing('its change has no number of copies')
  return freeze(ring, ring.nodes, Uint16Array.from(ring.owners), {
    owners: Uint16Array.from(change.owners),
    moved: Uint8Array.from(change.moved),
    copies: change.copies,
  })
}

function checkOwners(ring: RingJson, owners: unknown): void {
  if (!Array.isArray(owners) || owners.length !== ring.partitions) {
    throw notARing('owners are not one per partition')
  }
  const known = new Set(ring.nodes)
  // Array.from, because every() would skip holes.
  if (!Array.from(owners as unknown[]).every((owner) => known.has(owner as NodeId))) {
    throw notARing('an owner is not a node of the ring')
  }
}

/** Returns the first ring of a change to new owners. `copies` is the largest n of any bucket. */
export function startChange(ring: Ring, owners: Uint16Array, replicaCount: number): Ring {
  const nodes = [...new Set([...ring.nodes, ...owners])].sort((a, b) => a - b)
  const moved = new Uint8Array(ring.partitions)
  return freeze({ ...ring, epoch: ring.epoch + 1 }, nodes, ring.owners, {
    owners,
    moved,
    copies: replicaCount,
  })
}

/**
 * Returns the ring after these partitions have arrived at their new nodes. The last partition ends the
 * change, and nodes that own nothing in the next ring are then removed.
 */
export function withMoved(ring: Ring, partitions: Iterable<Partition>): Ring {
  const { change } = ring
  if (change === undefined) return ring
  const moved = Uint8Array.from(change.moved)
  for (const partition of partitions) moved[partition] = 1
  const epoch = ring.epoch + 1
  if (moved.includes(0)) return freeze({ ...ring, epoch }, ring.nodes, ring.owners, { ...change, moved })
  const nodes = [...new Set(change.owners)].sort((a, b) => a - b)
  return freeze(
    { ...ring, epoch, copies: Math.min(ring.copies, nodes.length) },
    nodes,
    change.owners,
    undefined,
  )
}

/**
 * Returns the ring that follows `stored`. That is `proposed`, unless a bucket's n has outgrown the change, so
 * that the finished transfers have missed some of its replicas. Then no partition moves, and the change is
 * widened to `copies` positions instead. Partitions that moved earlier had no objects with that n.
 */
export function widenedOrMoved(stored: Ring, proposed: Ring, replicaCount: number): Ring {
  const { change, nodes, owners } = stored
  if (change === undefined || replicaCount <= change.copies) return proposed
  return freeze({ ...stored, epoch: proposed.epoch }, nodes, owners, { ...change, copies: replicaCount })
}

/** Returns the number of nodes that remain after the current change, which no bucket's n may exceed. */
export function remainingNodeCount({ nodes, change }: Ring): number {
  return change === undefined ? nodes.length : new Set(change.owners).size
}

function notARing(reason: string): RingspunError {
  return new RingspunError('data-dir-invalid', `the stored ring cannot be used: ${reason}`)
}

/** Creates every ring, so that all rings share one hidden class on the hot path. */
function freeze(
  options: RingOptions,
  nodes: readonly NodeId[],
  owners: Uint16Array,
  change: RingChange | undefined,
): Ring {
  return Object.freeze({
    epoch: options.epoch,
    partitions: options.partitions,
    copies: options.copies,
    hash: options.hash,
    seed: Object.freeze<[number, number]>([options.seed[0], options.seed[1]]),
    nodes: Object.freeze([...nodes]),
    owners,
    change,
  })
}

function isInteger(value: unknown, min: number, max: number): boolean {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max
}

/** Describes the first problem with the options, which may be of any type, or returns undefined if valid. */
function problemOf(options: RingOptions): string | undefined {
  const { epoch, partitions, copies, hash, seed, nodes } = options
  if (!isInteger(epoch, 0, Number.MAX_SAFE_INTEGER)) return 'epoch must be an integer from 0'
  if (!isInteger(partitions, 1, limits.partitionsMax)) {
    return `partitions must be an integer from 1 to ${limits.partitionsMax}, got ${String(partitions)}`
  }
  if (!isInteger(copies, 1, limits.replicasMax)) {
    return `copies must be an integer from 1 to ${limits.replicasMax}, got ${String(copies)}`
  }
  if (hash !== 'halfsip' && hash !== 'md5') return 'hash must be halfsip or md5'
  if (!Array.isArray(seed) || seed.length !== 2) return 'seed must be two numbers'
  if (!isInteger(seed[0], 0, 0xffff_ffff) || !isInteger(seed[1], 0, 0xffff_ffff)) {
    return 'seed must be two integers from 0 to 4294967295'
  }
  if (!Array.isArray(nodes) || nodes.length < 1 || nodes.length > limits.nodesMax) {
    return `nodes must be 1 to ${limits.nodesMax} integers`
  }
  // A Set turns holes in the array into undefined, which fails the integer check.
  for (const node of new Set<unknown>(nodes)) {
    if (!isInteger(node, 1, limits.nodesMax)) {
      return `a node must be an integer from 1 to ${limits.nodesMax}, got ${String(node)}`
    }
  }
  if (new Set(nodes).size !== nodes.length) return 'a node is named twice'
  return undefined
}
