// Carries the cache calls of a client that cannot map the memory. The holder runs each of them as one of its
// own threads would (owner/attach/cache-calls.ts), which takes one round trip and usually wakes no node.
//
// Invariants: the holder receives the changes and the messages about its tables in the order in which they
// were made. Calls wait for the batch in flight and then leave together, which bounds the holder's work per
// turn. A change whose call has failed is not kept for the holder, which would decline it.

import { Reader, viewOf, Writer } from '../../base/bytes.js'
import { Chain, type Link } from '../../base/chain.js'
import { limits } from '../../base/limits.js'
import { queueMicrotask } from '../threads/clock.js'
import type { Lease } from '../threads/leases.js'
import {
  batchFull,
  type CacheCall,
  type CallResult,
  declined,
  readCall,
  readResult,
  writeCall,
  writeResult,
} from './call-codec.js'
import type { RelayToHolder } from './messages.js'
import type { RelayedLeases } from './relayed-leases.js'

const batchBytesMax = 256 * 1024
/** A full batch, or one that a message waits for, leaves while fewer than this many are in flight. */
const batchesMax = 4
/** The holder runs no further reads of a batch. The client repeats them as gets (relayed-reads.ts). */
const resultBytesMax = 1024 * 1024

interface UnsentMessage extends Link<Unsent> {
  readonly message: RelayToHolder
}

interface OpenCall extends Link<Unsent> {
  readonly call: CacheCall
  readonly resolve: (result: CallResult) => void
}

/** It keeps no entry, because the holder may hang long after the call has failed. */
interface SentCall {
  readonly resolve: OpenCall['resolve']
  /** The lease that the holder releases if the call succeeds. */
  readonly released: Lease | undefined
}

type Unsent = OpenCall | UnsentMessage

/** The client's side. */
export class RelayedCalls {
  /** Increases whenever the holder responds. */
  replies = 0
  private readonly unsent = new Chain<Unsent>()
  /** The reads and stores that pass a burst of changes, which they need not wait for. */
  private readonly passing = new Chain<Unsent>()
  private unsentChanges = 0
  private unsentMessages = 0
  private readonly sent = new Map<number, SentCall>()
  private lastSent = 0
  /** Counts the responses that have let further calls leave. A batch can also leave for a hung holder. */
  private moves = 0
  private batches = 0
  private isHeld = false
  private readonly batch = new Writer()

  /** `post` must copy the bytes of a batch before it returns. */
  constructor(
    private readonly leases: RelayedLeases,
    private readonly post: (message: RelayToHolder) => void,
  ) {}

  get isAwaiting(): boolean {
    return this.sent.size + this.unsent.size + this.passing.size > 0
  }

  /** The result is `declined` once the holder is gone. */
  send(call: CacheCall): Promise<CallResult> {
    if (this.isHeld) return Promise.resolve(declined)
    const { unsent, passing } = this
    const passes = call.type !== 'change' && this.unsentChanges >= limits.turnMessagesMax
    const backlog = passes ? passing : unsent
    if (backlog.size % limits.turnMessagesMax === 0) queueMicrotask(this.flush)
    if (call.type === 'change') this.unsentChanges++
    return new Promise((resolve) => backlog.push({ call, resolve, previous: undefined, next: undefined }))
  }

  /**
   * Call this right after `send` for a change. The returned function frees the change, unless it has been
   * sent. Its result then never arrives.
   */
  withdrawal(): () => void {
    const { last } = this.unsent
    return () => {
      if (last === undefined || !this.unsent.has(last)) return
      this.unsentChanges--
      this.unsent.remove(last)
    }
  }

  /** Returns a function that tells whether the last call so far has moved up, and is still waiting. */
  progress(): () => boolean {
    const { unsent } = this
    const { last } = unsent
    let { moves } = this
    return () => {
      const hasMoved = moves !== this.moves
      moves = this.moves
      return hasMoved && last !== undefined && unsent.has(last)
    }
  }

  /** Sends a message after all earlier changes. */
  postInOrder(message: RelayToHolder): void {
    if (this.unsent.size === 0) return this.post(message)
    this.unsent.push({ message, previous: undefined, next: undefined })
    this.unsentMessages++
    this.flush()
  }

  private readonly flush = (): void => {
    const { unsent, passing } = this
    for (let next = unsent.first; next !== undefined || passing.size > 0; next = unsent.first) {
      if (next !== undefined && 'message' in next) {
        unsent.remove(next)
        this.unsentMessages--
        this.post(next.message)
      } else if (this.hasRoom) this.sendBatch()
      else break
    }
  }

