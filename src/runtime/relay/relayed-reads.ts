// Shared-memory reads for a client that cannot map the memory. It sends its gets to the holder process in
// batches, and the thread that reads the socket answers them without waking a node. A get that the holder
// declines continues to a node's gateway.
//
//     get:     u32 hash, u8 n, u8 r, u8 w, u8 mode, u8 is memory only, varint length, key
//     result:  u8 node that served it or 0 if declined, varint length, object
//
// Invariants: the requests for one key leave in call order, so a write cannot overtake a get. Only one batch
// is in flight, which bounds the holder's work per message, and its memory for a client that does not read.

import { UnseenWrites } from '../../actors/gateway/unseen-writes.js'
import { onlyMalformed, Reader, viewOf, Writer } from '../../base/bytes.js'
import { isOfCache, outcomesBucket } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, NodeId, RequestId } from '../../base/units.js'
import { type Envelope, type Message, PlainEnvelope } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import { isExact } from '../../core/protocol/write.js'
import { KeyWords } from '../../core/ring/key-words.js'
import { merge } from '../../core/versions/merge.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject, encodeObject } from '../../core/versions/object-codec.js'
import { clockTimestamp } from '../../core/versions/timestamp.js'
import { copied, type ReadResult } from '../../storage/buffer/reader.js'
import { bypassed, inFront } from '../front/client.js'
import { objectOf } from '../front/record-object.js'
import type { SharedReads } from '../shared/shared-reads.js'
import { now, wall } from '../threads/clock.js'

const batchRequestsMax = 256
/** The holder stops after this many bytes of results, and the client asks for the rest again. */
const resultBytesMax = 256 * 1024

const modes = { 'last-write-wins': 0, siblings: 1, exact: 2 } as const

const writer = new Writer()
const sought = new KeyWords()
const settled = Promise.resolve()

/** The holder's side. The results are valid until the next call. */
export function answerReads(shared: SharedReads | undefined, gets: Uint8Array): Uint8Array {
  const reader = new Reader(gets)
  writer.shrink(2 * resultBytesMax)
  while (reader.rest > 0 && writer.length < resultBytesMax) {
    const hash = reader.u32()
    const [n, r, w] = [reader.u8(), reader.u8(), reader.u8()]
    const mode = reader.u8()
    const conflicts = mode === modes.siblings ? 'siblings' : 'last-write-wins'
    sought.isMemoryOnly = reader.u8() === 1
    sought.prefix = reader.latin1(reader.varint())
    sought.pack(sought.prefix)
    sought.hash = hash
    sought.acceptsSlowNode = isOfCache(sought.prefix)
    if (shared === undefined) writeResult(0)
    else if (mode === modes.exact) answerExact(shared, n, w)
    else if (sought.isMemoryOnly) answerFromCache(shared)
    else if (r + w > n) writeFound(shared, shared.read(sought, n, r), shared.firstNode)
    else {
      // The holder does not know which replicas have the client's writes, so it merges all of them.
      shared.readValue(sought, n, r, w)
      const found = shared.decode(sought, n, conflicts)
      const latest = shared.latest(sought, n, conflicts, found?.object)
      writeResult(found?.fastest ?? 0, latest && encodeObject(latest, hash))
    }
  }
  return viewOf(writer.bytes, 0, writer.length)
}

function answerExact(shared: SharedReads, n: number, w: number): void {
  const found = shared.readExact(sought, { n, w })
  if (found !== undefined) return writeFound(shared, found, shared.firstNode)
  const object = shared.decode(sought, n, 'last-write-wins')?.object
  writeResult(object === undefined ? 0 : shared.firstNode, object && encodeObject(object, sought.hash))
}

function answerFromCache(shared: SharedReads): void {
  const { front } = shared
  // A delete skips an outcome that is missing, so a stopped load must not store it afterwards.
  if (sought.prefix.startsWith(outcomesBucket)) front?.touch(sought.hash)
  const found = front?.read(sought)
  if (front === undefined || found === bypassed)
    return writeFound(shared, shared.read(sought, 1, 1), shared.firstNode)
  if (found !== inFront) return writeFound(shared, found, front.node)
  const { slots } = front
  const record = {
    hash: sought.hash,
    value: viewOf(slots.found, 0, slots.foundLength),
    expires: slots.foundExpires,
  }
  writeResult(front.node, objectOf(record, clockTimestamp(wall())))
}

/** The client verifies the checksum. */
function writeFound({ copy }: SharedReads, found: ReadResult, node: NodeId): void {
  if (found === copied) writeResult(node, viewOf(copy.bytes, copy.valueStart, copy.valueEnd))
  else writeResult(found === undefined ? 0 : node)
}

function writeResult(node: NodeId, object?: Uint8Array): void {
  writer.u8(node)
  writer.varint(object?.length ?? 0)
  if (object !== undefined) writer.raw(object)
}

export interface ReadPorts {
  /** Returns the w of the key's bucket. */
  readonly wOf: (key: Key) => number
  /** Whether the key belongs to a cache that writes no rows. */
  readonly isMemoryCache: (key: Key) => boolean
  /** Returns undefined if the request has ended. */
  readonly messageOf: (request: RequestId) => Message | undefined
  readonly respond: (response: Envelope) => void
  readonly sendToGateway: (request: Envelope) => void
}

