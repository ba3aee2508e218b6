// Gossip (Dynamo 4.8.1): spreads the history of membership, and the ring, until all nodes have the same. Each node has one such
// actor.
//
// Invariant: only a client's request changes membership. A node that fails stays a member.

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

// State of gossip: the history of membership, the nodes to exchange it with, and clients whose change is not on disk yet.

export interface GossipOptions {
  /** What earlier lives of the node have persisted; empty for a new node. */
  readonly history: History
  /** Nodes that all nodes know from the start (Dynamo 4.8.2). Without seeds, separate groups of nodes never find each other. */
  readonly seeds: readonly NodeId[]
  /** Mean time between two rounds of one node. A change reaches all nodes in about log2(nodes) rounds. */
  readonly everyMs: Millis
  /** Number of nodes to which a requested change is sent at once, without waiting for the next round. */
  readonly fanout: number
  /**
   * Share of the rounds that go to a seed, 0 to 1. A seed takes part in nodes * seedShare / seeds rounds of others per `everyMs`.
   * With 0, groups of nodes that know only each other stay apart.
   */
  readonly seedShare: number
  /** Threads that are no members and get each requested change at once: the claimant's. */
  readonly observers: readonly NodeId[]
}

export const gossipDefaults = { everyMs: 1_000, fanout: 3, seedShare: 1 / 4, observers: [] } as const

/** A client that is answered when its change is on disk. */
export interface UnpersistedChange {
  /** The first `persist-membership` that has the change. */
  readonly version: number
  readonly client: Address<'client'>
  readonly request: RequestId
  readonly epoch: number
}

export interface GossipState {
  readonly self: Address<'gossip'>
  readonly everyMs: Millis
  readonly fanout: number
  readonly seedShare: number
  readonly observers: readonly NodeId[]
  /** Without this node. */
  readonly seeds: readonly NodeId[]
  history: History
  digest: string
  /** All members but this node, in ascending order. */
  otherMembers: readonly NodeId[]
  ring: Ring | undefined
  /** Nodes that are neither up nor slow. */
  avoided: ReadonlySet<NodeId>
  /** Counts the `persist-membership` messages to the host. */
  version: number
  /** By ascending version. */
  unpersisted: UnpersistedChange[]
}

function startGossip(self: Address<'gossip'>, options: GossipOptions, turn: Turn): GossipState {
  const { history, everyMs, fanout, seedShare } = options
  const state: GossipState = {
    self,
    everyMs,
    fanout,
    seedShare,
    observers: options.observers,
    seeds: options.seeds.filter((node) => node !== self.node),
    history,
    digest: digestOf(history),
    otherMembers: membersWithout(history, self.node),
    ring: undefined,
    avoided: new Set(),
    version: 0,
    unpersisted: [],
  }
  // Random, so that nodes which start together do not gossip in step.
  turn.after(everyMs * turn.random(), self, { type: 'gossip-due' })
  return state
}

/** Replaces the history by one with more entries, and has the host persist it. */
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

// A gossip round: two nodes compare digests of their histories, and if they differ, both end with the union. No node waits for an
// answer: a later round, with any node, makes up for a lost message.

/** While the cluster rests, one of so many rounds takes place. A change of members still goes to other nodes at once. */
const restingRoundsApart = 20

function gossipDue(state: GossipState, turn: Turn): void {
  const peer = choosePeer(state, turn)
  if (peer !== undefined) sendDigest(state, peer, turn)
  // Random, so that nodes do not stay in step.
  const everyMs = turn.isResting ? restingRoundsApart * state.everyMs : state.everyMs
  turn.after(everyMs * (0.75 + turn.random() / 2), state.self, { type: 'gossip-due' })
}

/** The node with the shorter history certainly lacks entries: the peer sends its history, or is asked for it by a digest. */
export function gossip(state: GossipState, envelope: Envelope, message: Gossip, turn: Turn): void {
  const { node } = envelope.from
  exchangeRings(state, node, message.epoch, turn)
  if (message.digest === state.digest) return
  if (message.count > state.history.entries.length) sendDigest(state, node, turn)
  else sendHistory(state, node, turn)
}

function gossipHistory(state: GossipState, envelope: Envelope, message: GossipHistory, turn: Turn): void {
  const merged = mergeHistories(state.history, message.history)
  if (merged !== state.history) adoptHistory(state, merged, turn)
  // The peer's history is a subset of the merged one: a shorter one lacks entries.
  const isPeerBehind = message.history.entries.length < merged.entries.length
  if (isPeerBehind) sendHistory(state, envelope.from.node, turn)
}

/** Sends a change that was requested here to some nodes at once; the others learn it in later rounds. */
function spreadHistory(state: GossipState, turn: Turn): void {
  for (const peer of choosePeers(state, state.fanout, turn)) sendHistory(state, peer, turn)
  for (const observer of state.observers) sendHistory(state, observer, turn)
}

/** Sends the ring to a peer with an earlier one. A peer with a later ring gets a digest, and sends its ring. */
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

// Chooses the peers of gossip. Nodes that are neither up nor slow are avoided. When no other node is left, one of them is tried all
// the same: the news may be old, and a round costs two short messages.

function nodesChanged(state: GossipState, message: NodesChanged): void {
  const avoided = new Set<NodeId>()
  for (const { node, state: now } of message.nodes) if (now !== 'up' && now !== 'slow') avoided.add(node)
  state.avoided = avoided
}

function ringChanged(state: GossipState, message: RingChanged): void {
  state.ring = message.ring
}

/** The peer of one round: a seed in `seedShare` of the rounds, and always while no other member is known. */
function choosePeer(state: GossipState, turn: Turn): NodeId | undefined {
  const withoutAvoided = (nodes: readonly NodeId[]) => nodes.filter((node) => !state.avoided.has(node))
  const seeds = withoutAvoided(state.seeds)
  const members = withoutAvoided(state.otherMembers)
  const isForSeed = seeds.length > 0 && (members.length === 0 || turn.random() < state.seedShare)
  const candidates = isForSeed ? seeds : members
  return oneOf(candidates.length > 0 ? candidates : [...state.otherMembers, ...state.seeds], turn)
}

/** Up to `count` different members. */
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

// Changes of membership that clients request. The node adds the change to its history, or refuses it, and answers when the history
// is on disk. It sends the change to other nodes before that: if it dies and forgets the change, it learns it from them.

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
