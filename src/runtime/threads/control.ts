// Remote calls to a node, over Comlink: start, drain, operations on hints, and faults for tests. They carry no requests of
// clients: a call costs about 40 microseconds.
//
// Comlink leaves three things to its user. A call to a dead thread never settles, so each call has a deadline and is rejected
// when the thread exits. Errors lose their class and code, so ours have a transfer handler (below). A proxy that is garbage-collected
// drops its calls, so RemoteControl keeps it.

import type { MessagePort } from 'node:worker_threads'
import { type Endpoint, expose, type Remote, releaseProxy, transferHandlers, wrap } from 'comlink'
import { type ErrorDetails, isErrorCode, RingspunError } from '../../base/errors.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { CopiesChanged } from '../../core/protocol/raise-copies.js'
import type { DeclaredIndexes } from '../../core/protocol/range.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { Meta } from '../../storage/meta.js'
import type { BucketMode } from '../background/bucket-modes.js'
import type { KeptHints } from '../node-actors.js'
import { clearTimeout, setTimeout } from './clock.js'
import type { Wire } from './shared-state.js'

/** What a node has found in its store (storage/recovery). */
export interface OpenReport {
  readonly threadId: number
  readonly meta: Meta | undefined
  readonly highWater: number | undefined
  /** The greatest stamp in memory that the node has taken over from the last holder. */
  readonly latestStamp: Timestamp
  /** The memory that the last holder has left is of no use: the node needs new memory. */
  readonly needsMemory: boolean
  /** The disk is full: the store was opened for reading. */
  readonly onlyReads: boolean
}

export interface StartReport {
  readonly complete: boolean
  readonly amnesia: boolean
  readonly reason: string
  /** This life has written nothing to the store, and will not. */
  readonly onlyReads: boolean
  /** Of all buckets that the node has objects of, if the task asked for them. */
  readonly modes: readonly BucketMode[]
}

export interface NodeControl {
  /** Opens the store. */
  open(): Promise<OpenReport>
  /** The disk of another node is full. Call it before `start`: this node only reads its store, too. */
  onlyRead(): Promise<void>
  /**
   * Recovers the data and takes up work. `sequenceSeen`: the last batch of this node that the other nodes remember.
   * `latestStamp`: the greatest stamp that any node has written. `memory`: an object buffer in place of the task's.
   */
  start(
    sequenceSeen: number,
    latestStamp: Timestamp,
    memory: SharedArrayBuffer | undefined,
  ): Promise<StartReport>
  /** Flushes and closes the store. Then the thread ends. */
  drain(): Promise<void>
  /** Connects the node to a new thread. */
  connect(wire: Wire): Promise<void>
  /** Resolves when everything received so far is in its row and on disk; false: the node has not taken up work yet. */
  flush(): Promise<boolean>
  /** What the node keeps for other nodes. */
  hints(): Promise<readonly KeptHints[]>
  /** Pauses or resumes the delivery of hints to `owner`, or drops them. */
  operateHints(owner: NodeId, what: 'pause' | 'resume' | 'drop'): Promise<void>
  /** Tells the n of each bucket: anti-entropy raises objects that were written with a smaller n. */
  wantCopies(wanted: CopiesChanged): Promise<void>
  /** Replaces the declared indexes of all buckets, which the node builds and maintains. */
  declareIndexes(declared: DeclaredIndexes): Promise<void>
  /** Gives these buckets limits in bytes on this node, and all others none. */
  limitMemory(limits: readonly (readonly [bucket: string, bytes: number])[]): Promise<void>
  /** Notes from now on when the node stores a put (node-thread.ts). `times`: the memory of a `PutTimes`. */
  timePuts(times: SharedArrayBuffer): Promise<void>
  /** Blocks the event loop. For tests and `cluster.faults`. */
  stall(ms: Millis): Promise<void>
  /** Throws an error that is not caught. For tests. */
  crash(): Promise<void>
  /** Fills the heap until the thread ends. For tests. */
  exhaust(): Promise<void>
}

export function exposeControl(control: NodeControl, port: MessagePort): void {
  expose(control, port as unknown as Endpoint)
}

/** The machine's end of a control. Each call ends by its answer, by its deadline, or when the node ends. */
export interface RemoteControl {
  call<T>(what: (control: Remote<NodeControl>) => Promise<T>, deadlineMs: Millis): Promise<T>
  /** Rejects all open and later calls. */
  end(reason: Error): void
}

export function wrapControl(port: MessagePort): RemoteControl {
  const remote = wrap<NodeControl>(port as unknown as Endpoint)
  let ended: Error | undefined
  const open = new Set<(reason: Error) => void>()
  return {
    call(what, deadlineMs) {
      if (ended !== undefined) return Promise.reject(ended)
      return new Promise((resolve, reject) => {
        const timer = setTimeout(() => {
          settle()
          reject(new RingspunError('deadline', `a node did not answer its control within ${deadlineMs} ms`))
        }, deadlineMs)
        const settle = () => {
          clearTimeout(timer)
          open.delete(fail)
        }
        const fail = (reason: Error) => {
          settle()
          reject(reason)
        }
        open.add(fail)
        what(remote).then(
          (value) => {
            settle()
            resolve(value)
          },
          (error: Error) => fail(error),
        )
      })
    },
    end(reason) {
      // A node may end before its cluster does: the first reason counts.
      if (ended !== undefined) return
      ended = reason
      for (const fail of [...open]) fail(reason)
      // Comlink keeps a proxy until it is released, and with it the memory of the nodes that this closure refers to.
      remote[releaseProxy]()
      port.close()
    },
  }
}

// Lets Comlink carry errors of ringspun between threads with their class, code and details. Both ends import this file.

interface ErrorWire {
  readonly name: string
  readonly message: string
  readonly stack: string | undefined
  readonly code: string | undefined
  readonly details: ErrorDetails
}

const comlinkThrow = transferHandlers.get('throw')

transferHandlers.set('throw', {
  canHandle: (value): value is { value: unknown } => comlinkThrow?.canHandle(value) ?? false,
  serialize: (thrown: { value: unknown }) => {
    const error = thrown.value instanceof Error ? thrown.value : new Error(String(thrown.value))
    const wire: ErrorWire = {
      name: error.name,
      message: error.message,
      stack: error.stack,
      code: (error as { code?: string }).code,
      details: error instanceof RingspunError ? error.details : {},
    }
    return [wire, []]
  },
  deserialize: (wire: ErrorWire): never => {
    if (wire.name === 'RingspunError' && wire.code !== undefined && isErrorCode(wire.code)) {
      throw new RingspunError(wire.code, wire.message, wire.details)
    }
    const error = new Error(wire.message)
    if (wire.stack !== undefined) error.stack = wire.stack
    throw error
  },
})