interface Queued {
  readonly id: RequestId
  readonly hash: number
  /** Undefined for a put, which is in `puts`. */
  readonly get: Envelope<Get> | undefined
  /** The bucket's w, or 0 for a request that only waits for the gets before it. */
  readonly w: number
}

/** The client's side. */
export class RelayedReads {
  private readonly queue: Queued[] = []
  /** The last entry of the queue for each key's hash. */
  private readonly lastOf = new Map<number, Queued>()
  /** The versions that the holder found for declined gets. They include this thread's writes. */
  private readonly known = new WeakMap<Message, StoredObject>()
  /** The puts in the queue, by the message of their open request. A put that ends thus frees its value. */
  private readonly puts = new WeakMap<Message, Envelope>()
  /** The exact keys for which a write of this thread may still be on its way to the decider. */
  private readonly undecided = new UnseenWrites(limits.transitMsMax)
  private readonly batch = new Writer()
  private isBusy = false

  /** `post` must copy the bytes before it returns. */
  constructor(
    private readonly ports: ReadPorts,
    private readonly post: (gets: Uint8Array) => void,
  ) {}

  /** Returns true if it has taken the request over. Without `mayRead`, a get goes to a gateway. */
  intercept(envelope: Envelope, mayRead: boolean): boolean {
    const { message } = envelope
    if (message.type !== 'get' && message.type !== 'put') return false
    if (message.type === 'put' && message.exact) this.undecided.note(message.hash, envelope.request, now())
    // While the holder hangs, the queue fills with requests that have timed out.
    if (this.queue.length > limits.requestsInFlightMax) return false
    const isRead =
      mayRead && message.type === 'get' && !(isExact(message) && this.undecided.has(message.hash, now()))
    const hash = message.hash | 0
    if (!isRead && !this.lastOf.has(hash)) return false
    const get = message.type === 'get' ? (envelope as Envelope<Get>) : undefined
    if (get === undefined) this.puts.set(this.ports.messageOf(envelope.request) ?? message, envelope)
    const queued = { id: envelope.request, hash, get, w: isRead ? this.ports.wOf(message.key) : 0 }
    this.queue.push(queued)
    this.lastOf.set(hash, queued)
    if (!this.isBusy) void settled.then(this.sendBatch)
    this.isBusy = true
    return true
  }

  private readonly sendBatch = (): void => {
    const { batch } = this
    batch.reset()
    for (const { get, w } of this.queue.slice(0, batchRequestsMax)) {
      if (get === undefined || w === 0) continue
      const { hash, n, r, conflicts, key } = get.message
      batch.u32(hash)
      batch.u8(n)
      batch.u8(r)
      batch.u8(w)
      batch.u8(modes[isExact(get.message) ? 'exact' : conflicts])
      batch.u8(n === 1 && this.ports.isMemoryCache(key) ? 1 : 0)
      batch.varint(key.length)
      batch.latin1(key)
    }
    this.post(viewOf(batch.bytes, 0, batch.length))
  }

  receive(results: Uint8Array): void {
    const reader = new Reader(results)
    let done = 0
    // A response may run a merge function, whose calls extend the queue.
    for (const queued of this.queue) {
      const { id, hash, get, w } = queued
      if (w > 0 && reader.rest === 0) break
      done++
      if (this.lastOf.get(hash) === queued) this.lastOf.delete(hash)
      if (get && w > 0 && this.complete(get, reader.u8(), reader.raw(reader.varint()))) continue
      const message = this.ports.messageOf(id)
      const request = message && (get ?? this.puts.get(message))
      if (request !== undefined) this.ports.sendToGateway(request)
    }
    this.queue.splice(0, done)
    this.isBusy = this.queue.length > 0
    if (this.isBusy) this.sendBatch()
  }

  /** Returns false if the get needs a gateway. */
  private complete({ from, request, message }: Envelope<Get>, node: NodeId, bytes: Buffer): boolean {
    let object: StoredObject | undefined
    try {
      if (bytes.length > 0) object = merge(undefined, decodeObject(bytes, message.hash), message.conflicts)
    } catch (error) {
      // The checksum is wrong. A read with messages will repair this replica.
      onlyMalformed(error)
      return false
    }
    const response = { type: 'get-answered', object, fastest: node } as const
    if (node !== 0) this.ports.respond(new PlainEnvelope(from, from, request, 0, response))
    else if (object !== undefined) this.known.set(message, object)
    return node !== 0
  }

  /**
   * Adds this thread's writes to a gateway's response, whose replicas may not have them yet. It also learns
   * from the responses which writes are decided.
   */
  withOwnWrites(response: Envelope): Envelope {
    const { message } = response
    if (
      message.type === 'put-answered' ||
      (message.type === 'put-failed' && message.code === 'condition-failed')
    ) {
      const put = this.ports.messageOf(response.request)
      if (put?.type === 'put') this.undecided.forget(put.hash, response.request)
    }
    if (message.type !== 'get-answered') return response
    const get = this.ports.messageOf(response.request) as Get | undefined
    const known = get && this.known.get(get)
    if (get === undefined || known === undefined) return response
    return { ...response, message: { ...message, object: merge(message.object, known, get.conflicts) } }
  }
}
