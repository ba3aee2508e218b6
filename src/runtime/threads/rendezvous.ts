// Connects a thread to the owning thread of a cluster, given that thread's ID and a name. The caller sends
// one end of a new channel. The channel closes when either thread exits, so each detects the other's death
// without a heartbeat.
//
// Each copy of the library in a thread has one listener for all its open clusters. An application can have
// several copies: one from `import` and one from `require`, or one per test file. Every copy receives every
// call. A call that no copy accepts is refused immediately.

import type { MessagePort } from 'node:worker_threads'
// Imported as a namespace, because in a runtime without `postMessageToThread`, a named import would prevent
// the whole library from loading.
import * as workers from 'node:worker_threads'
import { RingspunError } from '../../base/errors.js'
import { nodeProcess, runtime } from '../../base/system/node-process.js'
import type { Millis } from '../../base/units.js'
import { clearInterval, queueMicrotask, setInterval } from './clock.js'

export type { MessagePort }

const mark = 'ringspun-rendezvous'
/** The timeout for a call. It is generous because the other thread may be busy. */
const callMsMax: Millis = 10_000

/** Called when another thread calls the name that was offered. */
export type OnCall = (port: MessagePort, greeting: unknown) => void

interface Call {
  readonly mark: typeof mark
  readonly name: string
  readonly greeting: unknown
  readonly port: MessagePort
}

/** Set on a port by the copy of the library that accepts the call. */
const taken = Symbol.for('ringspun.rendezvous.taken')

const offers = new Map<string, OnCall>()

/** The ID by which other threads address this one. */
export const ownThreadId: number = workers.threadId

/** Accepts calls to this name on this thread. Call the returned function to stop. */
export function offer(name: string, greet: OnCall): () => void {
  if (offers.size === 0) nodeProcess.on('workerMessage', onWorkerMessage)
  offers.set(name, greet)
  return () => {
    if (offers.delete(name) && offers.size === 0) nodeProcess.off('workerMessage', onWorkerMessage)
  }
}

function onWorkerMessage(value: unknown): void {
  if (typeof value !== 'object' || value === null || (value as Call).mark !== mark) return
  const { port, greeting, name } = value as Call & { readonly port: { [taken]?: boolean } }
  const greet = offers.get(name)
  if (greet !== undefined) {
    port[taken] = true
    greet(port, greeting)
  } else {
    // By the time the microtask runs, all listeners have received the call.
    queueMicrotask(() => {
      if (port[taken] !== true) port.close()
    })
  }
}

/** Calls a name on another thread and returns its channel. Fails with `closed` if it is not offered there. */
export async function call(thread: number, name: string, greeting: unknown): Promise<MessagePort> {
  if (runtime === 'deno') {
    const reason =
      'threads cannot attach by a handle on Deno: open the cluster with shared: true in each thread'
    throw new RingspunError('handle-invalid', reason)
  }
  const { port1, port2 } = new workers.MessageChannel()
  // The other thread may close the port before this call has returned, and a port reports that only once.
  let isClosed = false
  port1.once('close', () => {
    isClosed = true
  })
  // Node's wait for the response does not keep the event loop alive, so a thread with no other work would
  // exit.
  const alive = setInterval(() => {}, callMsMax)
  try {
    const message = { mark, name, greeting, port: port2 } satisfies Call
    await workers.postMessageToThread(thread, message, [port2], callMsMax)
  } catch (error) {
    port1.close()
    throw new RingspunError('closed', 'the thread that opened the cluster is not responding', {}, error)
  } finally {
    clearInterval(alive)
  }
  if (isClosed) throw new RingspunError('closed', 'the cluster of this handle is closed')
  return port1
}
