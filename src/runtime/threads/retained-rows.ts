// Carries the rows of a node without a directory (storage/shared-rows) from one incarnation to the next.
// Shared memory lives for as long as any thread references it, so the node posts each new segment to the
// owning thread. The node never waits for that thread.
//
// Invariant: a segment is posted before it holds a row, and a posted message outlives its sender.

import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { createLogMemory, type LogMemory, SegmentLog } from '../../storage/shared-rows/segment-log.js'
import { SharedStore } from '../../storage/shared-rows/shared-store.js'
import type { Store } from '../../storage/store.js'
import { setImmediate } from './clock.js'

export interface LentRows {
  readonly memory: LogMemory
  /** Receives the new segments. */
  readonly port: MessagePort
}

/** The owning thread's reference to the rows of one node. */
export class RetainedRows {
  private readonly memory = createLogMemory()
  private port: MessagePort | undefined

  /** Call `takeBack` when the incarnation that gets the rows has exited. */
  lend(): LentRows {
    const { memory } = this
    const { port1, port2 } = new MessageChannel()
    port1.on('message', (segment: SharedArrayBuffer) => memory.segments.push(segment))
    port1.unref()
    this.port = port1
    return { memory, port: port2 }
  }

  /** Receives the remaining segments, and closes the channel. */
  takeBack(): void {
    const { port, memory } = this
    if (port === undefined) return
    for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port))
      memory.segments.push(next.message)
    port.close()
    this.port = undefined
  }
}

export function openLentRows({ memory, port }: LentRows): Store {
  const log = new SegmentLog(memory, (segment) => port.postMessage(segment))
  return new SharedStore(log, (task) => setImmediate(task))
}
