// The client of a simulated world. It sends requests to the gateway of its own thread (client-driven
// coordination) or to a node's gateway (server-driven), and records the responses. Tests use it directly, and
// simulation runs use it through sessions.ts.

import { isAlive } from '../../actors/active-preference.js'
import { GatewayRotation } from '../../actors/gateway/rotation.js'
import { crc32 } from '../../base/crc.js'
import { bucketPrefix, generationOfPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId, RequestId } from '../../base/units.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { ClientMessage, Envelope, GatewayMessage } from '../../core/protocol/envelope.js'
import type { Scan } from '../../core/protocol/pages.js'
import type { Get } from '../../core/protocol/read.js'
import { isDecided, outcomeWaitMs, type Put } from '../../core/protocol/write.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import type { ClientDispatcher } from '../../runtime/client-dispatcher.js'
import { ClientWindow } from './client-window.js'

export interface SimRequest {
  readonly id: RequestId
  readonly message: GatewayMessage
  /** The thread of the gateway that handles the request. */
  readonly via: NodeId
  response: ClientMessage | undefined
  respondedAt: Millis | undefined
  readonly deadline: Millis
  /** Set when the client died with its process, so no response will arrive. */
  forgotten: boolean
  /** Called once, with the response. */
  onResponse: ((response: ClientMessage) => void) | undefined
}

interface Sending {
  /** The default is `simBucket`. */
  readonly bucket?: string
  readonly timeoutMs?: Millis
  /** The gateway's thread, or 'turn' to rotate through the nodes. The default is the client's own thread. */
  readonly via?: NodeId | 'turn'
}

/** The fields of a put that its caller does not choose. */
type Derived = 'type' | 'key' | 'hash' | 'value' | 'checksum' | 'fallbackFor' | 'attempt' | 'priorRead' | 'r'

/** By default, the value is encoded as a string (client/values/codec.ts). */
export interface SimWrite extends Sending, Partial<Omit<Put, Derived | 'clockEntriesMax'>> {
  readonly clockEntries?: number
}

export type SimRead = Sending & Partial<Omit<Get, 'type' | 'key' | 'hash'>>

const hurryEveryMs: Millis = 100

export class SimClient {
  /** Whether late writes are hurried, as if other writes were waiting for their keys. */
  hurries = true
  private readonly open = new Map<RequestId, SimRequest>()
  private last: RequestId = 0
  /** The dispatcher of the client's thread. It tracks which nodes have yet to respond. */
  private dispatcher: ClientDispatcher | undefined
  private wake: () => void = () => {}
  private readonly gateways = new GatewayRotation()
  private window: ClientWindow | undefined
  /** Called with messages from nodes that are not responses to a request. */
  onNotice: ((envelope: Envelope) => void) | undefined

  constructor(
    private readonly ring: Ring,
    private readonly deliver: (envelope: Envelope) => void,
    private readonly now: () => Millis,
    private readonly schedule: (delay: Millis, run: () => void) => void,
  ) {}

  join(dispatcher: ClientDispatcher, wake: () => void): void {
    this.dispatcher = dispatcher
    this.wake = wake
  }

  /** From now on, requests wait for room in a send window. By default, they are all sent at once. */
  useWindow(): void {
    this.window = new ClientWindow({
      now: this.now,
      ring: () => this.dispatcher?.gateway.ring,
      schedule: this.schedule,
      send: (request) => this.sendToGateway(request),
      respond: (response) => this.respond(response),
    })
  }

  /** Sends an envelope to an actor on a node. */
  sendTo(envelope: Envelope): void {
    this.dispatcher?.send(envelope)
    this.wake()
  }

  get unanswered(): number {
    return this.open.size
  }

  put(key: string, value: string | Uint8Array, options: SimWrite = {}): SimRequest {
    const internal = keyInBucket(options.bucket ?? simBucket, key)
    const hash = hashOf(this.ring, internal)
    const bytes = typeof value === 'string' ? Buffer.from(value) : value
    const conflicts = options.conflicts ?? 'siblings'
    const level = options.level ?? 'disk'
    const message: Put = {
      type: 'put',
      key: internal,
      hash,
      change: options.change ?? 'value',
      value: bytes,
      encoding: options.encoding ?? 1,
      checksum: crc32(bytes, hash),
      context: options.context,
      coordinator: options.coordinator ?? 0,
      expires: options.expires ?? 0,
      keepExpiry: options.keepExpiry ?? false,
      condition: options.condition ?? 'none',
      returnPrevious: options.returnPrevious ?? false,
      exact: options.exact ?? false,
      conflicts,
      n: options.n ?? this.ring.copies,
      w: options.w ?? 2,
      dw: options.dw ?? 0,
      level,
      clockEntriesMax: options.clockEntries ?? limits.clockEntriesMax,
      pw: options.pw ?? 0,
      fallbackFor: 0,
      ...(options.followsClear && { followsClear: true }),
    }
    return this.send(message, options.timeoutMs, options.via)
  }

  get(key: string, options: SimRead = {}): SimRequest {
    const internal = keyInBucket(options.bucket ?? simBucket, key)
    const message = {
      type: 'get',
      key: internal,
      hash: hashOf(this.ring, internal),
      conflicts: options.conflicts ?? 'siblings',
      n: options.n ?? this.ring.copies,
      r: options.r ?? 2,
      pr: options.pr ?? 0,
      ...(options.w !== undefined && { w: options.w }),
    } as const
    return this.send(message, options.timeoutMs, options.via)
  }

