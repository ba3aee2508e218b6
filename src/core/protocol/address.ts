// Actor addresses. An address consists of a kind, a thread and, for a vnode, a partition. Addresses are
// interned, so sending a message allocates none.

import { limits } from '../../base/limits.js'
import type { NodeId, Partition } from '../../base/units.js'

/**
 * The kinds of addresses. An envelope encodes a kind as its index in this list (codec.ts).
 * - `vnode` holds one partition on one node.
 * - `gateway` serves client requests, on a node or in a client thread.
 * - `hinted-handoff` stores one node's hints and delivers them.
 * - `anti-entropy` schedules replica comparisons, one pair at a time.
 * - `reaper` purges tombstones and expired values.
 * - `gossip` spreads the membership history.
 * - `claimant` moves partitions after a membership change. A cluster has one.
 * - `supervisor` decides when to restart a node. A cluster has one.
 * - `machine` starts and stops threads, or simulated nodes, for the supervisor.
 * - `client` is the requester, and receives only responses.
 * - `host` is the dispatcher, which runs a thread's actors (runtime/dispatcher).
 */
export const kinds = [
  'vnode',
  'gateway',
  'supervisor',
  'machine',
  'client',
  'host',
  'hinted-handoff',
  'anti-entropy',
  'gossip',
  'claimant',
  'reaper',
] as const

export type Kind = (typeof kinds)[number]

export interface Address<K extends Kind = Kind> {
  readonly kind: K
  /** The thread ID: 0 for the owning thread, 1 to `nodesMax` for nodes, and higher for attached clients. */
  readonly node: NodeId
  /** The vnode's partition, or 0 for any other kind. */
  readonly partition: Partition
}

/** The owning thread, which opened the cluster and runs the supervisor, the claimant and the machine. */
export const supervisorThread: NodeId = 0

/** Returns a human-readable name for a thread. */
export function threadName(thread: NodeId): string {
  if (thread === supervisorThread) return 'the opener'
  return thread <= limits.nodesMax ? `node ${thread}` : `client ${thread}`
}

/**
 * The maximum number of threads in a cluster. A thread ID must fit in one byte of an envelope (codec.ts) and
 * of a cache lock (leases.ts).
 */
export const threadsMax = 1 + limits.nodesMax + limits.clientsMax

const vnodes: Address<'vnode'>[][] = []

export function vnodeAddress(node: NodeId, partition: Partition): Address<'vnode'> {
  let row = vnodes[node]
  if (row === undefined) {
    row = []
    vnodes[node] = row
  }
  const known = row[partition]
  if (known !== undefined) return known
  const address: Address<'vnode'> = { kind: 'vnode', node, partition }
  row[partition] = address
  return address
}

const singles = new Map<Kind, Address[]>()

/** Returns the address of the thread's only actor of this kind. */
export function singleAddress<K extends Exclude<Kind, 'vnode'>>(kind: K, node: NodeId): Address<K> {
  let row = singles.get(kind)
  if (row === undefined) {
    row = []
    singles.set(kind, row)
  }
  const known = row[node]
  if (known !== undefined) return known as Address<K>
  const address: Address<K> = { kind, node, partition: 0 }
  row[node] = address
  return address
}
