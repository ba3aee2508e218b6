// Moves a thread's envelopes: from other threads and from timers into the inbox, and from the outbox to their
// recipients. It also records which nodes have yet to respond.
//
// Invariant: a request that cannot be delivered, or whose deadline has passed, is refused.

import type { Turn } from '../actors/actor.js'
import type { ErrorCode } from '../base/errors.js'
import type { Millis, NodeId } from '../base/units.js'
import { Suspicion } from '../core/membership/suspicion.js'
import { singleAddress } from '../core/protocol/address.js'
import { type Envelope, type Message, PlainEnvelope } from '../core/protocol/envelope.js'
import { promptRequests, refusalOf, responseTypes } from '../core/protocol/roles.js'
import { BatchSender } from './batches/batch-sender.js'
import { Inbox } from './inbox.js'
import type { DispatcherPorts } from './ports.js'
import { earlier, Timers } from './timers.js'

/** The time at which the current turn started. */
export type TurnClock = Pick<Turn, 'now' | 'wall'>

export class Router {
  readonly clock = { now: 0, wall: 0 }
  readonly inbox = new Inbox()
  /** This turn's outgoing messages, in order. */
  readonly outbox: Envelope[] = []
  readonly timers = new Timers()
  readonly suspicion = new Suspicion()
  private hasNewSuspicions = false
  private readonly batchSender = new BatchSender(
    (envelope) => this.release(envelope),
    () => this.ports.rarely?.('batch-of-one') ?? false,
  )

  constructor(private readonly ports: DispatcherPorts) {
    this.gather()
  }

  /** Queues an envelope for this thread. The next turn handles it. */
  receive(envelope: Envelope): void {
    const { node } = envelope.from
    // Only a response proves that the link works in both directions. Requests and gossip also arrive from a
    // node that receives nothing.
    if (
      this.suspicion.isAwaited(node) &&
      responseTypes.has(envelope.message.type) &&
      this.suspicion.clear(node)
    )
      this.noteResponse(node)
    // A probe asks whether this thread is running, so a backlog must not delay it.
    if (envelope.message.type === 'probe') this.inbox.pushFirst(envelope)
    else this.inbox.push(envelope)
  }

  private noteResponse(node: NodeId): void {
    this.hasNewSuspicions = true
    this.ports.note?.(`node ${node} is responding again`)
  }

  /** Starts a turn: reads the clocks, and queues the timers that are due behind the received envelopes. */
  gather(): void {
    const { clock, timers } = this
    clock.now = this.ports.now()
    clock.wall = this.ports.wall()
    for (let due = timers.next(clock.now); due !== undefined; due = timers.next(clock.now))
      this.inbox.push(due)
  }

  nextDue(): Millis | undefined {
    return earlier(this.timers.nextDue(), this.suspicion.nextDue())
  }

  /** Probes unresponsive nodes. Returns true if a suspicion has started or ended since the last call. */
  probeSilent(): boolean {
    const hasStarted = this.suspicion.probeSilent(this.clock.now, this.probe)
    if (!hasStarted && !this.hasNewSuspicions) return false
    if (hasStarted) this.ports.note?.(`suspects ${this.suspicion.names}: no response to a probe`)
    this.hasNewSuspicions = false
    return true
  }

  private readonly probe = (node: NodeId): void => {
    const from = singleAddress('host', this.ports.thread)
    this.release(new PlainEnvelope(singleAddress('host', node), from, 0, 0, { type: 'probe' }))
  }

  releaseAll(): void {
    const { outbox } = this
    if (outbox.length === 0) return
    this.batchSender.sendAll(outbox)
    outbox.length = 0
  }

  /** Sends an envelope. If it cannot be delivered, the sender gets a refusal. */
  release(envelope: Envelope): void {
    if (envelope.to.node === this.ports.thread) {
      if (envelope.to.kind === 'client' || envelope.to.kind === 'machine') this.ports.outside(envelope)
      else this.inbox.push(envelope)
      return
    }
    const posted = this.ports.post(envelope)
    const { node } = envelope.to
    if (posted === 'sent' && !this.suspicion.isAwaited(node) && promptRequests.has(envelope.message.type))
      this.suspicion.noteRequest(node, this.clock.now)
    if (posted !== 'sent') this.refuse(envelope, posted === 'full' ? 'overloaded' : 'unavailable')
  }

  /** Responds to a request with a refusal. Returns false for a message that expects no response. */
  refuse(envelope: Envelope, code: ErrorCode): boolean {
    const refusal = refusalOf(envelope.message, code)
    if (refusal === undefined) return false
    this.respond(envelope, refusal)
    return true
  }

  /** Responds to a request on behalf of its recipient. */
  respond({ from, to, request }: Envelope, message: Message): void {
    this.release({ to: from, from: to, request, deadline: 0, message })
  }

  /** Returns true if the envelope was a request past its deadline, and has been refused. */
  refuseIfExpired(envelope: Envelope): boolean {
    return envelope.deadline !== 0 && this.clock.now > envelope.deadline && this.refuse(envelope, 'expired')
  }
}
