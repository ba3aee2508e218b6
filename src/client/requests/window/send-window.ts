// Flow control for one thread. It sends only as many requests and bytes as the nodes can finish in time
// (window-limit.ts). The others wait in their lanes (lane.ts) in call order, and the lanes take turns.
//
// Requests that wait for a paused node must not use up the window. A lane with nothing in flight may
// therefore always send. If that request succeeds while older ones get no response, their lanes are stalled,
// and no longer count. Silence alone would prove nothing, because cold nodes are silent too.
//
// docs/internals/overload.md states the contract. The clock is injected, so that the simulator runs the same
// code in virtual time.
//
// Invariant: a waiting request has had no effect. It is shed rather than sent too late to succeed.

import { assert } from '../../../base/assert.js'
import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import type { Ring } from '../../../core/ring/ring.js'
import { type Lane, Place, type WholeCall, type WindowedRequest } from './lane.js'
import { countedBytes, type DataRequest, keyOf, Lanes, weightOf } from './lanes.js'
import type { PauseClock } from './pause-clock.js'
import { WindowLimit } from './window-limit.js'

/** The bytes in flight. Stalled lanes and their successors together may fill a mailbox's outbox. */
const bytesMax = limits.outboxBytesMax / 2
/** So few small requests overload nothing, so they are spared the cost of a lane. */
export const exemptMax = 64
/** The silence after which an overtaken lane is stalled. */
const stallMs: Millis = 100
/** A request that is this much older than an answered one of its own lane waits for something else. */
const stragglerMs: Millis = 1_000
/** How many silent lanes send one request per tick, because a new coordinator may be able to serve it. */
const probesMax = 8
/** An overload leaves the rest of the thread's open requests to other buckets. */
export const overloadWaitingMax = 0.875 * limits.requestsInFlightMax

export interface WindowPorts<R> {
  readonly now: () => Millis
  readonly ring: () => Ring | undefined
  /** Runs a function soon, once the caller has returned. */
  readonly defer: (run: () => void) => void
  readonly send: (request: R, hasWaited: boolean) => void
  /** Refuses a request, which has left the window. */
  readonly shed: (request: R, hasWaited: boolean) => void
  /** Reports the number of waiting requests when it changes. */
  readonly waiting: (count: number) => void
  /** Reports the window's state at each tick. */
  readonly report?: (limit: number, stalledLanes: number) => void
}

export class SendWindow<R extends WindowedRequest> {
  readonly limit = new WindowLimit()
  waiting = 0
  stalledLanes = 0
  private readonly lanes: Lanes
  /** The lanes with waiting requests, in the order of their turns. */
  private readonly turns = new Set<Lane>()
  private exempt = 0
  private sent = 0
  private bytes = 0
  private stalledSent = 0
  private stalledBytes = 0
  /** When the latest request that has been answered was sent. */
  private answeredUpTo: Millis = 0
  private isScheduled = false

  constructor(
    private readonly pauses: PauseClock,
    private readonly ports: WindowPorts<R>,
  ) {
    this.lanes = new Lanes(ports.ring)
  }

  /** Whether no request has a place, so that the window needs no ticks. */
  get isEmpty(): boolean {
    return this.sent === 0 && this.waiting === 0
  }

  /** Sends or sheds a request, now or later. Call `leave` when it ends. */
  enter(request: R, goesFirst = false): void {
    const message = request.message as DataRequest | WholeCall
    const weight = weightOf(message)
    const bytes = countedBytes(message)
    if (this.exempt + weight <= exemptMax && this.waiting === 0 && bytes === 0) {
      this.exempt += weight
      request.isExempt = true
      return this.ports.send(request, false)
    }
    const at = this.ports.now()
    const runningAt = this.pauses.runningTime(at)
    this.limit.noteRequest(this.sent, runningAt)
    const lane = this.lanes.laneOf(message)
    if (!goesFirst && this.refusesOnArrival(lane, request, at)) return this.ports.shed(request, false)
    const place = new Place(request, lane, weight, bytes, runningAt, at)
    request.place = place
    if (lane.waiting.size === 0 && this.hasRoom(lane) && this.hasBytes(place))
      return this.send(place, at, false)
    request.deadline.startWaiting(keyOf(message), at)
    this.lanes.startWaiting(place, goesFirst)
    this.turns.add(lane)
    this.ports.waiting(++this.waiting)
  }

