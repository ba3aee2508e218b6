// Lets Comlink call between a child process and its parent. A process has only one IPC channel and cannot
// transfer ports, so each message carries the name of its conversation.

import type { EventEmitter } from 'node:events'
import type { Endpoint } from 'comlink'
import '../../runtime/threads/control.js'

interface Envelope {
  readonly name: 'control' | 'seconds'
  readonly data: unknown
}

interface Peer extends Pick<EventEmitter, 'on'> {
  send?(message: Envelope, sent: () => void): unknown
}

/** Makes this child process exit with its parent, and not before. */
export function followParent(): void {
  // A terminal signals the whole process group, and the parent still needs its children to finish the run.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
  process.once('disconnect', () => process.exit(0))
}

export function processEndpoint(peer: Peer, name: Envelope['name']): Endpoint {
  const listeners = new Set<unknown>()
  peer.on('message', (message: Envelope) => {
    if (message.name === name)
      for (const listener of listeners) (listener as (event: Envelope) => void)(message)
  })
  return {
    // Sending fails only if the peer has exited, which both sides notice by themselves.
    postMessage: (data) => peer.send?.({ name, data }, () => {}),
    addEventListener: (_, listener) => listeners.add(listener),
    removeEventListener: (_, listener) => listeners.delete(listener),
  }
}
