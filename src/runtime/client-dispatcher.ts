// Runs the actors of an application thread: its gateway and, in the owning thread, gossip, the supervisor and
// the claimant. It has no storage, so its turn has only three phases:
//
//     gather --> decide --> release

import { type ClaimantState, claimantActor, type TransferState } from '../actors/claimant/claimant.js'
import type { GatewayState } from '../actors/gateway/state.js'
import { gossipActor } from '../actors/gossip/gossip.js'
import { supervisorActor } from '../actors/supervisor/supervisor.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import { singleAddress } from '../core/protocol/address.js'
import type { Broadcast, DispatcherMessage, Envelope } from '../core/protocol/envelope.js'
import type { NodesChanged } from '../core/protocol/nodes.js'
import { splitBatch } from './batches/split-batch.js'
import { ClusterView } from './cluster-view.js'
import type { Dispatcher } from './dispatcher.js'
import type { ClientPorts } from './ports.js'
import { Router } from './router.js'
import { ThreadActors } from './thread-actors.js'
import { ThreadTurn } from './turn.js'

export class ClientDispatcher implements Dispatcher {
  readonly cluster: ClusterView
  private readonly router: Router
  private readonly turn: ThreadTurn
  private readonly actors: ThreadActors<ThreadTurn>
  private readonly claimant: ClaimantState | undefined

  constructor(
    private readonly ports: ClientPorts,
    roles: { readonly supervisor: boolean },
  ) {
    this.router = new Router(ports)
    this.turn = new ThreadTurn(ports, this.router)
    this.actors = new ThreadActors(ports, this.turn)
    this.cluster = new ClusterView(ports.thread, this.router, (news) => this.actors.broadcast(news))
    if (ports.gossip !== undefined) this.actors.start(gossipActor(ports.gossip), 'gossip')
    if (!roles.supervisor) return
    this.actors.start(supervisorActor, 'supervisor')
    this.claimant = this.actors.start(claimantActor, 'claimant')
  }

  /** The transfers of the current ring change. */
  get transfers(): readonly TransferState[] {
    return [...(this.claimant?.transfers.values() ?? [])]
  }

  /** The node states that the supervisor last announced. */
  get view(): NodesChanged | undefined {
    return this.cluster.announced
  }

  get queued(): number {
    return this.router.inbox.length
  }

  get gateway(): GatewayState {
    return this.actors.gateway
  }

  receive(envelope: Envelope): void {
    this.router.receive(envelope)
  }

  /** Sends an envelope from this thread outside a turn, for requests of clients with a gateway on a node. */
  send(envelope: Envelope): void {
    this.router.release(envelope)
  }

  hasWork(): boolean {
    return this.queued > 0
  }

  nextDue(): Millis | undefined {
    return this.router.nextDue()
  }

  step(): void {
    this.router.gather()
    this.decide()
    this.router.releaseAll()
  }

  private decide(): void {
    const { afterPause } = this.ports
    for (const taken of this.router.inbox.take(limits.turnMessagesMax)) {
      const envelope = afterPause && taken.from.kind === 'client' ? afterPause(taken, this.turn.now) : taken
      if (envelope === undefined || this.router.refuseIfExpired(envelope)) continue
      const { type } = envelope.message
      if (type === 'run-stored' || type === 'run-failed') splitBatch(envelope, (part) => this.deliver(part))
      else this.deliver(envelope)
    }
    this.cluster.checkSuspicions()
  }

  private deliver(envelope: Envelope): void {
    const { kind } = envelope.to
    if (kind === 'host') this.receiveOwn(envelope as Envelope<DispatcherMessage>)
    else if (kind === 'client' || kind === 'machine') this.ports.outside(envelope)
    else if (!this.actors.receive(envelope)) this.router.refuse(envelope, 'unavailable')
  }

  private receiveOwn(envelope: Envelope<DispatcherMessage>): void {
    const { message } = envelope
    if (message.type === 'nodes-changed' || message.type === 'ring-changed') {
      if (this.cluster.isOutdated(message)) return
      this.ports.news(message)
      this.cluster.apply(envelope as Envelope<Broadcast>)
    } else if (message.type === 'persist-membership') {
      this.turn.self = envelope.to
      this.ports.membershipReceived?.(message.history)
      const persisted = { type: 'membership-persisted', version: message.version } as const
      this.turn.send(singleAddress('gossip', this.ports.thread), persisted)
    } else if (message.type === 'probe') this.router.respond(envelope, { type: 'probed' })
    else this.router.refuse(envelope, 'unavailable')
  }
}
