// Flow control for one thread. It sends only as many requests and bytes as the nodes can finish in time
// (window-limit.ts). The others wait in their lanes (lane.ts) in call order, and the lanes take turns.
//
// Requests that wait for a paused node must not use up the window. A lane with nothing in flight may
// therefore always send. If that request succeeds while older ones get no response, their lanes are stalled,
// and no longer count. Silence alone would prove nothing, because cold nodes are silent too.
//
// The clock is injected, so that the simulator runs the same code in virtual time.
//
// Invariant: a waiting request has had no effect. It is shed rather than sent too late to succeed.

import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import type { Ring } from '../../../core/ring/ring.js'
import { type Lane, Place, type WindowedRequest } from './lane.js'
import { countedBytes, type DataRequest, Lanes } from './lanes.js'
import { tickMs, WindowLimit } from './window-limit.js'

/** The bytes in flight. Stalled lanes and their successors together may fill a mailbox's outbox. */
const bytesMax = limits.outboxBytesMax / 2
/** So few small requests overload nothing, so they are spared the cost of a lane. */
export const exemptMax = 64
/** The silence after which an overtaken lane is stalled. */
const stallMs: Millis = 100
/** A request that is this much older than an answered one of its own lane waits for something else. */
const stragglerMs: Millis = 500
/** How many silent lanes send one request per tick, because a new coordinator may be able to serve it. */
const probesMax = 8

export interface WindowPorts<R> {
  readonly now: () => Millis
  readonly ring: () => Ring | undefined
  /** Runs a function soon, once the caller has returned. */
  readonly defer: (run: () => void) => void
  /** Sends a request that has waited. */
  readonly send: (request: R) => void
  /** Refuses a request that has waited. It has left the window. */
  readonly shed: (request: R) => void
  /** Reports the number of waiting requests when it changes. */
  readonly waiting: (count: number) => void
}

export class SendWindow<R extends WindowedRequest> {
  readonly limit = new WindowLimit()
  waiting = 0
  private readonly lanes: Lanes<R>
  /** The lanes with waiting requests, in the order of their turns. */
  private readonly backlog = new Set<Lane<R>>()
  private exempt = 0
  private sent = 0
  private bytes = 0
  private stalledSent = 0
  private stalledBytes = 0
  /** When the latest request that has been answered was sent. */
  private answeredUpTo: Millis = 0
  private fullAt: Millis = 0
  private isScheduled = false

  constructor(private readonly ports: WindowPorts<R>) {
    this.lanes = new Lanes(ports.ring)
  }

  /** Returns true if the request need not `enter`. The caller then calls `endExemption` when it ends. */
  exempts({ envelope }: R): boolean {
    if (this.exempt >= exemptMax || this.waiting > 0 || countedBytes(envelope.message) > 0) return false
    this.exempt++
    return true
  }

  endExemption(): void {
    this.exempt--
  }

  /**
   * Returns the place of a new request, or undefined if it is refused. The caller sends the request if the
   * place's state is 'sent', and passes the place to `leave` when the request ends.
   */
  enter(request: R): Place<R> | undefined {
    const message = request.envelope.message as DataRequest
    const at = this.ports.now()
    this.limit.noteRequest(this.sent, at)
    const lane = this.lanes.laneOf(message)
    if (lane.isHopeless(request)) return undefined
    const place = new Place(request, lane, countedBytes(message), at)
    if (lane.waiting.size === 0 && this.hasRoom(lane) && this.hasBytes(place)) this.start(place, at)
    else {
      this.lanes.startWaiting(place)
      this.backlog.add(lane)
      this.ports.waiting(++this.waiting)
    }
    return place
  }

  private hasRoom(lane: Lane<R>): boolean {
    const { requests } = this.limit
    if (this.sent < requests || lane.sent.size === 0) return true
    return !lane.isStalled && this.sent - this.stalledSent < requests
  }

  /** A value above the limit is sent alone. */
  private hasBytes({ lane, bytes }: Place<R>): boolean {
    if (bytes === 0) return true
    const spare = lane.isStalled ? 0 : lane.sent.size === 0 ? bytesMax : Math.min(bytesMax, this.stalledBytes)
    const fits = this.bytes === 0 || this.bytes + bytes <= bytesMax + spare
    return fits && this.isNextForBytes(lane)
  }

  /**
   * Free bytes go to the lane that has waited longest, so that smaller values cannot starve a large one. A
   * lane with nothing in flight may go first, unless that value needs the whole window.
   */
  private isNextForBytes(lane: Lane<R>): boolean {
    for (const other of this.backlog) {
      if (other === lane) break
      const bytes = other.isStalled ? 0 : (other.waiting.first?.bytes ?? 0)
      if (bytes > (lane.sent.size === 0 ? bytesMax : 0)) return false
    }
    return true
  }

  private start(place: Place<R>, at: Millis): void {
    const { lane } = place
    if (lane.sent.size === 0) lane.progressAt = at
    place.state = 'sent'
    place.since = at
    lane.sent.push(place)
    lane.started++
    this.count(lane, 1, place.bytes)
  }

