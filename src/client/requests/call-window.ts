// Limits how many updates and transactions a thread starts at once. Each consists of several requests, and
// runs the application's function, so it waits before its first step, where a refusal wastes nothing. The
// calls have a send window of their own, in which the latency is that of a whole call.
//
// Calls that start together are spread over lanes by their position in that group. A single call therefore
// waits only for the first few calls of a burst, and a small batch only for a small part of it.
//
// Invariant: a call that holds a lock never waits here.

import type { RingspunError } from '../../base/errors.js'
import { now, queueMicrotask } from '../../runtime/threads/clock.js'
import type { Meter } from './meter.js'
import { pace } from './pace.js'
import { ShedRequests } from './shed-requests.js'
import { pauses, startTicks, stopTicks } from './ticker.js'
import type { Deadline } from './window/deadline.js'
import type { Place, WholeCall, WindowedRequest } from './window/lane.js'
import { SendWindow } from './window/send-window.js'

/** Each lane takes this many times as many calls of a group as the previous one. */
const laneGrowth = 16
/** Enough for a group of `requestsInFlightMax` calls. */
const lanesPerKind = 4

export class CallWindow {
  readonly window: SendWindow<CallTicket>
  private readonly shedCalls = new ShedRequests()
  /** The number of calls that have started since the application's code last yielded. */
  private groupSize = 0

  /** The window outlasts a handover, which replaces `meter`. */
  constructor(public meter: Meter) {
    this.window = new SendWindow<CallTicket>(pauses, {
      now,
      ring: () => undefined,
      defer: queueMicrotask,
      send: (ticket) => ticket.resolve?.(),
      shed: (ticket, hasWaited) => {
        this.meter.countShed()
        this.shedCalls.add(ticket, hasWaited)
      },
      waiting: (count) => this.meter.setWaiting('calls', count),
    })
  }

  readonly onTick = (): void => {
    this.window.tick()
    if (this.window.isEmpty) stopTicks(this.onTick)
  }

  /** Returns the `kind` of a call's lane. Call it once, when the application makes the call. */
  laneFor(kind: number): number {
    if (this.groupSize++ === 0) queueMicrotask(this.endGroup)
    const rank = Math.floor(Math.log2(this.groupSize) / Math.log2(laneGrowth))
    return kind * lanesPerKind + Math.min(rank, lanesPerKind - 1)
  }

  private readonly endGroup = (): void => {
    this.groupSize = 0
  }

  refuseWaiting(reason: RingspunError): void {
    for (const ticket of this.window.takeWaiting()) ticket.reject?.(reason)
  }
}

/** One call's passage through the window. */
export class CallTicket implements WindowedRequest {
  readonly begunAt = now()
  place: Place | undefined = undefined
  isExempt = false
  resolve: (() => void) | undefined
  reject: ((error: unknown) => void) | undefined
  /** True if the call gave up its place for its function, and needs another one before it writes. */
  hasYielded = false

  constructor(
    private readonly calls: CallWindow,
    readonly message: WholeCall,
    readonly deadline: Deadline,
    readonly shedError: () => RingspunError,
  ) {}

  private get isAdmitted(): boolean {
    return this.isExempt || this.place?.state === 'sent'
  }

  /** Returns undefined if the call may go ahead at once. One that has given up its place goes first. */
  enter(): Promise<void> | undefined {
    if (this.isAdmitted) return undefined
    this.calls.window.enter(this, this.hasYielded)
    this.hasYielded = false
    if (this.place !== undefined) startTicks(this.calls.onTick)
    if (this.isAdmitted) return undefined
    return new Promise((resolve, reject) => {
      this.resolve = resolve
      this.reject = reject
    })
  }

  /**
   * Waits for the application's function, and gives up the place if the event loop turns first. A function
   * that waits puts no load on the nodes, and it may be waiting for another call.
   */
  awaitFunction<R>(returned: Promise<R>): Promise<R> {
    if (this.place === undefined) return returned
    let hasReturned = false
    const onReturned = (): void => {
      hasReturned = true
    }
    returned.then(onReturned, onReturned)
    void pace.nextTurn().then(() => {
      if (hasReturned) return
      this.leave('moved-on')
      this.hasYielded = true
    })
    return returned
  }

  /** Only a call that has written shows how long the nodes take. */
  leave(how: 'written' | 'moved-on' | 'failed'): void {
    this.hasYielded = false
    if (how === 'written') this.calls.window.answered(this, true)
    else this.calls.window.movedOn(this, how === 'moved-on')
    this.calls.window.leave(this)
  }

  rejectAsShed(): void {
    this.reject?.(this.shedError())
  }
}