  /** Keeps the queue of a sustained overload short. A burst may have any length. */
  private refusesOnArrival(lane: Lane, { deadline }: R, at: Millis): boolean {
    const backlog = lane.waiting.first?.request.deadline.backlog
    if (!backlog?.isSustained) return false
    const runningAt = this.pauses.runningTime(at)
    const isFull = this.waiting >= overloadWaitingMax || lane.isTooLongFor(deadline, at, runningAt)
    if (isFull) backlog.noteRefusal(runningAt)
    return isFull
  }

  private hasRoom(lane: Lane): boolean {
    const { requests } = this.limit
    if (this.sent < requests || lane.sent.size === 0) return true
    return !lane.isStalled && this.sent - this.stalledSent < requests
  }

  /** A value above the limit is sent alone. */
  private hasBytes({ lane, bytes }: Place): boolean {
    if (bytes === 0) return true
    const spare = lane.isStalled ? 0 : lane.sent.size === 0 ? bytesMax : Math.min(bytesMax, this.stalledBytes)
    const fits = this.bytes === 0 || this.bytes + bytes <= bytesMax + spare
    return fits && this.isNextForBytes(lane)
  }

  /**
   * Free bytes go to the lane that has waited longest, so that smaller values cannot starve a large one. A
   * lane with nothing in flight may go first, unless that value needs the whole window.
   */
  private isNextForBytes(lane: Lane): boolean {
    for (const other of this.turns) {
      if (other === lane) break
      const bytes = other.isStalled ? 0 : (other.waiting.first?.bytes ?? 0)
      if (bytes > (lane.sent.size === 0 ? bytesMax : 0)) return false
    }
    return true
  }

  private send(place: Place, at: Millis, hasWaited: boolean): void {
    const { lane } = place
    if (hasWaited) this.dequeue(place)
    place.state = 'sent'
    place.since = this.pauses.runningTime(at)
    place.realSince = at
    if (lane.sent.size === 0) lane.progressAt = place.since
    lane.sent.push(place)
    lane.started++
    this.count(lane, place.weight, place.bytes)
    this.ports.send(place.request as R, hasWaited)
  }

  private count(lane: Lane, weight: number, bytes: number): void {
    this.sent += weight
    this.bytes += bytes
    lane.weight += weight
    lane.bytes += bytes
    if (!lane.isStalled) return
    this.stalledSent += weight
    this.stalledBytes += bytes
  }

  /** Call this before `leave` if the request has ended with a response. */
  answered({ place }: R, isSuccess: boolean): void {
    if (place?.state !== 'sent') return
    const { lane, since } = place
    const at = this.ports.now()
    const runningAt = this.pauses.runningTime(at)
    lane.noteResponse(runningAt - since, runningAt)
    if (isSuccess) lane.noteSuccess(place, at)
    this.setStalled(lane, false)
    this.answeredUpTo = Math.max(this.answeredUpTo, since)
    this.limit.noteResponse(place, this.sent - this.stalledSent, at, runningAt)
    if (this.limit.showsQueue(runningAt)) return
    for (let old = lane.sent.first; old && old.since < since - stragglerMs; old = lane.sent.first)
      this.leave(old.request)
  }

  /** Call this before `leave` if the request makes room without a response whose latency counts. */
  movedOn({ place }: R, isSuccess: boolean): void {
    if (place?.state !== 'sent') return
    const at = this.ports.now()
    place.lane.progressAt = this.pauses.runningTime(at)
    if (isSuccess) place.lane.noteSuccess(place, at)
  }

  /** Does nothing if the request is not in the window. */
  leave(request: WindowedRequest): void {
    const { place } = request
    if (request.isExempt) this.exempt -= weightOf(request.message)
    request.isExempt = false
    if (place === undefined) return
    request.place = undefined
    const { lane } = place
    if (place.state === 'waiting') this.dequeue(place)
    else {
      lane.sent.remove(place)
      this.count(lane, -place.weight, -place.bytes)
      if (lane.sent.size === 0) this.setStalled(lane, false)
    }
    if (this.waiting === 0 || this.isScheduled) return
    this.isScheduled = true
    this.ports.defer(() => {
      this.isScheduled = false
      this.sendWaiting()
    })
  }

  private dequeue(place: Place): void {
    this.lanes.stopWaiting(place)
    if (place.lane.waiting.size === 0) this.turns.delete(place.lane)
    this.ports.waiting(--this.waiting)
  }

