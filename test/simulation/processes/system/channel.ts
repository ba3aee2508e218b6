// The ends of an ordered channel between two simulated threads: a MessagePort, a socket or a pipe.
//
// Invariant: everything that was sent arrives in order, and before the other end closes. An end closes when
// its thread dies.

import { EventEmitter } from 'node:events'
import { randomBelow } from '../../../../dist/base/random.js'
import type { Millis } from '../../../../dist/base/units.js'
import type { Handle, Thread } from './thread.js'

type Parcel =
  | { readonly kind: 'bytes'; readonly bytes: Buffer }
  | { readonly kind: 'message'; readonly message: unknown; readonly ports: readonly Channel[] }
  | { readonly kind: 'end' }

/** The share of reads that stop in the middle of what has arrived. */
const partialShare = 0.02

export class Channel extends EventEmitter implements Handle {
  writable = true
  private peer: Channel = this
  private readonly inbox: { readonly parcel: Parcel; readonly at: Millis }[] = []
  private isFlowing = false
  private isText = false
  private isReferenced = true
  /** When the last parcel arrives. */
  private arrivesAt: Millis = 0

  /** Nothing arrives at the first end during `delayMs`. */
  static pair(first: Thread, second: Thread, delayMs: Millis = 0): [Channel, Channel] {
    const [near, far] = [new Channel(first), new Channel(second)]
    near.peer = far
    far.peer = near
    near.arrivesAt = first.system.now + delayMs
    return [near, far]
  }

  private constructor(private thread: Thread) {
    super()
    thread.atExit.add(this.close)
    thread.handles.add(this)
    // As in Node.js, a port's first listener references it, and removing the last one undoes that.
    this.on('newListener', (event) => {
      if (event !== 'message') return
      if (this.listenerCount(event) === 0) this.ref()
      this.resume()
    })
    this.on(
      'removeListener',
      (event) => event === 'message' && this.listenerCount(event) === 0 && this.unref(),
    )
  }

  /** Transfers a port to another thread. */
  moveTo(thread: Thread): void {
    this.thread.atExit.delete(this.close)
    this.thread.handles.delete(this)
    this.thread = thread
    if (thread.isDead) return this.close()
    thread.atExit.add(this.close)
    thread.handles.add(this)
    this.poll()
  }

  private send(parcel: Parcel): void {
    if (!this.writable) return
    const { peer, thread } = this
    peer.arrivesAt = Math.max(peer.arrivesAt, thread.system.now + thread.latency())
    peer.inbox.push({ parcel, at: peer.arrivesAt })
    peer.poll()
  }

  private poll(): void {
    const { thread } = this
    const at = this.inbox[0]?.at
    if (at === undefined || this.polled === thread) return
    this.polled = thread
    thread.post(at - thread.system.now + 1e-6, () => thread === this.thread && this.deliver())
  }

  /** The thread in which a delivery is already scheduled. */
  private polled: Thread | undefined

  private deliver(): void {
    this.polled = undefined
    const parcel = this.inbox[0]?.parcel
    if (!this.writable || parcel === undefined) return
    if (parcel.kind === 'end') return this.close()
    if (!this.isFlowing) return
    if (parcel.kind === 'bytes') {
      const bytes = this.read()
      this.poll()
      this.emit('data', this.isText ? bytes.toString() : bytes)
      return
    }
    this.inbox.shift()
    this.poll()
    for (const port of parcel.ports) port.moveTo(this.thread)
    this.emit('message', parcel.message)
  }

  /** One read of a socket usually returns everything that has arrived. */
  private read(): Buffer {
    const { random, system } = this.thread
    const parts: Buffer[] = []
    for (const { parcel, at } of this.inbox) {
      if (parcel.kind !== 'bytes' || (at > system.now && parts.length > 0)) break
      parts.push(parcel.bytes)
    }
    this.inbox.splice(0, parts.length)
    const all = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)
    // The cut is near the start, because the length of a message may depend on the real machine.
    const [isPartial, length] = [random() < partialShare, 1 + randomBelow(random, 8)]
    if (!isPartial || length >= all.length) return all
    this.unshift(all.subarray(length))
    return all.subarray(0, length)
  }

  postMessage(message: unknown): void {
    const ports: Channel[] = []
    this.send({ kind: 'message', message: clone(message, ports), ports })
  }

  write(data: string | Uint8Array): boolean {
    if (data.length > 0) this.send({ kind: 'bytes', bytes: Buffer.from(data) })
    return true
  }

  unshift(bytes: Buffer): void {
    if (bytes.length > 0) this.inbox.unshift({ parcel: { kind: 'bytes', bytes }, at: 0 })
  }

  readonly resume = (): void => {
    this.isFlowing = true
    this.poll()
  }

  pause(): void {
    this.isFlowing = false
  }

  setEncoding(): void {
    this.isText = true
    this.resume()
  }

  end(data: string | Uint8Array = ''): void {
    this.write(data)
    this.close()
  }

  readonly close = (): void => {
    if (!this.writable) return
    this.send({ kind: 'end' })
    this.writable = false
    this.thread.atExit.delete(this.close)
    this.thread.handles.delete(this)
    this.thread.post(0, () => this.emit('close'))
  }

  readonly destroy = this.close
  readonly destroySoon = this.close
  readonly start = this.resume
  cork(): void {}
  uncork(): void {}

  ref(): void {
    this.isReferenced = true
  }

  unref(): void {
    this.isReferenced = false
  }

  hasRef(): boolean {
    return this.isReferenced && this.isFlowing
  }

  override toString(): string {
    return `a ${this.listenerCount('message') > 0 ? 'port' : 'socket'} to ${this.peer.thread.name}`
  }
}

/** Like `structuredClone`, but shared memory keeps its identity, and the ports are collected in `ports`. */
export function clone<T>(value: T, ports: Channel[]): T {
  if (value instanceof Channel) ports.push(value)
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Channel || value instanceof SharedArrayBuffer) return value
  if (Array.isArray(value)) return value.map((item) => clone(item, ports)) as T
  if (Object.prototype.toString.call(value) !== '[object Object]') return structuredClone(value)
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, clone(item, ports)])) as T
}
