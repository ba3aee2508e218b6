// The state of a vnode. Its objects are not part of it: they live in the node's buffer and store, and are
// read through the turn.
//
// Invariant: no dot (actor, counter) of a partition is issued twice. `counter` only grows, and each
// incarnation of the node uses its own incarnation number as `actor`.

import type { NumberMap } from '../../base/number-map.js'
import type { Incarnation, Key, Millis, NodeId } from '../../base/units.js'
import type { LineEnds } from '../../core/versions/lines.js'
import type { Context, Dot, Timestamp } from '../../core/versions/object.js'
import type { ActorState } from '../actor.js'
import { type DeciderWord, stripeCount } from '../deciders.js'
import type { AdaptiveTimeout } from './adaptive-timeout.js'
import type { Receiving, Sweep, Transfer } from './handoff/state.js'
import type { PeerWalk } from './peer-walk-state.js'
import type { Pending, PendingPut } from './pending.js'
import type { ActiveSync, SyncRequest } from './sync/state.js'

export interface VnodeState extends ActorState<'vnode'> {
  /**
   * This vnode's actor ID in dots: the node's incarnation number, or an ID derived from it after a corrupt
   * object was overwritten.
   */
  actor: Incarnation
  /** The last counter issued. */
  counter: number
  lastStamp: Timestamp
  /** The preference list of the partition. */
  preference: readonly NodeId[]
  /**
   * False while this node may be missing acknowledged writes: until it has caught up or received the
   * partition. Its responses report this, and do not count toward r.
   */
  complete: boolean
  /**
   * True while this node may be missing writes that it had logged, for example after losing its store. Exact
   * buckets depend on such writes, and do not count the node as a replica in this state. `unsyncedPeers`
   * lists the peers that were given up on before they could supply their data.
   */
  lacksLogged: boolean
  unsyncedPeers: readonly NodeId[]
  /** Set while this replica fetches its missing writes from its peers (catch-up.ts). */
  catchingUp: PeerWalk | undefined
  readonly pending: NumberMap<Pending>
  /** When the timer that expires overdue puts fires, or Infinity if it is not set. */
  putSweepDue: Millis
  /** Whether the timer that drops unanswered relayed requests is set. */
  sweepsRelayed: boolean
  /** The running sync, and the syncs queued behind it. */
  sync: ActiveSync | undefined
  readonly syncsWaiting: SyncRequest[]
  /** How long this vnode waits for a page or a listing. */
  readonly readTimeout: AdaptiveTimeout
  receiving: Receiving | undefined
  /** Whether this node has taken over a position in the current ring change. */
  hasReceived: boolean
  readonly transfers: Transfer[]
  /** When a ring last ended one of those transfers. */
  movedAt: Millis
  /**
   * Set if a receiver died after taking over, so that the ring may name either it or this node. Until that is
   * known, copies stored here do not count as a primary's. `mayHoldMore` means that this node may since have
   * accepted writes that the receiver does not have.
   */
  isUnsure: boolean
  mayHoldMore: boolean
  /**
   * Which leftovers remain once the running sweep, if any, has ended. 'some' means those that it could not
   * hand back. The hash trees cannot tell, because they still count evicted volatile objects.
   */
  leftovers: 'unknown' | 'some' | 'none'
  sweep: Sweep | undefined
  /**
   * The last dot, by key, of each copy that this vnode may lose while other nodes hold its versions. Such
   * copies are hints and memory-only objects with siblings.
   */
  readonly lastDots: Map<Key, Dot>
  /** The last event of each line that this vnode has issued (core/versions/read.ts). */
  readonly lineEnds: LineEnds
  /** This node's term as the partition's decider. */
  readonly term: Term
}

/** Returns the walk in progress, if any. Catching up and receiving are mutually exclusive. */
export function walkOf({ receiving, catchingUp }: VnodeState): PeerWalk | undefined {
  return receiving === undefined ? catchingUp : receiving.walk
}

/** Whether the node is one of the first n in the preference list. */
export function isAmong(list: readonly NodeId[], n: number, node: NodeId): boolean {
  const at = list.indexOf(node)
  return at >= 0 && at < n
}

/** Whether this vnode serves complete reads alone. Only then may other threads read it via shared memory. */
export function isServing(state: VnodeState): boolean {
  const { complete, receiving, transfers } = state
  if (!complete || receiving !== undefined) return false
  // Once the ring change is over, no reader comes here for the objects that were taken over.
  return transfers.length === 0 || !transfers.some(({ stage, isOver }) => stage === 'taken-over' && !isOver)
}

/** Records that this node has fetched everything from its peers, except from those in `unsyncedPeers`. */
export function noteComplete(state: VnodeState): void {
  state.complete = true
  if (state.unsyncedPeers.length === 0) state.lacksLogged = false
}

export function noteUnsynced(state: VnodeState, peers: readonly NodeId[]): void {
  state.unsyncedPeers = [...new Set([...state.unsyncedPeers, ...peers])]
}

/** Records that the peer's replica equals this node's, or that the peer has left. */
export function notePeerSynced(state: VnodeState, peer: NodeId): void {
  if (!state.unsyncedPeers.includes(peer)) return
  state.unsyncedPeers = state.unsyncedPeers.filter((node) => node !== peer)
  if (state.complete) noteComplete(state)
}

/** Returns an actor ID that never issued a dot. The odd multiplier keeps IDs unique within an incarnation. */
export function newActor(state: VnodeState): Incarnation {
  state.counter++
  const actor = BigInt.asUintN(53, BigInt(state.actor) + BigInt(state.counter) * 0x1b_873f_9d3a_c5a7n)
  return Math.max(1, Number(actor))
}

/**
 * Whether this node is missing objects that it should hold. That is never the case for a node that is not a
 * replica of the partition.
 */
export function isCatchingUp(state: VnodeState, replicaCount: number): boolean {
  if (state.complete) return false
  return state.receiving !== undefined || state.preference.slice(0, replicaCount).includes(state.self.node)
}

// The state of a vnode's term as the partition's decider (term.ts).

export interface Term {
  /** The ownership word as this node last wrote it, or undefined if this node is not the decider. */
  word: DeciderWord | undefined
  /** The timestamp with which the node took the word. Earlier gateway reads are not valid in this term. */
  since: Timestamp
  /** Until this time, copies decided in earlier terms may still be in flight. */
  strayUntil: Millis
  /** When this node first got a request after ceasing to be a primary, or 0 if it has not in this term. */
  leavesSince: Millis
  /** The latest put of each key in an exact bucket, while it is pending. */
  readonly open: Map<Key, PendingPut>
  /** Keys whose latest version may be on too few disks, because its put failed. */
  readonly doubted: Set<Key>
  /** The number of entries in `open` and `doubted`, by stripe. */
  readonly unfinished: Uint32Array
  /** For the first keys that this term has written, the versions that it found (inheritance.ts). */
  readonly inherited: Map<Key, Context>
}

export function noTerm(): Term {
  return {
    word: undefined,
    since: 0,
    strayUntil: 0,
    leavesSince: 0,
    open: new Map(),
    doubted: new Set(),
    unfinished: new Uint32Array(stripeCount),
    inherited: new Map(),
  }
}
