// Open requests of one thread of the application. Each gets a number and goes to a gateway, of this thread or of a node.
//
// Invariant: each request ends once: by the gateway's answer, by an abort, or at the latest shortly after its deadline.

import { randomBytes } from 'node:crypto'
import { onAbort } from '../../base/abort.js'
import { type ErrorCode, type ErrorDetails, errorTable, RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { NumberMap } from '../../base/number-map.js'
import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { type Address, singleAddress } from '../../protocol/address.js'
import {
  type ClientMessage,
  type Envelope,
  type GatewayMessage,
  type Message,
  PlainEnvelope,
  type Protocol,
} from '../../protocol/envelope.js'
import { clearInterval, now, setImmediate, setInterval } from '../../runtime/threads/clock.js'
import { splitKey } from '../keys.js'
import type { Meter } from './meter.js'

/** Not a failure, which has a code. `receive` does not compile without a case for each failure. */
export type Answer = Exclude<ClientMessage, { readonly code: ErrorCode }>

/** Makes the result of an answer. An error that it throws rejects the request. */
export type ReadAnswer<M, R> = (answer: Answer, message: M) => R

/** A class, as `PlainEnvelope` is: objects from a constructor are cheaper than literals here. */
class OpenRequest {
  readonly resolve: (result: never) => void
  readonly reject: (error: unknown) => void
  readonly read: ReadAnswer<never, unknown>
  readonly envelope: Envelope
  readonly signal: AbortSignal | undefined
  readonly begunAt: Millis

  constructor(
    resolve: (result: never) => void,
    reject: (error: unknown) => void,
    read: ReadAnswer<never, unknown>,
    envelope: Envelope,
    signal: AbortSignal | undefined,
    begunAt: Millis,
  ) {
    this.resolve = resolve
    this.reject = reject
    this.read = read
    this.envelope = envelope
    this.signal = signal
    this.begunAt = begunAt
  }

  get gateway(): NodeId {
    return this.envelope.to.node
  }

  get isWrite(): boolean {
    const { type } = this.envelope.message
    return type === 'put' || type === 'publish'
  }

  /**
   * Makes the error two microtasks later, in a promise that the caller's own one follows by then. So V8 finds the functions that await the
   * request, and the stack names the line of the application.
   */
  fail(code: ErrorCode, details?: ErrorDetails, reason?: string): void {
    const failed = settled
      .then(() => {})
      .then(() => {
        throw failureOf(this.envelope.message, code, details, reason)
      })
    this.resolve(failed as never)
  }
}

const settled = Promise.resolve()
const unchanged: ReadAnswer<unknown, Answer> = (answer) => answer

/** One listener per signal, however many requests share it: a batch has a thousand. */
interface Aborts {
  readonly requests: Set<RequestId>
  readonly unsubscribe: () => void
}

interface RequestPath {
  /** Delivers to a gateway on this thread, or sends to one on another. */
  readonly deliver: (envelope: Envelope) => void
  /** The thread whose gateway gets the next request. */
  readonly gateway: () => NodeId
  /** Called when a request to a gateway of another thread has ended, with an answer in time or without. */
  readonly ended: (gateway: NodeId, isInTime: boolean) => void
}

/** The gateway answers at the deadline. If no answer has come this much later, the request fails. */
const graceMs = 200
const sweepMs = 100

export class Requests {
  private readonly self: Address<'client'>
  private path: RequestPath
  private readonly meter: Meter
  private readonly open = new NumberMap<OpenRequest>()
  private readonly aborts = new Map<AbortSignal, Aborts>()
  /**
   * Begins at random: an answer to an earlier client with the same thread number, which has ended meanwhile, must not fit a request of
   * this one.
   */
  private last: RequestId = randomBytes(4).readUInt32LE(0)
  private sweep: NodeJS.Timeout | undefined
  private sweptAt: Millis = 0
  private mayReceiveFirst = false
  private closed: RingspunError | undefined
  /** Requests that wait for the next nodes, and were not sent or can be sent again. Undefined while there are nodes. */
  private held: Set<RequestId> | undefined

  constructor(thread: NodeId, meter: Meter, path: RequestPath) {
    this.self = singleAddress('client', thread)
    this.path = path
    this.meter = meter
  }

  /** True when a request with this signal would be refused now. */
  refuses(signal: AbortSignal | undefined): boolean {
    return this.closed !== undefined || signal?.aborted === true
  }

  /** Throws if a request with this signal would be refused now. */
  check(signal: AbortSignal | undefined): void {
    if (this.closed !== undefined) throw this.closed
    if (signal?.aborted) throw error('aborted', 'the signal was aborted before the request was sent')
  }

  get inFlight(): number {
    return this.open.size
  }

  send(message: GatewayMessage, timeoutMs: Millis, signal: AbortSignal | undefined): Promise<Answer> {
    return this.sendTo(singleAddress('gateway', this.path.gateway()), message, timeoutMs, signal)
  }

  /** Resolves with what `read` makes of the answer, without a second promise. */
  sendFor<M extends GatewayMessage, R>(
    message: M,
    timeoutMs: Millis,
    signal: AbortSignal | undefined,
    read: ReadAnswer<M, R>,
  ): Promise<R> {
    return this.start(singleAddress('gateway', this.path.gateway()), message, timeoutMs, signal, read)
  }

  /** Sends a request to a given actor. */
  sendTo<K extends 'gateway' | 'gossip' | 'host'>(
    to: Address<K>,
    message: Protocol[K],
    timeoutMs: Millis,
    signal: AbortSignal | undefined,
  ): Promise<Answer> {
    return this.start(to, message, timeoutMs, signal, unchanged)
  }

  private start<K extends 'gateway' | 'gossip' | 'host', M extends Protocol[K], R>(
    to: Address<K>,
    message: M,
    timeoutMs: Millis,
    signal: AbortSignal | undefined,
    read: ReadAnswer<M, R>,
  ): Promise<R> {
    const refusal = this.refusal(signal)
    if (refusal !== undefined) {
      this.meter.refused(message)
      return refusedLater(refusal)
    }
    return new Promise((resolve, reject) => {
      const request = this.nextRequest()
      const begunAt = now()
      const envelope = new PlainEnvelope<Message>(to, this.self, request, begunAt + timeoutMs, message)
      this.deliver(new OpenRequest(resolve, reject, read, envelope, signal, begunAt))
    })
  }

  private deliver(open: OpenRequest): void {
    const { envelope, signal } = open
    if (signal !== undefined) this.listen(signal, envelope.request)
    this.open.set(envelope.request, open)
    this.armSweep()
    this.path.deliver(envelope)
  }

  private refusal(signal: AbortSignal | undefined): RingspunError | undefined {
    if (this.closed !== undefined) return this.closed
    if (signal?.aborted) return error('aborted', 'the signal was aborted before the request was sent')
    if (this.open.size < limits.requestsInFlightMax) return undefined
    const reason = `this thread has ${this.open.size} open requests, which is the limit: await some of them, or use putMany and getMany, which send a part at a time`
    return error('overloaded', reason, { limit: limits.requestsInFlightMax })
  }

  private nextRequest(): RequestId {
    do {
      this.last = this.last >= 0xffff_ffff ? 1 : this.last + 1
    } while (this.open.has(this.last))
    return this.last
  }

  /** An answer to a request. It is dropped when the request has ended already. */
  receive(envelope: Envelope): void {
    const open = this.remove(envelope.request)
    if (open === undefined) return
    const message = envelope.message as ClientMessage
    if (open.gateway !== this.self.node)
      this.path.ended(open.gateway, !('code' in message && message.code === 'deadline'))
    switch (message.type) {
      case 'put-failed':
      case 'get-failed':
      case 'scan-failed':
      case 'tally-failed':
      case 'range-failed':
      case 'membership-refused':
      case 'channel-failed':
        this.fail(open, message.code, message.details)
        return
      case 'audit-failed':
      case 'explain-failed':
        this.fail(open, message.code)
        return
      default:
        this.meter.ended(open.envelope.message, open.begunAt, undefined)
        try {
          open.resolve(open.read(message, open.envelope.message as never) as never)
        } catch (reason) {
          open.reject(reason)
        }
    }
  }

  /** Fails the requests that the gateway of this node has. */
  nodeLost(node: NodeId): void {
    for (const [request, open] of this.open) {
      if (open.gateway !== node) continue
      this.remove(request)
      const code = open.isWrite ? 'coordinator-lost' : 'unavailable'
      this.fail(open, code, { node }, 'the node that handled the request is down')
    }
  }

  /** The nodes end, and others will follow them. Requests that begin from now on wait for `moveTo`. */
  hold(): void {
    if (this.held !== undefined) return
    const held = new Set<RequestId>()
    this.held = held
    this.path = heldPath(this.self.node, (request) => held.add(request))
  }

  /** Requests that were sent and are not answered yet. */
  get unanswered(): number {
    let count = 0
    for (const [request] of this.open) if (!this.isHeld(request)) count++
    return count
  }

  private isHeld(request: RequestId): boolean {
    return this.held?.has(request) === true
  }

  /** After `hold`: no answer comes any more. Writes that were sent may have happened. Reads wait like new requests. */
  loseAnswers(): void {
    for (const [request, open] of this.open) {
      if (this.isHeld(request)) continue
      if (repeatable.has(open.envelope.message.type)) this.held?.add(request)
      else {
        this.remove(request)
        const code = open.isWrite ? 'coordinator-lost' : 'unavailable'
        this.fail(open, code, {}, 'the process that held the nodes has ended')
      }
    }
  }

  /** Hands over what waits, and all later requests. `renew` makes the message that the next nodes understand. */
  moveTo(next: Requests, renew: (message: Message) => Message): void {
    const move = (request: RequestId) => {
      const open = this.remove(request)
      if (open !== undefined) next.take(open, renew(open.envelope.message))
    }
    this.path = heldPath(this.self.node, move)
    // In the order of the calls.
    for (const request of this.held ?? []) move(request)
    // Nothing is open here any more. The timer would keep the memory of the last nodes.
    clearInterval(this.sweep)
  }

  private take({ resolve, reject, read, envelope, signal, begunAt }: OpenRequest, message: Message): void {
    const refusal = this.refusal(signal)
    if (refusal !== undefined) return reject(refusal)
    const isForGateway = envelope.to.kind === 'gateway'
    const to = isForGateway ? singleAddress('gateway', this.path.gateway()) : envelope.to
    const own = new PlainEnvelope<Message>(to, this.self, this.nextRequest(), envelope.deadline, message)
    this.deliver(new OpenRequest(resolve, reject, read, own, signal, begunAt))
  }

  /** Returns a function that tells whether all requests that are in flight now have ended. */
  snapshot(): () => boolean {
    const ids: RequestId[] = []
    for (const [request] of this.open) ids.push(request)
    return () => !ids.some((request) => this.open.has(request))
  }

  /** A stand-in that refuses every request, for a closed handle whose thread is still attached. */
  closedCopy(): Requests {
    const copy = new Requests(this.self.node, this.meter, this.path)
    copy.refuseNew()
    return copy
  }

  /** Refuses new requests. Open ones go on. */
  refuseNew(reason = error('closed', 'the cluster is closed')): RingspunError {
    this.closed ??= reason
    return this.closed
  }

  /** Fails every open request, and refuses new ones. */
  close(reason?: RingspunError): void {
    const closed = this.refuseNew(reason)
    clearInterval(this.sweep)
    for (const [request] of this.open) {
      const open = this.remove(request)
      if (open?.isWrite && !this.isHeld(request)) {
        if (closed.code === 'closed')
          this.fail(open, 'coordinator-lost', {}, 'the cluster was closed before the answer came')
        else this.fail(open, 'storage-failed', closed.details, closed.message)
      } else open?.reject(closed)
    }
  }

  /** After `hold`: fails what waits, because no nodes can follow now. */
  refuseHeld(reason: RingspunError): void {
    for (const request of this.held ?? []) this.remove(request)?.reject(reason)
    this.held?.clear()
  }

  private fail(open: OpenRequest, code: ErrorCode, details?: ErrorDetails, reason?: string): void {
    this.meter.ended(open.envelope.message, open.begunAt, code)
    open.fail(code, details, reason)
  }

  private abort(request: RequestId): void {
    const open = this.remove(request)
    if (open === undefined) return
    if (open.isWrite && !this.isHeld(request))
      this.fail(open, 'aborted-in-flight', {}, 'the signal was aborted after the request was sent')
    else this.fail(open, 'aborted')
  }

  private remove(request: RequestId): OpenRequest | undefined {
    const open = this.open.get(request)
    if (open === undefined) return undefined
    this.open.delete(request)
    if (open.signal !== undefined) this.unlisten(open.signal, request)
    return open
  }

  private listen(signal: AbortSignal, request: RequestId): void {
    let aborts = this.aborts.get(signal)
    if (aborts === undefined) {
      const requests = new Set<RequestId>()
      const listener = () => {
        for (const each of [...requests]) this.abort(each)
      }
      aborts = { requests, unsubscribe: onAbort(signal, listener) }
      this.aborts.set(signal, aborts)
    }
    aborts.requests.add(request)
  }

  private unlisten(signal: AbortSignal, request: RequestId): void {
    const aborts = this.aborts.get(signal)
    if (aborts === undefined) return
    aborts.requests.delete(request)
    if (aborts.requests.size > 0) return
    aborts.unsubscribe()
    this.aborts.delete(signal)
  }

  private armSweep(): void {
    if (this.sweep !== undefined) return
    this.sweptAt = now()
    this.sweep = setInterval(() => this.sweepDeadlines(), sweepMs)
    this.sweep.unref()
  }

  private sweepDeadlines(): void {
    // An idle process does not wake.
    if (this.open.size === 0) {
      clearInterval(this.sweep)
      this.sweep = undefined
      return
    }
    const at = now()
    const isLate = at > this.sweptAt + 2 * sweepMs
    this.sweptAt = at
    this.mayReceiveFirst = isLate && !this.mayReceiveFirst
    // This thread was blocked, and answers may wait in its mailboxes. It receives them before it fails any request.
    if (this.mayReceiveFirst) return
    for (const [request, open] of this.open) {
      if (at < open.envelope.deadline + graceMs) continue
      this.remove(request)
      if (open.gateway !== this.self.node) this.path.ended(open.gateway, false)
      if (this.isHeld(request)) this.fail(open, 'expired', {}, 'no nodes were up before the deadline')
      else this.fail(open, 'deadline', {}, 'no answer by the deadline')
    }
  }
}

/** Requests that change nothing, and can be sent a second time. */
const repeatable: ReadonlySet<string> = new Set([
  'get',
  'scan',
  'tally',
  'range',
  'audit',
  'count-subscribers',
])

/** The path of requests that are not sent now. */
function heldPath(self: NodeId, deliver: (request: RequestId) => void): RequestPath {
  return { deliver: ({ request }) => deliver(request), gateway: () => self, ended: () => {} }
}

function error(code: ErrorCode, reason: string, details = {}): RingspunError {
  return new RingspunError(code, reason, details)
}

/** Rejects after the event loop has turned: a caller that retries in a loop would otherwise block it. */
function refusedLater(reason: RingspunError): Promise<never> {
  return new Promise((_, reject) => setImmediate(reject, reason))
}

// The error of a failed request. Its message names the operation, the key, the reason and whether the write had an effect.

/** Characters of a key in the message. `details` has the whole key. */
const shownMax = 60

const verbs = {
  value: 'put',
  delete: 'delete',
  touch: 'expire',
  operation: 'change',
  merge: 'merge',
} as const

/** `reason` defaults to that of the code. */
export function failureOf(
  message: Message,
  code: ErrorCode,
  details: ErrorDetails = {},
  reason = reasonOf(code, details),
): RingspunError {
  const shown = Object.entries(details).filter(([name]) => !wordedDetails.includes(name))
  const notes = shown.map(([name, value]) => `${name} ${String(value)}`)
  if (message.type !== 'put' && message.type !== 'get') {
    return new RingspunError(code, notes.length === 0 ? reason : `${reason} (${notes.join(', ')})`, details)
  }
  if (message.type === 'put')
    notes.push(errorTable[code].outcome === 'refused' ? 'no effect' : 'may have happened')
  const { bucket, key: bytes } = splitKey(message.key)
  const key = Buffer.from(bytes).toString()
  const verb = message.type === 'put' ? verbs[message.change] : 'get'
  const what = `${verb} ${JSON.stringify(key.slice(0, shownMax))} in ${bucket}`
  const all = notes.length === 0 ? '' : ` (${notes.join(', ')})`
  return new RingspunError(code, `${what}: ${reason}${all}`, { ...details, bucket, key })
}

/** Details that the reason puts into words. */
const wordedDetails: readonly string[] = ['exists', 'changed', 'cleared', 'refused', 'number']

/** Why an operation on a counter, map or set was refused (types/operation.ts). `number`: what the key or field holds. */
const refusals: Readonly<Record<string, (number: unknown) => string>> = {
  'wrong-type': () => 'it holds another type',
  'not-a-number': () => 'it holds no whole number',
  'not-a-decimal': () => 'it holds no number',
  overflow: (number) => `the number is ${String(number)}, and would not fit 64 bits`,
  'too-long': (number) => `the value would have ${String(number)} bytes, more than \`valueBytesMax\``,
  'out-of-bounds': (number) => `the number is ${String(number)}, and would leave its bounds (min, max)`,
}

function reasonOf(code: ErrorCode, { exists, changed, cleared, refused, number }: ErrorDetails): string {
  const refusal = refusals[String(refused)]
  if (refusal !== undefined) return refusal(number)
  if (code === 'condition-failed') {
    if (cleared === true) return 'the bucket was cleared meanwhile'
    if (changed === true) return 'the key has changed since the context was made'
    if (exists !== undefined) return exists ? 'the key has a value' : 'the key has no value'
  }
  return code.replaceAll('-', ' ')
}
