// Routes wake ports (doorbell.ts) between threads. Only the owning thread has a channel to every other
// thread, so it forwards the ports. A port that cannot be delivered is closed, which its sender notices.

import type { MessagePort } from 'node:worker_threads'
import type { NodeId } from '../../base/units.js'

export interface PortRouter {
  /** Sends a port to the thread that currently has this number. */
  pass(to: NodeId, port: MessagePort): void
  /** Registers a listener for the ports that arrive for this thread. */
  onPort(listener: (port: MessagePort) => void): void
}

/** One of several message types on the channel to the owning thread. */
interface PassPort {
  readonly type: 'wake-port'
  readonly to: NodeId
  readonly port: MessagePort
}

function send(channel: MessagePort, to: NodeId, port: MessagePort): void {
  const message: PassPort = { type: 'wake-port', to, port }
  channel.postMessage(message, [port])
}

function listen(channel: MessagePort, listener: (message: PassPort) => void): void {
  channel.on('message', (message: PassPort | undefined) => {
    if (message?.type === 'wake-port') listener(message)
  })
}

/** Creates the router for any thread but the owning one. Call it before the channel receives any message. */
export function portRouterOver(channel: MessagePort): PortRouter {
  // Until this thread listens, it closes incoming ports. Their senders try again later.
  let onPort = (port: MessagePort) => port.close()
  listen(channel, ({ port }) => onPort(port))
  return {
    pass: (to, port) => send(channel, to, port),
    onPort: (listener) => {
      onPort = listener
    },
  }
}

/** The router for a thread in another process, which ports cannot reach. */
export const noPortRouter: PortRouter = {
  pass: (_to, port) => port.close(),
  onPort: () => {},
}

/** The owning thread's router. */
export class Switchboard implements PortRouter {
  private readonly channels = new Map<NodeId, MessagePort>()
  /** This thread's listener, and those that stand in for threads in other processes. */
  private readonly listeners = new Map<NodeId, (port: MessagePort) => void>()

  constructor(private readonly self: NodeId) {}

  /** Adds the channel to a thread. The channel is removed when it closes. */
  join(thread: NodeId, channel: MessagePort): void {
    this.channels.set(thread, channel)
    listen(channel, ({ to, port }) => this.pass(to, port))
    channel.on('close', () => {
      if (this.channels.get(thread) === channel) this.channels.delete(thread)
    })
  }

  /**
   * Ports cannot leave the process, so `listener` receives the ports addressed to a thread in another
   * process. Call the returned function to stop listening.
   */
  listenFor(thread: NodeId, listener: (port: MessagePort) => void): () => void {
    this.listeners.set(thread, listener)
    return () => this.listeners.delete(thread)
  }

  pass(to: NodeId, port: MessagePort): void {
    const channel = this.channels.get(to)
    const listener = this.listeners.get(to)
    if (listener !== undefined) listener(port)
    else if (channel !== undefined) send(channel, to, port)
    else port.close()
  }

  onPort(listener: (port: MessagePort) => void): void {
    this.listeners.set(this.self, listener)
  }
}
