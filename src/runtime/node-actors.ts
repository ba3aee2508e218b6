// The actors of a thread. Every thread has a gateway; nodes also have hinted handoff, anti-entropy, reaper and
// gossip; the thread that opened the cluster has the supervisor, the claimant and gossip. Nodes have a vnode for each partition.

import type { Actor } from '../actors/actor.js'
import { antiEntropyActor } from '../actors/anti-entropy/anti-entropy.js'
import type { AntiEntropyState } from '../actors/anti-entropy/state.js'
import { type ClaimantState, claimantActor } from '../actors/claimant/claimant.js'
import { gatewayActor } from '../actors/gateway/gateway.js'
import type { GatewayState } from '../actors/gateway/state.js'
import { type GossipState, gossipActor } from '../actors/gossip/gossip.js'
import { hintedHandoffActor } from '../actors/hinted-handoff/hinted-handoff.js'
import type { HintedHandoffState } from '../actors/hinted-handoff/state.js'
import { type ReaperState, reaperActor } from '../actors/reaper/reaper.js'
import { type SupervisorState, supervisorActor } from '../actors/supervisor/supervisor.js'
import { isCatchingUp, isServing, type VnodeState } from '../actors/vnode/state.js'
import { vnodeActor } from '../actors/vnode/vnode.js'
import type { Millis, NodeId, Partition } from '../base/units.js'
import { encodeHistory, type History } from '../core/membership/history.js'
import { singleAddress, vnodeAddress } from '../core/protocol/address.js'
import type {
  Envelope,
  GatewayMessage,
  GossipMessage,
  Message,
  News,
  VnodeMessage,
} from '../core/protocol/envelope.js'
import type { PersistMembership } from '../core/protocol/gossip.js'
import { membershipRow } from '../storage/meta.js'
import type { Journal } from './commit/journal.js'
import type { DispatcherPorts } from './ports.js'
import type { DispatcherTurn } from './turn.js'

/** The hints that a node keeps for one owner. */
export interface KeptHints {
  readonly owner: NodeId
  readonly count: number
  readonly bytes: number
  /** The age of the oldest hint. */
  readonly ageMs: Millis
  /** An operator has paused their delivery. */
  readonly paused: boolean
}

export class NodeActors {
  readonly gateway: GatewayState
  readonly supervisor: SupervisorState | undefined
  readonly hintedHandoff: HintedHandoffState | undefined
  readonly antiEntropy: AntiEntropyState | undefined
  readonly reaper: ReaperState | undefined
  readonly claimant: ClaimantState | undefined
  readonly membership: Membership | undefined
  private readonly turn: DispatcherTurn
  /** By kind of actor. */
  private readonly receivers = new Map<string, (envelope: Envelope) => void>()

  constructor(
    ports: DispatcherPorts,
    turn: DispatcherTurn,
    journal: Journal | undefined,
    isSupervisor: boolean,
  ) {
    this.turn = turn
    const { thread, storage, gossip } = ports
    const start = <S, M extends Message>(
      actor: Actor<S, M>,
      kind: 'gateway' | 'hinted-handoff' | 'anti-entropy' | 'reaper' | 'supervisor' | 'claimant',
    ): S => {
      const self = singleAddress(kind, thread)
      turn.self = self
      const state = actor.start(self, turn)
      this.receivers.set(kind, (envelope) => actor.receive(state, envelope as Envelope<M>, turn))
      return state
    }
    this.gateway = start(gatewayActor, 'gateway')
    if (storage !== undefined) this.antiEntropy = start(antiEntropyActor, 'anti-entropy')
    if (storage !== undefined) this.hintedHandoff = start(hintedHandoffActor, 'hinted-handoff')
    if (storage !== undefined) this.reaper = start(reaperActor, 'reaper')
    const membership = gossip && new Membership(ports, turn, journal)
    this.membership = membership
    if (membership !== undefined)
      this.receivers.set('gossip', (envelope) => membership.receive(envelope as Envelope<GossipMessage>))
    if (isSupervisor) this.supervisor = start(supervisorActor, 'supervisor')
    if (isSupervisor) this.claimant = start(claimantActor, 'claimant')
  }

  /** False when this thread has no such actor. */
  receive(envelope: Envelope): boolean {
    const { turn } = this
    const { kind } = envelope.to
    turn.self = envelope.to
    // Most messages are for gateways. A call that names the actor is faster than one of the table.
    if (kind === 'gateway') {
      gatewayActor.receive(this.gateway, envelope as Envelope<GatewayMessage>, turn)
      return true
    }
    const receive = this.receivers.get(kind)
    receive?.(envelope)
    return receive !== undefined
  }

  /** Delivers news to all actors. */
  tell(news: Envelope<News>): void {
    for (const state of [this.gateway, this.hintedHandoff, this.antiEntropy, this.reaper, this.claimant]) {
      if (state !== undefined) this.receive({ ...news, to: state.self })
    }
    this.membership?.tell(news)
  }

