// Passes the simulated client's requests through the real send window, as client/requests/requests.ts does.

import type { Millis, RequestId } from '../../base/units.js'
import { isServed } from '../../client/requests/failure.js'
import { CallDeadline, Deadlines } from '../../client/requests/window/deadline.js'
import type { WindowedRequest } from '../../client/requests/window/lane.js'
import { isDataRequest } from '../../client/requests/window/lanes.js'
import { PauseClock, tickMs } from '../../client/requests/window/pause-clock.js'
import { SendWindow } from '../../client/requests/window/send-window.js'
import type { ClientMessage, Envelope, Message } from '../../core/protocol/envelope.js'
import { refusalOf } from '../../core/protocol/roles.js'
import type { Ring } from '../../core/ring/ring.js'

interface ClientWindowPorts {
  readonly now: () => Millis
  readonly ring: () => Ring | undefined
  readonly schedule: (delay: Millis, run: () => void) => void
  readonly send: (request: Envelope) => void
  readonly respond: (response: Envelope) => void
}

interface SimulatedRequest extends WindowedRequest {
  readonly envelope: Envelope
}

export class ClientWindow {
  private readonly deadlines: Deadlines
  private readonly window: SendWindow<SimulatedRequest>
  private readonly requests = new Map<RequestId, SimulatedRequest>()
  private isTicking = false

  constructor(private readonly ports: ClientWindowPorts) {
    this.deadlines = new Deadlines(ports.now, new PauseClock())
    this.window = new SendWindow<SimulatedRequest>(this.deadlines.pauses, {
      now: ports.now,
      ring: ports.ring,
      defer: (run) => ports.schedule(0, run),
      send: ({ envelope, deadline }, hasWaited) =>
        ports.send(hasWaited ? { ...envelope, deadline: deadline.endsAt(ports.now()) } : envelope),
      shed: ({ envelope }) => this.refuse(envelope),
      waiting: () => {},
    })
  }

  send(envelope: Envelope, isElastic: boolean): void {
    const { message } = envelope
    if (!isDataRequest(message)) return this.ports.send(envelope)
    const begunAt = this.ports.now()
    const deadline = new CallDeadline(
      this.deadlines,
      envelope.deadline - begunAt,
      isElastic ? 'elastic' : 'fixed',
    )
    const request = { envelope, message, deadline, begunAt, place: undefined, isExempt: false }
    this.requests.set(envelope.request, request)
    this.window.enter(request)
    if (!this.isTicking && !this.window.isEmpty) this.tickSoon()
  }

  ended(id: RequestId, response?: ClientMessage): void {
    const request = this.requests.get(id)
    if (request === undefined) return
    this.requests.delete(id)
    const isSuccess = response !== undefined && isServed(response)
    if (response !== undefined) this.window.answered(request, isSuccess)
    request.deadline.end(isSuccess)
    this.window.leave(request)
  }

  private refuse({ from, to, request, message }: Envelope): void {
    const refusal = refusalOf(message, 'overloaded') as Message
    const response = { to: from, from: to, request, deadline: 0, message: refusal }
    this.ports.schedule(0, () => this.ports.respond(response))
  }

  private tickSoon(): void {
    this.isTicking = true
    this.ports.schedule(tickMs, () => {
      this.deadlines.pauses.tick(this.ports.now())
      this.window.tick()
      this.isTicking = false
      if (this.window.isEmpty) this.deadlines.pauses.stop(this.ports.now())
      else this.tickSoon()
    })
  }
}
