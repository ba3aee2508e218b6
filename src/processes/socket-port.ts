// The equivalent of a MessagePort between two processes: it delivers plain-data messages over a socket, in
// order. Shared memory is passed by name.
//
//     u32 length | the message, serialized by node:v8 (base/system/serialization.ts)
//     u32 length | u8 1 | the bytes of `relay-reads`, whose serialization would cost more than the reads
//     u32 length | u8 2 | the bytes of `relay-calls`
//
// Invariant: messages sent before `close` are delivered if the other side reads them within `flushMsMax`, and
// its port closes afterwards.

import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { types } from 'node:util'
import { freshBytes } from '../base/bytes.js'
import { deserialize, serialize } from '../base/system/serialization.js'
import type { Millis } from '../base/units.js'
import { isPlainObject } from '../client/arguments/call-arguments.js'
import type { AttachPort } from '../client/attach/handle.js'
import type { RelayCalls, RelayReads } from '../runtime/relay/messages.js'
import { clearTimeout, setTimeout } from '../runtime/threads/clock.js'

const headBytes = 4
/** The output of node:v8 always starts with 255. */
const readsTag = 1
const callsTag = 2
/** How long a closed port waits for the other process to read. */
const flushMsMax: Millis = 5_000

/** Converts shared memory to a name, and back to memory in the other process. */
export interface MemoryNames {
  nameOf(memory: SharedArrayBuffer): unknown
  memoryOf(name: unknown): SharedArrayBuffer
}

/** The placeholder for shared memory in a message. No message has a field with this name. */
interface Named {
  readonly sharedMemory: unknown
}

export class SocketPort extends EventEmitter implements AttachPort {
  private parts: Buffer[] = []
  private received = 0
  /** The number of bytes that must be buffered before parsing can continue. */
  private wanted = headBytes
  private isReading = false
  /** Set if decoding a message fails, for example if its memory cannot be mapped. The port is then closed. */
  failure: Error | undefined

  /** Messages stay in the socket until a 'message' listener is added. */
  constructor(
    private readonly socket: Socket,
    private readonly memories: MemoryNames,
  ) {
    super()
    // The 'close' event that follows an error is enough.
    socket.on('error', () => {})
    socket.once('close', () => this.emit('close'))
    this.on('newListener', (event) => {
      if (event === 'message') this.read()
    })
  }

  private read(): void {
    if (this.isReading) return
    this.isReading = true
    this.socket.on('data', (data: Buffer) => this.receive(data))
    this.socket.resume()
  }

  private receive(data: Buffer): void {
    this.parts.push(data)
    this.received += data.length
    if (this.received < this.wanted) return
    const all = this.parts.length === 1 ? data : Buffer.concat(this.parts)
    let at = 0
    for (;;) {
      const left = all.length - at
      this.wanted = left < headBytes ? headBytes : headBytes + all.readUInt32LE(at)
      if (left < this.wanted) break
      const message = this.messageIn(all.subarray(at + headBytes, at + this.wanted))
      if (this.failure !== undefined) return
      at += this.wanted
      this.emit('message', message)
    }
    this.parts = at < all.length ? [all.subarray(at)] : []
    this.received = all.length - at
  }

  /** Decodes a message. This can fail if the sender has since exited, and its memory has gone with it. */
  private messageIn(bytes: Buffer): unknown {
    if (bytes[0] === readsTag) return { type: 'relay-reads', bytes: bytes.subarray(1) } satisfies RelayReads
    if (bytes[0] === callsTag) return { type: 'relay-calls', bytes: bytes.subarray(1) } satisfies RelayCalls
    try {
      return this.withMemories(deserialize(bytes))
    } catch (error) {
      this.failure = error as Error
      this.socket.destroy()
      return undefined
    }
  }

  /** Sends a message. Does nothing if the port is closed. */
  postMessage(message: unknown): void {
    if (!this.socket.writable) return
    const binary = message as RelayReads | RelayCalls
    if (binary.type === 'relay-reads') return this.postBytes(readsTag, binary.bytes)
    if (binary.type === 'relay-calls') return this.postBytes(callsTag, binary.bytes)
    const bytes = serialize(this.withNames(message))
    const head = Buffer.allocUnsafe(headBytes)
    head.writeUInt32LE(bytes.length)
    this.socket.cork()
    this.socket.write(head)
    this.socket.write(bytes)
    this.socket.uncork()
  }

  private postBytes(tag: number, bytes: Uint8Array): void {
    const frame = freshBytes(headBytes + 1 + bytes.length)
    frame.writeUInt32LE(1 + bytes.length)
    frame[headBytes] = tag
    frame.set(bytes, headBytes + 1)
    this.socket.write(frame)
  }

  private withNames(message: unknown): unknown {
    const { memories } = this
    return copyWith(message, (data) =>
      types.isSharedArrayBuffer(data) ? ({ sharedMemory: memories.nameOf(data) } satisfies Named) : undefined,
    )
  }

  private withMemories(message: unknown): unknown {
    const { memories } = this
    return copyWith(message, (data) =>
      'sharedMemory' in data ? memories.memoryOf((data as Named).sharedMemory) : undefined,
    )
  }

  close(): void {
    this.socket.destroySoon()
    const timer = setTimeout(() => this.drop(), flushMsMax).unref()
    this.socket.once('close', () => clearTimeout(timer))
  }

  /** Closes the port immediately, without flushing. */
  drop(): void {
    this.socket.destroy()
  }
}

/** Returns a deep copy of plain data, with the objects replaced for which `change` returns a replacement. */
function copyWith(data: unknown, change: (data: object) => object | undefined): unknown {
  if (typeof data !== 'object' || data === null) return data
  const changed = change(data)
  if (changed !== undefined) return changed
  if (Array.isArray(data)) return Array.from(data, (item) => copyWith(item, change))
  if (!isPlainObject(data)) return data
  return Object.fromEntries(Object.entries(data).map(([name, item]) => [name, copyWith(item, change)]))
}
