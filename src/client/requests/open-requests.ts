// The table of one thread's requests in flight, by ID. It removes those whose response is overdue, and
// those that have waited for too long in the send window.

import { randomBytes } from 'node:crypto'
import { NumberMap } from '../../base/number-map.js'
import type { Millis, RequestId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { outcomeWaitMs } from '../../core/protocol/write.js'
import { clearInterval, now, setInterval } from '../../runtime/threads/clock.js'
import type { OpenRequest } from './open-request.js'
import type { SendWindow } from './window/send-window.js'
import { tickMs } from './window/window-limit.js'

/** The gateway responds by the deadline. If there is no response this long afterwards, the request fails. */
export const graceMs = 200
const sweepMs = tickMs

export interface RequestObserver {
  /** Called before a request is sent. The result is passed to `ended`. */
  started(envelope: Envelope): number
  ended(slot: number): void
}

export class OpenRequests {
  private readonly byId = new NumberMap<OpenRequest>()
  private abandoned = 0
  /** The first ID is random, so that no late response to an earlier user of this thread number matches. */
  private last: RequestId = randomBytes(4).readUInt32LE(0)
  private timer: NodeJS.Timeout | undefined
  private sweptAt: Millis = 0
  private mayReceiveFirst = false

  constructor(
    private readonly observer: RequestObserver | undefined,
    private readonly window: SendWindow<OpenRequest>,
    private readonly onOverdue: (open: OpenRequest) => void,
    /** Called on each sweep with the requests that have taken longer than `outcomeWaitMs`, if any. */
    private readonly onLate: (late: readonly OpenRequest[]) => void,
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

  add(open: OpenRequest): void {
    if (this.observer !== undefined) open.slot = this.observer.started(open.envelope)
    this.byId.set(open.id, open)
    if (this.timer !== undefined) return
    this.sweptAt = now()
    this.timer = setInterval(this.sweep.bind(this), sweepMs).unref()
  }

  abandon(open: OpenRequest): void {
    open.unsubscribe?.()
    open.isAbandoned = true
    this.abandoned++
  }

  /** Removes a request that has ended, which lets the next write of its key start. */
  remove(id: RequestId): OpenRequest | undefined {
    const open = this.detach(id)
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
    if (open.isAbandoned) this.abandoned--
    this.leaveWindow(open)
    return open
  }

  leaveWindow(open: OpenRequest): void {
    if (open.place !== undefined) this.window.leave(open.place)
    else if (open.isExempt) this.window.endExemption()
    open.place = undefined
    open.isExempt = false
  }

  stopSweeping(): void {
    clearInterval(this.timer)
    this.timer = undefined
  }

  private sweep(): void {
    this.window.tick()
    // An idle process must not be woken.
    if (this.size === 0) return this.stopSweeping()
    const at = now()
    const isLate = at > this.sweptAt + 2 * sweepMs
    this.sweptAt = at
    this.mayReceiveFirst = isLate && !this.mayReceiveFirst
    // This thread was blocked, so responses may be waiting in its mailboxes. Receive them before failing any
    // request.
    if (this.mayReceiveFirst) return
    const late: OpenRequest[] = []
    for (const open of this.all()) {
      if (open.place?.state === 'waiting') this.window.shedIfLate(open.place, at)
      else if (at >= open.envelope.deadline + graceMs) {
        this.remove(open.id)
        this.onOverdue(open)
      } else if (at >= open.begunAt + outcomeWaitMs) late.push(open)
    }
    if (late.length > 0) this.onLate(late)
  }
}
