// A second way to wake a sleeping thread: a MessagePort, which costs the waking thread less than a wake-up
// through the doorbell's word (docs/internals/threads.md). A thread opens a port to each incarnation that it
// wakes often. The port router delivers the port, and it is used once that incarnation has replied.

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { threadsMax } from '../../core/protocol/address.js'
import type { PortRouter } from './port-router.js'

/** A thread gets a port after this many wake-ups without one. */
const wakesPerPort = 32
/** No incarnation has this number. */
const noReply = 0

interface WakePort {
  readonly port: MessagePort
  /** The incarnation at the other end, or `noReply` until it has sent its number. */
  startCount: number
}

/** The ports through which this thread wakes others. */
export class OutgoingWakePorts {
  private readonly ports = new Map<number, WakePort>()
  /** Indexed by thread. */
  private readonly wakesWithoutPort = new Int32Array(threadsMax)
  private isClosed = false

  constructor(private readonly portRouter: PortRouter) {}

  /** Wakes the given incarnation of the thread. Returns false if there is no port to it. */
  wake(thread: number, startCount: number): boolean {
    const known = this.ports.get(thread)
    if (known === undefined || known.startCount !== startCount) return false
    known.port.postMessage(0)
    return true
  }

  countWakeWithoutPort(thread: number): void {
    const wakes = (this.wakesWithoutPort[thread] as number) + 1
    this.wakesWithoutPort[thread] = wakes
    if (wakes >= wakesPerPort && this.ports.get(thread)?.startCount !== noReply) this.open(thread)
  }

  private open(thread: number): void {
    if (this.isClosed) return
    this.wakesWithoutPort[thread] = 0
    this.ports.get(thread)?.port.close()
    const { port1, port2 } = new MessageChannel()
    const opened: WakePort = { port: port1, startCount: noReply }
    this.ports.set(thread, opened)
    port1.on('message', (startCount: number) => {
      opened.startCount = startCount
    })
    // The port could not be delivered, or the thread at the other end has exited.
    port1.on('close', () => {
      if (this.ports.get(thread) === opened) this.ports.delete(thread)
    })
    port1.unref()
    this.portRouter.pass(thread, port2)
  }

  close(): void {
    this.isClosed = true
    for (const { port } of this.ports.values()) port.close()
    this.ports.clear()
  }
}

/** The ports through which other threads wake this one. */
export class ReceivedWakePorts {
  private readonly ports = new Set<MessagePort>()
  private isClosed = false

  constructor(
    private readonly startCount: number,
    private readonly onWake: () => void,
  ) {}

  add(port: MessagePort): void {
    if (this.isClosed) return port.close()
    this.ports.add(port)
    port.on('message', this.onWake)
    port.on('close', () => this.ports.delete(port))
    port.unref()
    port.postMessage(this.startCount)
  }

  close(): void {
    this.isClosed = true
    for (const port of this.ports) port.close()
  }
}
