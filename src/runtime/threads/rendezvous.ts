// Connects a thread to the thread that has a cluster open, given that thread's number and a name. The caller sends one end of a
// new channel. The channel closes when either thread ends, so each learns of the other's death without a heartbeat.
//
// Each copy of the library in a thread has one listener for all its open clusters. Applications have several copies: one by `import` and one
// by `require`, or one for each test file. Each copy hears all calls. A call that none of them takes is refused at once.

import type { MessagePort } from 'node:worker_threads'
// As a namespace: Node 22.0 to 22.4 lacks one of these exports, and an import by name would fail to load the whole library.
import * as workers from 'node:worker_threads'
import { RingspunError } from '../../base/errors.js'
import { nodeProcess, runtime } from '../../base/system/node-process.js'
import type { Millis } from '../../base/units.js'
import { clearInterval, queueMicrotask, setInterval } from './clock.js'

export type { MessagePort }

const mark = 'ringspun-rendezvous'
/** The other thread may be busy. */
const callMsMax: Millis = 10_000

/** Called when another thread calls the name that was offered. */
export type OnCall = (port: MessagePort, greeting: unknown) => void

interface Call {
  readonly mark: typeof mark
  readonly name: string
  readonly greeting: unknown
  readonly port: MessagePort
}

/** Set on a port by the copy of the library that takes the call. */
const taken = Symbol.for('ringspun.rendezvous.taken')

const offers = new Map<string, OnCall>()

/** The number of this thread, as other threads use it. */
export const ownThreadId: number = workers.threadId

/** Accepts calls for this name on this thread, until the function that it returns is called. */
export function offer(name: string, greet: OnCall): () => void {
  if (offers.size === 0) nodeProcess.on('workerMessage', hear)
  offers.set(name, greet)
  return () => {
    if (offers.delete(name) && offers.size === 0) nodeProcess.off('workerMessage', hear)
  }
}

function hear(value: unknown): void {
  if (typeof value !== 'object' || value === null || (value as Call).mark !== mark) return
  const { port, greeting, name } = value as Call & { readonly port: { [taken]?: boolean } }
  const greet = offers.get(name)
  if (greet !== undefined) {
    port[taken] = true
    greet(port, greeting)
  } else {
    // By then all listeners have heard it.
    queueMicrotask(() => {
      if (port[taken] !== true) port.close()
    })
  }
}

/** Calls a name on another thread, and answers with the channel to it. Fails with `closed` when the name is not offered there. */
export async function call(thread: number, name: string, greeting: unknown): Promise<MessagePort> {
  if (runtime === 'deno') {
    const reason =
      'threads cannot attach by a handle on Deno: open the cluster with shared: true in each thread'
    throw new RingspunError('handle-invalid', reason)
  }
  if (typeof workers.postMessageToThread !== 'function') {
    throw new RingspunError(
      'handle-invalid',
      `threads cannot find each other on Node ${process.version}: use 20.19 or 22.5`,
    )
  }
  const { port1, port2 } = new workers.MessageChannel()
  // The other thread may close the port before this call has returned, and a port reports that only once.
  let isClosed = false
  port1.once('close', () => {
    isClosed = true
  })
  // Node's wait for the answer keeps no event loop alive, so a thread without other work would end.
  const alive = setInterval(() => {}, callMsMax)
  try {
    const message = { mark, name, greeting, port: port2 } satisfies Call
    await workers.postMessageToThread(thread, message, [port2], callMsMax)
  } catch (error) {
    port1.close()
    throw new RingspunError('closed', 'the thread that had the cluster open does not answer', {}, error)
  } finally {
    clearInterval(alive)
  }
  if (isClosed) throw new RingspunError('closed', 'the cluster of this handle is closed')
  return port1
}
