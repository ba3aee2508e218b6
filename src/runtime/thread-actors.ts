// The actors of which a thread has at most one each. Every thread has a gateway, and its dispatcher starts
// the others.

import type { Actor } from '../actors/actor.js'
import { gatewayActor } from '../actors/gateway/gateway.js'
import type { GatewayState } from '../actors/gateway/state.js'
import { type Kind, singleAddress } from '../core/protocol/address.js'
import type { Broadcast, Envelope, GatewayMessage, Message } from '../core/protocol/envelope.js'
import type { DispatcherPorts } from './ports.js'
import type { ThreadTurn } from './turn.js'

export class ThreadActors<T extends ThreadTurn> {
  readonly gateway: GatewayState
  private readonly receivers = new Map<Kind, (envelope: Envelope) => void>()

  constructor(
    protected readonly ports: DispatcherPorts,
    private readonly turn: T,
  ) {
    this.gateway = this.start(gatewayActor, 'gateway')
  }

  start<S, M extends Message>(actor: Actor<S, M, T>, kind: Exclude<Kind, 'vnode'>): S {
    const { turn } = this
    turn.self = singleAddress(kind, this.ports.thread)
    const state = actor.start(turn.self, turn)
    this.receivers.set(kind, (envelope) => actor.receive(state, envelope as Envelope<M>, turn))
    return state
  }

  /** Returns false if this thread has no such actor. */
  receive(envelope: Envelope): boolean {
    const { turn } = this
    const { kind } = envelope.to
    turn.self = envelope.to
    // Most messages are for gateways, and a direct call is faster than one through the table.
    if (kind === 'gateway') {
      gatewayActor.receive(this.gateway, envelope as Envelope<GatewayMessage>, turn)
      return true
    }
    const receive = this.receivers.get(kind)
    receive?.(envelope)
    return receive !== undefined
  }

  /** Broadcasts a change of the nodes or the ring to all actors but the supervisor. */
  broadcast(news: Envelope<Broadcast>): void {
    for (const kind of ['gateway', 'hinted-handoff', 'anti-entropy', 'reaper', 'claimant', 'gossip'] as const)
      if (this.receivers.has(kind)) this.receive({ ...news, to: singleAddress(kind, this.ports.thread) })
  }
}
