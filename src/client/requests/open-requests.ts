// The table of one thread's requests in flight, by ID. It removes those whose response is overdue, and
// drives the ticks of the send window.

import { NumberMap } from '../../base/number-map.js'
import { randomBytes } from '../../base/system/entropy.js'
import type { Millis, RequestId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import {
  type ClientMessage,
  type Envelope,
  type Message,
  PlainEnvelope,
} from '../../core/protocol/envelope.js'
import { outcomeWaitMs } from '../../core/protocol/write.js'
import { now } from '../../runtime/threads/clock.js'
import { failedWith } from './failure.js'
import { OpenRequest, type ResponseReader } from './open-request.js'
import { startTicks, stopTicks } from './ticker.js'
import { CallDeadline, type Deadlines, StepDeadline, type Timeout } from './window/deadline.js'
import { tickMs } from './window/pause-clock.js'
import type { SendWindow } from './window/send-window.js'

/** The gateway responds by the deadline. If there is no response this long afterwards, the request fails. */
export const graceMs = 200

export interface RequestObserver {
  /** Called before a request is sent. The result is passed to `ended`. */
  started(envelope: Envelope): number
  ended(slot: number): void
}

interface SweepPorts {
  readonly overdue: (open: OpenRequest) => void
  /** Called on each sweep with the requests that have taken longer than `outcomeWaitMs`, if any. */
  readonly late: (late: readonly OpenRequest[]) => void
  /** Whether calls without a request are waiting. Their deadlines need the ticks too. */
  readonly hasOtherCalls: () => boolean
}

export class OpenRequests {
  private readonly byId = new NumberMap<OpenRequest>()
  /** The number of the replicator's requests. */
  background = 0
  private abandoned = 0
  /** The first ID is random, so that no late response to an earlier user of this thread number matches. */
  private last: RequestId = randomBytes(4).readUInt32LE(0)

  constructor(
    private readonly self: Address<'client'>,
    private readonly observer: RequestObserver | undefined,
    private readonly window: SendWindow<OpenRequest>,
    private readonly deadlines: Deadlines,
    private readonly ports: SweepPorts,
  ) {}

  get size(): number {
    return this.byId.size
  }

  /** The number of requests whose callers are still waiting. */
  get awaited(): number {
    return this.byId.size - this.abandoned
  }

  nextId(): RequestId {
    do {
      this.last = this.last >= 0xffff_ffff ? 1 : this.last + 1
    } while (this.byId.has(this.last))
    return this.last
  }

  get(id: RequestId): OpenRequest | undefined {
    return this.byId.get(id)
  }

  all(): OpenRequest[] {
    return this.byId.all()
  }

  create(
    to: Address,
    message: Message,
    timeout: Timeout,
    signal: AbortSignal | undefined,
    read: ResponseReader<never, unknown>,
    resolve: (result: never) => void,
    reject: (error: unknown) => void,
  ): OpenRequest {
    const at = now()
    const deadline =
      typeof timeout === 'number' ? new CallDeadline(this.deadlines, timeout, 'fixed', at) : timeout
    const envelope = new PlainEnvelope(to, this.self, this.nextId(), deadline.endsAt(at), message)
    const open = new OpenRequest(resolve, reject, read, envelope, signal, at, deadline)
    open.pausedBefore = this.deadlines.pauses.pausedMs(at)
    return open
  }

  add(open: OpenRequest): void {
    if (this.observer !== undefined) open.slot = this.observer.started(open.envelope)
    this.byId.set(open.id, open)
    if (open.isBackground) this.background++
    startTicks(this.sweep)
  }

  /** Returns the envelope's deadline, plus the thread's later pauses if the call's deadline allows that. */
  dueAt({ envelope, deadline, pausedBefore }: OpenRequest, at: Millis): Millis {
    const pausedMs = this.deadlines.pauses.pausedMs(at) - pausedBefore
    if (pausedMs < tickMs) return envelope.deadline
    return Math.max(envelope.deadline, Math.min(envelope.deadline + pausedMs, deadline.endsAt(at)))
  }

  /** Gives a request that has had no effect the current deadline of its call. */
  setDeadline(open: OpenRequest, to = open.envelope.to): void {
    const at = now()
    const { from, request, message } = open.envelope
    open.envelope = new PlainEnvelope(to, from, request, open.deadline.endsAt(at), message)
    open.pausedBefore = this.deadlines.pauses.pausedMs(at)
  }

  /**
   * Also publishes the new deadline, because the owning thread stops waiting for a request at the old one.
   */
  renew(open: OpenRequest, to = open.envelope.to): void {
    const { deadline } = open.envelope
    this.setDeadline(open, to)
    if (open.envelope.deadline > deadline) this.observer?.ended(this.observer.started(open.envelope))
  }

  /** Whether a pause has given the request a later deadline, which has not passed. */
  mayRenew(open: OpenRequest, at: Millis): boolean {
    return this.dueAt(open, at) > Math.max(at, open.envelope.deadline) && !open.isAbandoned
  }

  /** A read can be repeated only as a step of a write, whose queue holds back the key's later writes. */
  hasExpiredInPause(open: OpenRequest, response: ClientMessage): boolean {
    const isStep = open.isRepeatable && open.deadline instanceof StepDeadline
    const hasExpired = failedWith(response, 'expired')
      ? isStep || open.isWrite
      : isStep && failedWith(response, 'deadline')
    return hasExpired && this.mayRenew(open, now())
  }

  abandon(open: OpenRequest): void {
    open.unsubscribe?.()
    open.isAbandoned = true
    this.abandoned++
  }

  /** Removes a request that has ended, which lets the next write of its key start. */
  remove(id: RequestId): OpenRequest | undefined {
    const open = this.detach(id)
    open?.deadline.end(false)
    open?.queue?.release()
    return open
  }

  /** Removes a request that will be sent again, and so keeps its place in the key's queue. */
  detach(id: RequestId): OpenRequest | undefined {
    const open = this.byId.get(id)
    if (open === undefined) return undefined
    this.byId.delete(id)
    this.observer?.ended(open.slot)
    open.unsubscribe?.()
    if (open.isBackground) this.background--
    if (open.isAbandoned) this.abandoned--
    this.window.leave(open)
    return open
  }

  readonly sweep = (hasResumed: boolean): void => {
    const at = now()
    this.window.tick()
    if (this.size === 0 && !this.ports.hasOtherCalls()) return stopTicks(this.sweep)
    if (hasResumed) return
    const late: OpenRequest[] = []
    for (const open of this.all()) {
      if (open.place?.state === 'waiting') continue
      if (at >= this.dueAt(open, at) + graceMs) {
        this.remove(open.id)
        this.ports.overdue(open)
      } else if (at >= open.begunAt + outcomeWaitMs) late.push(open)
    }
    if (late.length > 0) this.ports.late(late)
  }
}
