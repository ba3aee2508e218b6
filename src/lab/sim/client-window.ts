// Passes the simulated client's requests through the real send window, as client/requests/requests.ts does.

import type { Millis, RequestId } from '../../base/units.js'
import type { Place, WindowedRequest } from '../../client/requests/window/lane.js'
import { isDataRequest } from '../../client/requests/window/lanes.js'
import { SendWindow } from '../../client/requests/window/send-window.js'
import { tickMs } from '../../client/requests/window/window-limit.js'
import type { Envelope, Message } from '../../core/protocol/envelope.js'
import { refusalOf } from '../../core/protocol/roles.js'
import type { Ring } from '../../core/ring/ring.js'

interface ClientWindowPorts {
  readonly now: () => Millis
  readonly ring: () => Ring | undefined
  readonly schedule: (delay: Millis, run: () => void) => void
  readonly send: (request: Envelope) => void
  readonly respond: (response: Envelope) => void
}

export class ClientWindow {
  private readonly window: SendWindow<WindowedRequest>
  private readonly places = new Map<RequestId, Place<WindowedRequest>>()
  private isTicking = false

  constructor(private readonly ports: ClientWindowPorts) {
    this.window = new SendWindow({
      now: ports.now,
      ring: ports.ring,
      defer: (run) => ports.schedule(0, run),
      send: ({ envelope }) => ports.send(envelope),
      shed: ({ envelope }) => this.refuse(envelope),
      waiting: () => {},
    })
  }

  send(envelope: Envelope): void {
    if (!isDataRequest(envelope.message)) return this.ports.send(envelope)
    const place = this.window.enter({ envelope, begunAt: this.ports.now() })
    if (place === undefined) return this.refuse(envelope)
    this.places.set(envelope.request, place)
    if (place.state === 'sent') this.ports.send(envelope)
    if (!this.isTicking) this.tickSoon()
  }

  ended(request: RequestId, isAnswered: boolean): void {
    const place = this.places.get(request)
    if (place === undefined) return
    this.places.delete(request)
    if (isAnswered) this.window.answered(place)
    this.window.leave(place)
  }

  private refuse({ from, to, request, message }: Envelope): void {
    const refusal = refusalOf(message, 'overloaded') as Message
    const response = { to: from, from: to, request, deadline: 0, message: refusal }
    this.ports.schedule(0, () => this.ports.respond(response))
  }

  private tickSoon(): void {
    this.isTicking = true
    this.ports.schedule(tickMs, () => {
      this.window.tick()
      for (const place of this.places.values()) this.window.shedIfLate(place, this.ports.now())
      this.isTicking = false
      if (this.places.size > 0) this.tickSoon()
    })
  }
}