  /**
   * The hints that this node keeps, by owner. A new life lists every possible owner, with a count of 0, until it has looked for hints.
   */
  hints(at: Millis): KeptHints[] {
    const { hintedHandoff } = this
    if (hintedHandoff === undefined) return []
    const owners = new Set([...hintedHandoff.owners.keys(), ...hintedHandoff.paused])
    return [...owners].map((owner) => {
      const { count, bytes, since } = hintedHandoff.owners.get(owner) ?? { count: 0, bytes: 0, since: at }
      const ageMs = count === 0 ? 0 : Math.round(at - since)
      return { owner, count, bytes, ageMs, paused: hintedHandoff.paused.has(owner) }
    })
  }

  /** Hints that were refused, damaged or dropped. Only a comparison of replicas restores these writes. */
  get hintsLost(): number {
    const { hintedHandoff } = this
    return hintedHandoff === undefined
      ? 0
      : hintedHandoff.refused + hintedHandoff.damaged + hintedHandoff.dropped
  }
}

// Runs the gossip actor of a host and keeps the history of membership that this actor has merged.
//
// Invariant: a node reports the history as kept only after it is in the node's store. On other threads the owner of the ports
// stores it (`membershipHeard`).

export class Membership {
  history: History
  private readonly ports: DispatcherPorts
  private readonly journal: Journal | undefined
  private readonly turn: DispatcherTurn
  private readonly actor: Actor<GossipState, GossipMessage>
  private readonly state: GossipState

  constructor(ports: DispatcherPorts, turn: DispatcherTurn, journal: Journal | undefined) {
    const { thread, gossip } = ports
    if (gossip === undefined) throw new Error('invariant broken: gossip without its options')
    this.ports = ports
    this.turn = turn
    this.journal = journal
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

  /** Delivers news of nodes or the ring. */
  tell(news: Envelope<News>): void {
    this.receive({ ...news, to: this.state.self })
  }

  persistMembership(message: PersistMembership): void {
    this.history = message.history
    const self = singleAddress('host', this.ports.thread)
    this.turn.self = self
    const kept = { type: 'membership-persisted', version: message.version } as const
    this.ports.membershipHeard?.(message.history)
    if (this.journal === undefined) return this.turn.send(this.state.self, kept)
    this.journal.writeRow(membershipRow, encodeHistory(message.history))
    this.turn.sendDurable('disk', this.state.self, kept, { type: 'membership-persisted', version: 0 }, 0)
  }
}

// The vnodes of a node. A vnode is made when it gets its first message, and learns the latest news of nodes and ring before it.
// After each message a vnode says in the serving table whether other threads may read it without a message.

export class Vnodes {
  private readonly states: (VnodeState | undefined)[] = []
  private readonly ports: DispatcherPorts
  private readonly turn: DispatcherTurn
  private readonly latestNews: () => readonly (News | undefined)[]

  constructor(ports: DispatcherPorts, turn: DispatcherTurn, latestNews: () => readonly (News | undefined)[]) {
    this.ports = ports
    this.turn = turn
    this.latestNews = latestNews
  }

  receive(partition: Partition, envelope: Envelope<VnodeMessage>): void {
    this.turn.self = envelope.to
    const state = this.get(partition)
    vnodeActor.receive(state, envelope, this.turn)
    this.ports.serving?.serve(partition, isServing(state))
  }

  /** The vnode of a partition; makes it if necessary. */
  get(partition: Partition): VnodeState {
    const known = this.states[partition]
    if (known !== undefined) return known
    const self = vnodeAddress(this.ports.thread, partition)
    this.turn.self = self
    const state = vnodeActor.start(self, this.turn)
    this.states[partition] = state
    for (const message of this.latestNews()) {
      if (message === undefined) continue
      vnodeActor.receive(state, { to: self, from: self, request: 0, deadline: 0, message }, this.turn)
    }
    return state
  }

  /** True when this node lacks no write of the partition. */
  isServing(partition: Partition): boolean {
    const state = this.states[partition]
    // A vnode that was never needed lacks nothing.
    return state === undefined || isServing(state)
  }

  /** Partitions of which this node may lack writes. */
  get lacking(): readonly Partition[] {
    const lacking: Partition[] = []
    for (const state of this.states)
      if (state !== undefined && !isServing(state)) lacking.push(state.self.partition)
    return lacking
  }

  /** Delivers news to all vnodes. */
  tell(news: Envelope<News>): void {
    const { turn, ports } = this
    for (const state of this.states) {
      if (state === undefined) continue
      turn.self = state.self
      vnodeActor.receive(state, { ...news, to: state.self }, turn)
      ports.serving?.serve(state.self.partition, isServing(state))
    }
    const { message } = news
    if (message.type !== 'ring-changed' || ports.storage === undefined) return
    // All vnodes must be there to catch up, or to find out whether a transfer in this ring has reached this node.
    const needsAll = ports.life.catchUp !== undefined || message.ring.epoch === turn.bornInChange
    for (let partition = 0; partition < message.ring.partitions; partition++) {
      if (needsAll) this.get(partition)
      ports.serving?.serve(partition, this.isServing(partition))
    }
  }

  /** True while a vnode of this node catches up. */
  get areCatchingUp(): boolean {
    const { catchUp } = this.ports.life
    // A complete node may still find a damaged copy, and repair that partition.
    if (catchUp === undefined) return this.states.some((state) => state?.catchingUp !== undefined)
    return this.states.some((state) => state !== undefined && isCatchingUp(state, catchUp.copies))
  }
}