  private get hasRoom(): boolean {
    const isPressing = this.unsentMessages > 0 || this.unsent.size >= limits.turnMessagesMax
    return this.batches < (isPressing ? batchesMax : 1)
  }

  private sendBatch(): void {
    const { batch } = this
    batch.shrink(4 * batchBytesMax)
    this.addToBatch(this.passing)
    this.addToBatch(this.unsent)
    this.batches++
    this.post({ type: 'relay-calls', bytes: viewOf(batch.bytes, 0, batch.length) })
  }

  private addToBatch(backlog: Chain<Unsent>): void {
    const { batch } = this
    const end = batch.length + batchBytesMax
    for (let count = 0; count < limits.turnMessagesMax && batch.length < end; count++) {
      const next = backlog.first
      if (next === undefined || 'message' in next) break
      backlog.remove(next)
      if (next.call.type === 'change') this.unsentChanges--
      const { call, resolve } = next
      const released = call.type === 'store' && call.releases ? call.lease : undefined
      this.sent.set(++this.lastSent, { resolve, released })
      writeCall(batch, call)
    }
  }

  receive(results: Uint8Array): void {
    const reader = new Reader(results)
    this.replies++
    this.batches -= reader.u8()
    while (reader.rest > 0) {
      const number = reader.varint()
      const result = readResult(reader)
      const open = this.sent.get(number)
      if (open === undefined) continue
      this.sent.delete(number)
      this.noteLease(open, result)
      open.resolve(result)
    }
    const { lastSent } = this
    this.flush()
    if (this.lastSent !== lastSent) this.moves++
  }

  /** Records a lease synchronously, because the next message may report that it has ended. */
  private noteLease({ released }: SentCall, result: CallResult): void {
    if (result.type === 'found' && result.lease !== undefined) this.leases.taken(result.lease)
    if (result.type === 'yes' && released !== undefined) this.leases.released(released)
  }

  /** Declines the calls that have not been sent, and all later ones, because the holder is shutting down. */
  hold(): void {
    this.isHeld = true
    for (const backlog of [this.passing, this.unsent]) {
      for (let next = backlog.first; next !== undefined; next = backlog.first) {
        backlog.remove(next)
        if ('message' in next) this.post(next.message)
        else next.resolve(declined)
      }
    }
  }

  /** Call this once the channel has closed. */
  close(): void {
    this.hold()
    for (const { resolve } of this.sent.values()) resolve(declined)
    this.sent.clear()
  }
}

/** Runs one call. The entry of a result is valid until the next call. The promise never rejects. */
export type RunCall = (call: CacheCall) => CallResult | Promise<CallResult>

interface ServerPorts {
  readonly run: RunCall
  /** Sends results after all table changes so far. It must copy the bytes before it returns. */
  readonly post: (results: Uint8Array) => void
  /** Called for each lease that the client has been told of. */
  readonly leased: (lease: Lease) => void
}

const results = new Writer()

/** The holder's side. The calls of a batch start in order, and none waits for another. */
export class CallServer {
  private lastReceived = 0
  private late: (readonly [number, CallResult])[] = []

  constructor(private readonly ports: ServerPorts) {}

  /** Throws `Malformed` if the bytes are not a batch. */
  receive(batch: Uint8Array): void {
    const { run, post, leased } = this.ports
    const leases: Lease[] = []
    results.shrink(2 * resultBytesMax)
    results.u8(1)
    for (const reader = new Reader(batch); reader.rest > 0;) {
      const call = readCall(reader)
      const number = ++this.lastReceived
      const result = call.type === 'read' && results.length >= resultBytesMax ? batchFull : run(call)
      if (result instanceof Promise) void result.then((late) => this.respondLater(number, late))
      else {
        results.varint(number)
        writeResult(results, result)
        if (result.type === 'found' && result.lease !== undefined) leases.push(result.lease)
      }
    }
    post(viewOf(results.bytes, 0, results.length))
    // The client must know a lease before it learns that the lease has ended.
    for (const lease of leases) leased(lease)
  }

  private respondLater(number: number, result: CallResult): void {
    if (this.late.push([number, result]) === 1) queueMicrotask(() => this.postLate())
  }

  private postLate(): void {
    results.reset()
    results.u8(0)
    for (const [number, result] of this.late.splice(0)) {
      results.varint(number)
      writeResult(results, result)
    }
    this.ports.post(viewOf(results.bytes, 0, results.length))
  }
}
