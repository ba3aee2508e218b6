// Runs a dispatcher's gossip actor, and holds the membership history that the actor has merged.
//
// Invariant: a node reports the history as persisted only once it is in the node's store. On other threads,
// the provider of the ports persists it (`membershipReceived`).

import type { Actor } from '../actors/actor.js'
import { type GossipState, gossipActor } from '../actors/gossip/gossip.js'
import { encodeHistory, type History } from '../core/membership/history.js'
import { singleAddress } from '../core/protocol/address.js'
import type { Broadcast, Envelope, GossipMessage } from '../core/protocol/envelope.js'
import type { PersistMembership } from '../core/protocol/gossip.js'
import { membershipRow } from '../storage/meta.js'
import type { Journal } from './commit/journal.js'
import type { DispatcherPorts } from './ports.js'
import type { DispatcherTurn } from './turn.js'

export class Membership {
  history: History
  private readonly actor: Actor<GossipState, GossipMessage>
  private readonly state: GossipState

  constructor(
    private readonly ports: DispatcherPorts,
    private readonly turn: DispatcherTurn,
    private readonly journal: Journal | undefined,
  ) {
    const { thread, gossip } = ports
    if (gossip === undefined) throw new Error('invariant broken: gossip without its options')
    this.history = gossip.history
    this.actor = gossipActor(gossip)
    const self = singleAddress('gossip', thread)
    turn.self = self
    this.state = this.actor.start(self, turn)
  }

  receive(envelope: Envelope<GossipMessage>): void {
    this.turn.self = this.state.self
    this.actor.receive(this.state, envelope, this.turn)
  }

  /** Delivers a change of the nodes or the ring. */
  broadcast(news: Envelope<Broadcast>): void {
    this.receive({ ...news, to: this.state.self })
  }

  persistMembership(message: PersistMembership): void {
    this.history = message.history
    const self = singleAddress('host', this.ports.thread)
    this.turn.self = self
    const kept = { type: 'membership-persisted', version: message.version } as const
    this.ports.membershipReceived?.(message.history)
    if (this.journal === undefined) return this.turn.send(this.state.self, kept)
    this.journal.writeRow(membershipRow, encodeHistory(message.history))
    this.turn.sendDurable('disk', this.state.self, kept, { type: 'membership-persisted', version: 0 }, 0)
  }
}
