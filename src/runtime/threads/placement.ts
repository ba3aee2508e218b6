// Decides where each incarnation of a node runs: on a thread of its own, on a worker thread that it shares
// with other nodes, or in the owning thread. A node that shares its thread is a guest. It uses the same
// mailboxes and control channel as any other node, but it cannot be terminated. Instead, it stops without
// flushing when its control channel closes.
//
// Invariant: `exited` resolves only when the incarnation can no longer touch its store or its object buffer.

import type { MessagePort } from 'node:worker_threads'
import type { Millis, NodeId } from '../../base/units.js'
import { clearTimeout, setTimeout } from './clock.js'
import type { ErrorWire } from './control.js'
import { createNativeGate, NativeGate } from './native-gate.js'
import type { NodeTask } from './node-task.js'
import { live } from './node-thread.js'
import { type ReadyThread, takeThread } from './ready-threads.js'
import { RetainedRows } from './retained-rows.js'
import { destroyPool, transferring } from './thread-pool.js'

/** If a guest has not stopped after this time, its thread hangs and is terminated with all its nodes. */
const stopMsMax: Millis = 10_000

export type UnplacedTask = Omit<NodeTask, 'gate' | 'isGuest'>

/** A running incarnation. */
export interface Place {
  readonly isInOwningThread: boolean
  /** Resolves to the node's failure, or to undefined after a drain. It rejects if the thread dies. */
  readonly result: Promise<ErrorWire | undefined>
  readonly exited: Promise<void>
  /** Ends the incarnation as a crash would, unless it has ended. Resolves when it has exited. */
  readonly end: () => Promise<void>
}

/** A worker thread that is terminated only while it is outside any native call. */
class GatedThread {
  isEnding = false
  readonly exited: Promise<void>
  private readonly thread: ReadyThread
  private readonly word = createNativeGate()
  private readonly gate: NativeGate
  private ended: Promise<void> | undefined

  constructor(private readonly hasGuests: boolean) {
    this.thread = takeThread(hasGuests)
    const { worker, exited } = this.thread
    this.exited = exited
    this.gate = new NativeGate(this.word, () => worker?.performance.eventLoopUtilization().idle ?? 0)
    this.gate.shutAtExit()
    // Piscina would replace the thread with one that has no gate of its own.
    void exited.then(this.end)
  }

  run(task: UnplacedTask): Place['result'] {
    const placed: NodeTask = { ...task, gate: this.word, isGuest: this.hasGuests }
    return this.thread.pool.run(placed, transferring([task.port, ...(task.rows ? [task.rows.port] : [])]))
  }

  readonly end = (): Promise<void> => {
    this.isEnding = true
    this.ended ??= this.terminate()
    return this.ended
  }

  private async terminate(): Promise<void> {
    await Promise.race([this.gate.shut(), this.exited])
    await destroyPool(this.thread.pool)
    await this.exited
  }
}

export class Placement {
  private readonly shared = new Map<number, GatedThread>()
  /** The rows that belong to each object buffer. A node that gets a new buffer also starts without rows. */
  private readonly rows = new WeakMap<SharedArrayBuffer, RetainedRows>()

  /** `threads` is the number of worker threads that the nodes share. Undefined gives each node its own. */
  constructor(private readonly threads: number | undefined) {}

  /** `channel` is the machine's end of the task's port. */
  start(task: UnplacedTask, channel: MessagePort): Place {
    if (task.dir !== undefined) return this.place(task, channel)
    const objects = task.shared.memories[task.node] as SharedArrayBuffer
    const rows = this.rows.get(objects) ?? new RetainedRows()
    this.rows.set(objects, rows)
    const place = this.place({ ...task, rows: rows.lend() }, channel)
    return { ...place, exited: place.exited.then(() => rows.takeBack()) }
  }

  private place(task: UnplacedTask, channel: MessagePort): Place {
    if (this.threads === 0)
      return guest(live({ ...task, gate: undefined, isGuest: true }), channel, undefined)
    if (this.threads !== undefined) {
      const thread = this.sharedThread(task.node, this.threads)
      return guest(thread.run(task), channel, thread)
    }
    const thread = new GatedThread(false)
    return { isInOwningThread: false, result: thread.run(task), exited: thread.exited, end: thread.end }
  }

  private sharedThread(node: NodeId, threads: number): GatedThread {
    const known = this.shared.get(node % threads)
    if (known?.isEnding === false) return known
    const thread = new GatedThread(true)
    this.shared.set(node % threads, thread)
    return thread
  }

  /** Terminates the shared threads. */
  async close(): Promise<void> {
    await Promise.all([...this.shared.values()].map((thread) => thread.end()))
  }
}

function guest(result: Place['result'], channel: MessagePort, thread: GatedThread | undefined): Place {
  const exited = result.then(
    () => {},
    () => thread?.end(),
  )
  const end = () => {
    channel.close()
    const timer = thread && setTimeout(thread.end, stopMsMax)
    return exited.finally(() => clearTimeout(timer))
  }
  return { isInOwningThread: thread === undefined, result, exited, end }
}
