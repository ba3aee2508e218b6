// What a vnode remembers between two messages. Its objects are in the buffer and the store of the node: the turn reads them.
//
// Invariant: no dot (actor, counter) of a partition is issued twice. `counter` only grows, and each life of the node has a new
// incarnation as its `actor`.

import type { NumberMap } from '../../base/number-map.js'
import type { Incarnation, Key, Millis, NodeId, RequestId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { NodeView } from '../../core/protocol/nodes.js'
import type { Ring } from '../../core/ring/ring.js'
import type { Dot, Timestamp } from '../../core/versions/object.js'
import type { LineEnds } from '../../core/versions/read.js'
import type { DeciderWord } from '../deciders.js'
import type { LeftoverRun, Receiving, Transfer } from './handoff/state.js'
import type { Patience } from './patience.js'
import type { PeerWalk } from './peer-walk-state.js'
import type { Pending, PendingPut } from './pending.js'
import type { SyncRun, SyncWanted } from './sync/state.js'

export interface VnodeState {
  readonly self: Address<'vnode'>
  /** Names this vnode in dots: the node's incarnation, or a name derived from it after a damaged object was overwritten. */
  actor: Incarnation
  /** The last one issued. */
  counter: number
  lastStamp: Timestamp
  ring: Ring | undefined
  /** The preference list of the partition. */
  preference: readonly NodeId[]
  /** By node number. */
  nodes: readonly (NodeView | undefined)[]
  /**
   * False while this node may lack acknowledged writes: until it has caught up with its peers or received the partition, and after it
   * has dropped the partition. Its answers say so, and do not count toward r.
   */
  complete: boolean
  /**
   * True while this node may lack writes that it had logged, as after the loss of its store. Exact buckets rest on such writes, and do not count
   * it as a replica then. `unheard`: peers that were given up before they could tell what they have.
   */
  lacksLogged: boolean
  unheard: readonly NodeId[]
  /** Set while this replica takes the writes that it lacks from its peers (catch-up.ts). */
  catchingUp: PeerWalk | undefined
  lastRequest: RequestId
  readonly pending: NumberMap<Pending>
  /** A timer is set that ends puts after their deadline. */
  sweepsPuts: boolean
  /** A timer is set that drops relayed requests without an answer. */
  sweepsRelayed: boolean
  /** The sync that is under way, and those that wait for its end. */
  run: SyncRun | undefined
  readonly syncsWaiting: SyncWanted[]
  /** How long this vnode waits for a page or a listing. */
  readonly patience: Patience
  receiving: Receiving | undefined
  /** This node has taken over a position in the current ring change. */
  hasReceived: boolean
  readonly transfers: Transfer[]
  /**
   * A receiver that had taken over has died, and the ring may name it or this node. Until that is known, copies here are none of a
   * primary's. `mayHoldMore`: than the receiver, since then.
   */
  isUnsure: boolean
  mayHoldMore: boolean
  leftovers: LeftoverRun | undefined
  /** The read of the next page to be deleted, 0 when the partition is not being cleared. */
  clearing: RequestId
  /**
   * The last dot in each copy that this vnode may lose while other nodes hold its versions: in hints, and in objects with siblings
   * that are in memory alone. By the key of the copy.
   */
  readonly lastDots: Map<Key, Dot>
  /** The last event of each line that this vnode has issued (core/versions/read.ts). */
  readonly lineEnds: LineEnds
  /** In which this node decides about the partition. */
  readonly term: Term
}

/** The walk that is under way. Catching up and receiving exclude each other. */
export function walkOf({ receiving, catchingUp }: VnodeState): PeerWalk | undefined {
  return receiving === undefined ? catchingUp : receiving.walk
}

/** True for one of the first n nodes of a preference list. */
export function isAmong(list: readonly NodeId[], n: number, node: NodeId): boolean {
  const at = list.indexOf(node)
  return at >= 0 && at < n
}

/** True when this vnode answers reads by itself and in full. Then other threads may read its objects in shared memory. */
export function isServing(state: VnodeState): boolean {
  const { complete, receiving, clearing, transfers } = state
  if (!complete || receiving !== undefined || clearing !== 0) return false
  // After the ring change no reader comes here for objects that were taken over.
  return transfers.length === 0 || !transfers.some(({ stage, isOver }) => stage === 'taken-over' && !isOver)
}

/** This node has heard all that its peers have. Peers in `unheard` it has not. */
export function noteComplete(state: VnodeState): void {
  state.complete = true
  if (state.unheard.length === 0) state.lacksLogged = false
}

export function noteUnheard(state: VnodeState, peers: readonly NodeId[]): void {
  state.unheard = [...new Set([...state.unheard, ...peers])]
}

/** The replicas of this node and a peer are equal, or the peer has left. */
export function noteHeard(state: VnodeState, peer: NodeId): void {
  if (!state.unheard.includes(peer)) return
  state.unheard = state.unheard.filter((node) => node !== peer)
  if (state.complete) noteComplete(state)
}

/** An actor that has never issued a dot. The odd factor gives each counter of a life another actor. */
export function newActor(state: VnodeState): Incarnation {
  state.counter++
  const actor = BigInt.asUintN(53, BigInt(state.actor) + BigInt(state.counter) * 0x1b_873f_9d3a_c5a7n)
  return Math.max(1, Number(actor))
}

/** True when this node lacks objects that it should hold. A node that is no replica of the partition lacks none. */
export function isCatchingUp(state: VnodeState, copies: number): boolean {
  if (state.complete) return false
  return state.receiving !== undefined || state.preference.slice(0, copies).includes(state.self.node)
}

// What a vnode remembers of its term as the decider of the partition (term.ts).

export interface Term {
  /** The word as this node left it; undefined: it does not decide. */
  word: DeciderWord | undefined
  /** The stamp with which the node took the word. What a gateway has read earlier does not count. */
  since: Timestamp
  /** Until then, copies that were decided in earlier terms may be under way. */
  strayUntil: Millis
  /** When this node was first asked although it is no primary any more; 0: not in this term. */
  leavesSince: Millis
  /** The latest put of each key of an exact bucket, until it is answered. */
  readonly open: Map<Key, PendingPut>
  /** Keys whose latest version may be on too few disks, because its put has failed. */
  readonly doubted: Set<Key>
}

export function noTerm(): Term {
  return { word: undefined, since: 0, strayUntil: 0, leavesSince: 0, open: new Map(), doubted: new Set() }
}
