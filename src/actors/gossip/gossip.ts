// The gossip actor (Dynamo 4.8.1), which spreads the membership history and the ring until all nodes agree.
// Every node has one.
//
// Invariant: membership changes only at a client's request. A failed node remains a member.

import { unreachable } from '../../base/assert.js'
import { RingspunError } from '../../base/errors.js'
import type { Millis, NodeId, RequestId } from '../../base/units.js'
import {
  appendChange,
  digestOf,
  type History,
  membersOf,
  mergeHistories,
} from '../../core/membership/history.js'
import { type Address, singleAddress } from '../../core/protocol/address.js'
import type { Envelope, GossipMessage } from '../../core/protocol/envelope.js'
import type {
  ChangeMembership,
  Gossip,
  GossipHistory,
  MembershipPersisted,
} from '../../core/protocol/gossip.js'
import type { NodesChanged, RingChanged } from '../../core/protocol/nodes.js'
import type { Ring } from '../../core/ring/ring.js'
import type { Actor, Turn } from '../actor.js'

// The state of the actor: the membership history, the peers to exchange it with, and the clients whose
// changes are not on disk yet.

export interface GossipOptions {
  /** The history that the node's earlier incarnations persisted. It is empty for a new node. */
  readonly history: History
  /**
   * The nodes that every node knows from the start (Dynamo 4.8.2). Without seeds, separate groups of nodes
   * never find each other.
   */
  readonly seeds: readonly NodeId[]
  /** Mean time between two rounds of one node. A change reaches all nodes in about log2(nodes) rounds. */
  readonly everyMs: Millis
  /** Number of nodes to which a requested change is sent at once, without waiting for the next round. */
  readonly fanout: number
  /**
   * The fraction of rounds that go to a seed, from 0 to 1. Each seed takes part in `nodes * seedShare /
   * seeds` rounds of other nodes per `everyMs`. With 0, groups of nodes that know only each other stay
   * separate.
   */
  readonly seedShare: number
  /** Non-member threads that receive each requested change immediately, namely the claimant's thread. */
  readonly observers: readonly NodeId[]
}

export const gossipDefaults = { everyMs: 1_000, fanout: 3, seedShare: 1 / 4, observers: [] } as const

/** A client that gets its response once its change is on disk. */
export interface UnpersistedChange {
  /** The version of the first `persist-membership` that contains the change. */
  readonly version: number
  readonly client: Address<'client'>
  readonly request: RequestId
  readonly epoch: number
}

export interface GossipState extends GossipOptions {
  readonly self: Address<'gossip'>
  /** The seeds, excluding this node. */
  readonly seeds: readonly NodeId[]
  history: History
  digest: string
  /** All members except this node, in ascending order. */
  otherMembers: readonly NodeId[]
  ring: Ring | undefined
  /** Nodes that are neither up nor slow. */
  avoided: ReadonlySet<NodeId>
  /** True if the next round was postponed because the cluster was idle. */
  isPostponed: boolean
  /** Counts the `persist-membership` messages sent to the dispatcher. */
  version: number
  /** Sorted by ascending version. */
  unpersisted: UnpersistedChange[]
}

function startGossip(self: Address<'gossip'>, options: GossipOptions, turn: Turn): GossipState {
  const { history, everyMs } = options
  const state: GossipState = {
    ...options,
    self,
    seeds: options.seeds.filter((node) => node !== self.node),
    digest: digestOf(history),
    otherMembers: membersWithout(history, self.node),
    ring: undefined,
    avoided: new Set(),
    isPostponed: false,
    version: 0,
    unpersisted: [],
  }
  // Jitter keeps nodes that start together from gossiping in lockstep.
  turn.after(everyMs * turn.random(), self, { type: 'gossip-due' })
  return state
}

/** Replaces the history with one that has more entries, and asks the dispatcher to persist it. */
function adoptHistory(state: GossipState, history: History, turn: Turn): void {
  state.history = history
  state.digest = digestOf(history)
  state.otherMembers = membersWithout(history, state.self.node)
  state.version++
  turn.send(singleAddress('host', state.self.node), {
    type: 'persist-membership',
    version: state.version,
    history,
  })
}

function membersWithout(history: History, self: NodeId): readonly NodeId[] {
  return membersOf(history)
    .map(({ node }) => node)
    .filter((node) => node !== self)
}

export function gossipActor(options: GossipOptions): Actor<GossipState, GossipMessage> {
  return {
    start(self: Address, turn: Turn): GossipState {
      return startGossip(self as Address<'gossip'>, options, turn)
    },

    receive(state: GossipState, envelope: Envelope<GossipMessage>, turn: Turn): void {
      const message = envelope.message
      switch (message.type) {
        case 'gossip-due':
          return gossipDue(state, turn)
        case 'gossip':
          return gossip(state, envelope, message, turn)
        case 'gossip-history':
          return gossipHistory(state, envelope, message, turn)
        case 'change-membership':
          return changeMembership(state, envelope, message, turn)
        case 'membership-persisted':
          return membershipPersisted(state, message, turn)
        case 'nodes-changed':
          return nodesChanged(state, message)
        case 'ring-changed':
          return ringChanged(state, message)
      }
      return unreachable(message)
    },
  }
}

// Gossip rounds. Two nodes compare digests of their histories, and if these differ, both end up with the
// union. No node waits for a response, because a later round with any node makes up for a lost message.

/**
 * The factor by which rounds slow down while the cluster is idle. A node that learns of a membership change
 * then passes it on immediately.
 */
const idleSlowdown = 20