  /** Requests one page of a listing. */
  scan(
    question: Omit<Scan, 'type' | 'n' | 'form'> & Partial<Scan>,
    timeoutMs?: Millis,
    via?: NodeId,
  ): SimRequest {
    return this.send({ type: 'scan', form: 'objects', n: this.ring.copies, ...question }, timeoutMs, via)
  }

  /** Counts the live keys that have a bucket's prefix, using the nodes' key statistics. */
  countKeys(prefix: string, r: number): SimRequest {
    const { partitions: count, copies: n } = this.ring
    const partitions = Array.from({ length: count }, (_, partition) => partition)
    return this.send({ type: 'tally', prefix, partitions, n, r })
  }

  /** Compares all replicas of a partition. */
  audit(partition: number, how: { readonly repairs: boolean; readonly deep: boolean }): SimRequest {
    return this.send({ type: 'audit', partition, n: this.ring.copies, ...how }, 60_000)
  }

  send(message: GatewayMessage, timeoutMs?: Millis, wanted: NodeId | 'turn' = supervisorThread): SimRequest {
    const via = wanted === 'turn' ? this.nextGateway() : wanted
    const deadline = this.now() + (timeoutMs ?? 5_000)
    const request: SimRequest = {
      id: ++this.last,
      message,
      via,
      response: undefined,
      respondedAt: undefined,
      deadline,
      forgotten: false,
      onResponse: undefined,
    }
    this.open.set(request.id, request)
    const envelope: Envelope = {
      to: singleAddress('gateway', via),
      from: singleAddress('client', supervisorThread),
      request: request.id,
      deadline,
      message,
    }
    if (this.window === undefined) this.sendToGateway(envelope)
    else this.window.send(envelope, timeoutMs === undefined)
    if (message.type === 'put' && isDecided(message)) this.schedule(outcomeWaitMs, () => this.hurry(envelope))
    return request
  }

  private sendToGateway(envelope: Envelope): void {
    if (envelope.to.node === supervisorThread) this.deliver(envelope)
    else {
      if (envelope.message.type === 'put') this.gateways.sent(envelope.to.node, this.now())
      this.sendTo(envelope)
    }
  }

  private hurry(put: Envelope): void {
    if (!this.open.has(put.request) || this.now() > put.deadline) return
    const message = { type: 'hurry', requests: [put.request] } as const
    if (this.hurries) this.sendToGateway({ ...put, request: 0, deadline: 0, message })
    this.schedule(hurryEveryMs, () => this.hurry(put))
  }

  private nextGateway(): NodeId {
    const gateway = this.dispatcher?.gateway
    if (gateway === undefined) return supervisorThread
    return this.gateways.next(gateway, this.now(), (each) => isAlive(gateway, each)) ?? supervisorThread
  }

  /** Stops waiting for a request. */
  giveUp(request: SimRequest): void {
    this.window?.ended(request.id)
    if (this.open.delete(request.id)) this.ended(request, false)
  }

  private ended({ via }: SimRequest, isInTime: boolean): void {
    if (this.dispatcher !== undefined) this.gateways.ended(this.dispatcher.gateway, via, isInTime, this.now())
  }

  respond(envelope: Envelope): void {
    if (envelope.request === 0) return this.onNotice?.(envelope)
    const request = this.open.get(envelope.request)
    if (request === undefined) return
    this.open.delete(envelope.request)
    const message = envelope.message as ClientMessage
    this.window?.ended(envelope.request, message)
    this.ended(request, !('code' in message && message.code === 'deadline'))
    request.response = message
    request.respondedAt = this.now()
    request.onResponse?.(request.response)
  }

  /** Abandons all pending requests. None of them will get a response. */
  forget(): void {
    for (const request of this.open.values()) {
      request.forgotten = true
      this.window?.ended(request.id)
    }
    this.open.clear()
  }
}

/** The prefix of the keys that are written as in an exact bucket. */
export const exactPrefix = 'l.exact'
/** The bucket that holds all keys of a simulation. */
export const simBucket = 'test'
/**
 * Separates a key from its bucket's generation, once the bucket has been cleared. The simulation thus treats
 * a key before and after a clear as two different keys.
 */
const generationSeparator = '~'

/** Returns the same key in the given generation of the bucket. */
export function keyIn(generation: number, key: string): string {
  const end = key.indexOf(generationSeparator)
  const plain = end < 0 ? key : key.slice(0, end)
  return generation === 0 ? plain : `${plain}${generationSeparator}${generation}`
}

export function generationOf(key: string): number {
  const end = key.indexOf(generationSeparator)
  return end < 0 ? 0 : Number(key.slice(end + generationSeparator.length))
}

export function internalKey(key: string): Key {
  return keyInBucket(simBucket, key)
}

export function keyInBucket(bucket: string, key: string): Key {
  return (bucketPrefix(bucket, generationOf(key)) + keyIn(0, key)) as Key
}

/** The inverse of `internalKey`. */
export function keyOf(internal: Key): string {
  const end = internal.indexOf('\0')
  return keyIn(generationOfPrefix(internal.slice(0, end)), internal.slice(end + 1))
}

/** Returns an object's values as sorted strings, without tombstones. */
export function textsOf(object: StoredObject | undefined): string[] {
  if (object === undefined) return []
  return object.siblings
    .filter((sibling) => !sibling.deleted)
    .map((sibling) => Buffer.from(sibling.value).toString())
    .sort()
}
