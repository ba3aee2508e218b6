// Carries wake ports (doorbell.ts) between threads. Only the thread that opened the cluster has a channel to every other
// thread, so it passes the ports on. A port that cannot be delivered is closed, which its sender notices.

import type { MessagePort } from 'node:worker_threads'
import type { NodeId } from '../../base/units.js'

export interface Exchange {
  /** Sends a port to the thread that has this number now. */
  pass(to: NodeId, port: MessagePort): void
  /** Calls back with each port that arrives for this thread. */
  onPort(listener: (port: MessagePort) => void): void
}

/** One of several kinds of messages on the channel to the thread that opened the cluster. */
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

/** For a thread that did not open the cluster. Call it before any message arrives on the channel. */
export function exchangeOver(channel: MessagePort): Exchange {
  // Until this thread listens, it closes the ports that arrive; their senders try again later.
  let onPort = (port: MessagePort) => port.close()
  listen(channel, ({ port }) => onPort(port))
  return {
    pass: (to, port) => send(channel, to, port),
    onPort: (listener) => {
      onPort = listener
    },
  }
}

/** For a thread of another process: ports do not travel there. */
export const noExchange: Exchange = {
  pass: (_to, port) => port.close(),
  onPort: () => {},
}

/** For the thread that opened the cluster. */
export class Switchboard implements Exchange {
  private readonly channels = new Map<NodeId, MessagePort>()
  /** For threads of other processes. */
  private readonly listeners = new Map<NodeId, (port: MessagePort) => void>()
  private listener: ((port: MessagePort) => void) | undefined
  private readonly self: NodeId

  constructor(self: NodeId) {
    this.self = self
  }

  /** Adds the channel to a thread; it is removed when it closes. */
  join(thread: NodeId, channel: MessagePort): void {
    this.channels.set(thread, channel)
    listen(channel, ({ to, port }) => this.pass(to, port))
    channel.on('close', () => {
      if (this.channels.get(thread) === channel) this.channels.delete(thread)
    })
  }

  /** Ports cannot leave the process: this listener gets those for a thread of another one, until the returned function is called. */
  listenFor(thread: NodeId, listener: (port: MessagePort) => void): () => void {
    this.listeners.set(thread, listener)
    return () => this.listeners.delete(thread)
  }

  pass(to: NodeId, port: MessagePort): void {
    const channel = this.channels.get(to)
    const listener = to === this.self ? this.listener : this.listeners.get(to)
    if (listener !== undefined) listener(port)
    else if (channel !== undefined) send(channel, to, port)
    else port.close()
  }

  onPort(listener: (port: MessagePort) => void): void {
    this.listener = listener
  }
}
