// Addresses of actors: a kind, a thread, and for vnodes the partition. Each address is one object for ever, so sending
// allocates none.

import { limits } from '../../base/limits.js'
import type { NodeId, Partition } from '../../base/units.js'

/**
 * - vnode: holds one partition on one node.
 * - gateway: takes requests of clients, on a node or in a client's thread.
 * - hinted-handoff: keeps hints on one node and delivers them.
 * - anti-entropy: has replicas compared, pair after pair.
 * - reaper: forgets tombstones and expired values.
 * - gossip: spreads the history of members.
 * - claimant: moves partitions after a change of members; one in a cluster.
 * - supervisor: decides when a node begins again; one in a cluster.
 * - machine: starts and ends nodes for the supervisor: threads, or nodes of the simulated world.
 * - client: the requester; it gets only answers.
 * - host: runs the actors of a thread (runtime/dispatcher).
 */
export type Kind =
  | 'vnode'
  | 'gateway'
  | 'supervisor'
  | 'machine'
  | 'client'
  | 'host'
  | 'hinted-handoff'
  | 'anti-entropy'
  | 'gossip'
  | 'claimant'
  | 'reaper'

export interface Address<K extends Kind = Kind> {
  readonly kind: K
  /** Number of the thread: 0 opened the cluster, 1 to `nodesMax` are nodes, greater numbers attached clients. */
  readonly node: NodeId
  /** Of a vnode; 0 for every other kind. */
  readonly partition: Partition
}

/** The thread that opened the cluster: supervisor, claimant and machine are there. */
export const supervisorThread: NodeId = 0

/** For people. */
export function threadName(thread: NodeId): string {
  if (thread === supervisorThread) return 'the opener'
  return thread <= limits.nodesMax ? `node ${thread}` : `client ${thread}`
}

/** Threads of one cluster at most. Their numbers fit a byte of an envelope (codec.ts) and of the locks of caches (leases.ts). */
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

/** The address of the only actor of this kind on that thread. */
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