  private setStalled(lane: Lane, isStalled: boolean): void {
    if (lane.isStalled === isStalled) return
    lane.isStalled = isStalled
    this.stalledSent += isStalled ? lane.weight : -lane.weight
    this.stalledLanes += isStalled ? 1 : -1
    this.stalledBytes += isStalled ? lane.bytes : -lane.bytes
  }

  /** Sends the waiting requests for which there is room. It also runs soon after every `leave`. */
  sendWaiting(): void {
    const at = this.ports.now()
    for (let lanes = [...this.turns]; lanes.length > 0;) {
      const share = Math.max(1, (this.limit.requests - this.sent + this.stalledSent) / lanes.length)
      lanes = lanes.filter((lane) => this.takeTurn(lane, share, at))
    }
  }

  /** Sends up to `share` requests. Returns true if the lane may be able to send more. */
  private takeTurn(lane: Lane, share: number, at: Millis): boolean {
    let count = 0
    while (count < share && this.hasRoom(lane) && this.sendFirst(lane, at)) count++
    if (count > 0 && this.turns.delete(lane)) this.turns.add(lane)
    return count >= share
  }

  private sendFirst(lane: Lane, at: Millis): boolean {
    const runningAt = this.pauses.runningTime(at)
    for (let place = lane.waiting.first; place && this.hasBytes(place); place = lane.waiting.first) {
      place.request.deadline.advance(lane.movedAt)
      if (lane.hasWaitedTooLong(place, at, runningAt) || !lane.canFinish(place, at)) this.shed(place)
      else {
        this.send(place, at, true)
        return true
      }
    }
    return false
  }

  private shed({ request }: Place): void {
    this.leave(request)
    this.ports.shed(request as R, true)
  }

  /** Moves deadlines, and finds stalled lanes and late requests. Call it after each tick of the clock. */
  tick(): void {
    const at = this.ports.now()
    const runningAt = this.pauses.runningTime(at)
    const lanes = this.lanes.prune()
    this.assertTotals(lanes)
    const isSilent = (lane: Lane) => lane.sent.size > 0 && runningAt - lane.progressAt >= stallMs
    for (const lane of lanes) {
      if (isSilent(lane) && this.answeredUpTo > lane.progressAt) this.setStalled(lane, true)
      for (let place = lane.sent.first; place !== undefined; place = place.next)
        place.request.deadline.advance(lane.movedAt)
      for (let place = lane.waiting.first; place !== undefined;) {
        const { next } = place
        place.request.deadline.advance(lane.movedAt)
        if (at >= place.safeUntil && lane.hasWaitedTooLong(place, at, runningAt)) this.shed(place)
        place = next
      }
    }
    this.ports.report?.(this.limit.requests, this.stalledLanes)
    if (this.waiting === 0) return
    this.sendWaiting()
    for (const lane of [...this.turns].filter(isSilent).slice(0, probesMax)) {
      const { first } = lane.waiting
      // The next response may still move the deadlines, so a probe sheds nothing.
      if (first && lane.canFinish(first, at) && this.sendFirst(lane, at) && this.turns.delete(lane))
        this.turns.add(lane)
    }
  }

  private assertTotals(lanes: readonly Lane[]): void {
    const stalled = lanes.filter(({ isStalled }) => isStalled)
    const sum = (some: readonly Lane[], field: 'weight' | 'bytes') =>
      some.reduce((total, lane) => total + lane[field], 0)
    assert(this.exempt >= 0 && this.exempt <= exemptMax, 'each exemption ends once')
    assert(
      this.waiting === lanes.reduce((total, { waiting }) => total + waiting.size, 0),
      'the window counts the waiting requests of its lanes',
    )
    assert(
      this.sent === sum(lanes, 'weight') && this.bytes === sum(lanes, 'bytes'),
      'the window counts the sent requests of its lanes',
    )
    assert(
      this.stalledLanes === stalled.length &&
        this.stalledSent === sum(stalled, 'weight') &&
        this.stalledBytes === sum(stalled, 'bytes'),
      'the window counts the requests of its stalled lanes',
    )
  }

  /** Removes all waiting requests, and returns them in call order. */
  takeWaiting(): R[] {
    const requests: R[] = []
    for (const { waiting } of [...this.turns]) {
      for (let place = waiting.first; place !== undefined; place = waiting.first) {
        this.leave(place.request)
        requests.push(place.request as R)
      }
    }
    return requests.sort((a, b) => a.begunAt - b.begunAt)
  }
}