  private count(lane: Lane<R>, requests: number, bytes: number): void {
    this.sent += requests
    this.bytes += bytes
    lane.bytes += bytes
    if (!lane.isStalled) return
    this.stalledSent += requests
    this.stalledBytes += bytes
  }

  /** Call this before `leave` if the request has ended with a response. */
  answered({ state, lane, since, request }: Place<R>): void {
    if (state !== 'sent') return
    const at = this.ports.now()
    lane.noteResponse(at - since, this.limit.blockedMs(at), at)
    this.setStalled(lane, false)
    this.answeredUpTo = Math.max(this.answeredUpTo, since)
    const leftMs = request.envelope.deadline - since
    this.limit.noteResponse(lane, { latencyMs: at - since, leftMs }, this.sent - this.stalledSent, at)
    for (let old = lane.sent.first; old && old.since < since - stragglerMs; old = lane.sent.first)
      this.leave(old)
  }

  leave(place: Place<R>): void {
    const { state, lane } = place
    place.state = 'gone'
    if (state === 'waiting') this.dequeue(place)
    else if (state === 'sent') {
      lane.sent.remove(place)
      this.count(lane, -1, -place.bytes)
      if (lane.sent.size === 0) this.setStalled(lane, false)
    }
    if (this.waiting === 0 || this.isScheduled) return
    this.isScheduled = true
    this.ports.defer(() => {
      this.isScheduled = false
      this.sendWaiting()
    })
  }

  private dequeue(place: Place<R>): void {
    this.lanes.stopWaiting(place)
    if (place.lane.waiting.size === 0) this.backlog.delete(place.lane)
    this.ports.waiting(--this.waiting)
  }

  private setStalled(lane: Lane<R>, isStalled: boolean): void {
    if (lane.isStalled === isStalled) return
    lane.isStalled = isStalled
    this.stalledSent += isStalled ? lane.sent.size : -lane.sent.size
    this.stalledBytes += isStalled ? lane.bytes : -lane.bytes
  }

  /** Sends the waiting requests for which there is room. It also runs soon after every `leave`. */
  sendWaiting(): void {
    const at = this.ports.now()
    for (let lanes = [...this.backlog]; lanes.length > 0; ) {
      const share = Math.max(1, (this.limit.requests - this.sent + this.stalledSent) / lanes.length)
      lanes = lanes.filter((lane) => this.takeTurn(lane, share, at))
    }
  }

  /** Sends up to `share` requests. Returns true if the lane may be able to send more. */
  private takeTurn(lane: Lane<R>, share: number, at: Millis): boolean {
    let count = 0
    while (count < share && this.hasRoom(lane) && this.sendFirst(lane, at)) count++
    if (count > 0 && this.backlog.delete(lane)) this.backlog.add(lane)
    return count >= share
  }

  private sendFirst(lane: Lane<R>, at: Millis): boolean {
    while (lane.waiting.first !== undefined && this.shedIfLate(lane.waiting.first, at));
    const place = lane.waiting.first
    if (place === undefined || !this.hasBytes(place)) return false
    lane.noteWait(place, at)
    this.dequeue(place)
    this.start(place, at)
    this.ports.send(place.request)
    return true
  }

  /** Sheds a request if it is waiting, and can no longer succeed. Returns whether it did. */
  shedIfLate(place: Place<R>, at: Millis): boolean {
    const { state, lane, request } = place
    if (state !== 'waiting' || !lane.isTooLate(request, at)) return false
    lane.noteTooLong(place, at)
    this.leave(place)
    this.ports.shed(request)
    return true
  }

  /** Call this when the thread refuses a request because it has too many. The queues are then too long. */
  noteFull(): void {
    const at = this.ports.now()
    if (at < this.fullAt + tickMs) return
    this.fullAt = at
    for (const lane of this.backlog) lane.noteTooLong(lane.waiting.first as Place<R>, at)
  }

  /** Finds the lanes that have stalled. Call it every `tickMs` until there are no more requests. */
  tick(): void {
    const at = this.ports.now()
    this.limit.tick(at)
    const isSilent = (lane: Lane<R>) => lane.sent.size > 0 && at - lane.progressAt >= stallMs
    for (const lane of this.lanes.prune())
      if (isSilent(lane) && this.answeredUpTo > lane.progressAt) this.setStalled(lane, true)
    if (this.waiting === 0) return
    this.sendWaiting()
    for (const lane of [...this.backlog].filter(isSilent).slice(0, probesMax))
      if (this.sendFirst(lane, at) && this.backlog.delete(lane)) this.backlog.add(lane)
  }

  /** Removes all waiting requests, and returns them in call order. */
  takeWaiting(): R[] {
    const requests: R[] = []
    for (const { waiting } of [...this.backlog]) {
      for (let place = waiting.first; place !== undefined; place = waiting.first) {
        this.leave(place)
        requests.push(place.request)
      }
    }
    return requests.sort((a, b) => a.begunAt - b.begunAt)
  }
}