function gossipDue(state: GossipState, turn: Turn): void {
  const peer = choosePeer(state, turn)
  if (peer !== undefined) sendDigest(state, peer, turn)
  state.isPostponed = turn.isIdle
  // Jitter keeps the nodes from running in lockstep.
  const everyMs = state.isPostponed ? idleSlowdown * state.everyMs : state.everyMs
  turn.after(everyMs * (0.75 + turn.random() / 2), state.self, { type: 'gossip-due' })
}

/**
 * Handles a peer's digest. The node with the shorter history is certainly missing entries, so this node
 * either sends its history or requests the peer's by replying with a digest.
 */
export function gossip(state: GossipState, envelope: Envelope, message: Gossip, turn: Turn): void {
  const { node } = envelope.from
  exchangeRings(state, node, message.epoch, turn)
  if (message.digest === state.digest) return
  if (message.count > state.history.entries.length) sendDigest(state, node, turn)
  else sendHistory(state, node, turn)
}

function gossipHistory(state: GossipState, envelope: Envelope, message: GossipHistory, turn: Turn): void {
  const merged = mergeHistories(state.history, message.history)
  if (merged !== state.history) {
    adoptHistory(state, merged, turn)
    if (state.isPostponed) spreadHistory(state, turn)
  }
  // The peer's history is a subset of the merged one, so if it is shorter, it is missing entries.
  const isPeerBehind = message.history.entries.length < merged.entries.length
  if (isPeerBehind) sendHistory(state, envelope.from.node, turn)
}

/** Sends a change to a few nodes immediately. The rest learn of it in later rounds. */
function spreadHistory(state: GossipState, turn: Turn): void {
  for (const peer of choosePeers(state, state.fanout, turn)) sendHistory(state, peer, turn)
  for (const observer of state.observers) sendHistory(state, observer, turn)
}

/** Sends the ring to a peer with an older one. A peer with a newer ring gets a digest and sends its ring. */
function exchangeRings(state: GossipState, peer: NodeId, epoch: number, turn: Turn): void {
  const { ring } = state
  if (ring !== undefined && ring.epoch > epoch) {
    turn.send(singleAddress('host', peer), { type: 'ring-changed', ring })
  } else if (epoch > (ring?.epoch ?? 0)) sendDigest(state, peer, turn)
}

function sendDigest(state: GossipState, peer: NodeId, turn: Turn): void {
  turn.send(singleAddress('gossip', peer), {
    type: 'gossip',
    digest: state.digest,
    count: state.history.entries.length,
    epoch: state.ring?.epoch ?? 0,
  })
}

function sendHistory(state: GossipState, peer: NodeId, turn: Turn): void {
  turn.send(singleAddress('gossip', peer), { type: 'gossip-history', history: state.history })
}

// Peer selection. Nodes that are neither up nor slow are avoided. If no other node is left, one of them is
// tried anyway, because its reported state may be stale and a round costs only two short messages.

function nodesChanged(state: GossipState, message: NodesChanged): void {
  const avoided = new Set<NodeId>()
  for (const { node, state: now } of message.nodes) if (now !== 'up' && now !== 'slow') avoided.add(node)
  state.avoided = avoided
}

function ringChanged(state: GossipState, message: RingChanged): void {
  state.ring = message.ring
}

/**
 * Selects the peer for one round. It is a seed in `seedShare` of the rounds, and in every round while no
 * other member is known.
 */
function choosePeer(state: GossipState, turn: Turn): NodeId | undefined {
  const withoutAvoided = (nodes: readonly NodeId[]) => nodes.filter((node) => !state.avoided.has(node))
  const seeds = withoutAvoided(state.seeds)
  const members = withoutAvoided(state.otherMembers)
  const isForSeed = seeds.length > 0 && (members.length === 0 || turn.random() < state.seedShare)
  const candidates = isForSeed ? seeds : members
  return oneOf(candidates.length > 0 ? candidates : [...state.otherMembers, ...state.seeds], turn)
}

/** Selects up to `count` distinct members at random. */
function choosePeers(state: GossipState, count: number, turn: Turn): readonly NodeId[] {
  const candidates = state.otherMembers.filter((node) => !state.avoided.has(node))
  const chosen: NodeId[] = []
  while (chosen.length < count && candidates.length > 0) {
    chosen.push(...candidates.splice(Math.floor(turn.random() * candidates.length), 1))
  }
  return chosen
}

function oneOf(nodes: readonly NodeId[], turn: Turn): NodeId | undefined {
  return nodes[Math.floor(turn.random() * nodes.length)]
}

// Membership changes requested by clients. The node either refuses the change, or appends it to its history
// and responds once the history is on disk. It sends the change to other nodes before that, so if it dies and
// loses the change, it relearns it from them.

function changeMembership(
  state: GossipState,
  envelope: Envelope,
  message: ChangeMembership,
  turn: Turn,
): void {
  const client = envelope.from as Address<'client'>
  const { request } = envelope
  let history: History
  try {
    history = appendChange(state.history, state.self.node, turn.wall, message.changes)
  } catch (error) {
    if (!(error instanceof RingspunError)) throw error
    const details = { ...error.details, reason: error.message }
    turn.send(client, { type: 'membership-refused', code: error.code, details }, request)
    return
  }
  adoptHistory(state, history, turn)
  state.unpersisted.push({ version: state.version, client, request, epoch: history.entries.length + 1 })
  spreadHistory(state, turn)
}

function membershipPersisted(state: GossipState, message: MembershipPersisted, turn: Turn): void {
  const { unpersisted } = state
  while (unpersisted[0] !== undefined && unpersisted[0].version <= message.version) {
    const { client, request, epoch } = unpersisted.shift() as (typeof unpersisted)[0]
    turn.send(client, { type: 'membership-changed', epoch }, request)
  }
}
