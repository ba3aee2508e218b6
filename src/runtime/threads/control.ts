// Remote calls to a node over Comlink: start, drain, operations on hints, and fault injection for tests.
// Client requests never travel this way, because a call costs about 40 microseconds.
//
// Comlink leaves three problems to its user. A call to a dead thread never settles, so each call has a
// deadline and is rejected when the thread exits. Errors lose their class and code, so ours have a transfer
// handler (below). A proxy that is garbage-collected drops its calls, so RemoteControl holds a reference to
// it.

import type { MessagePort } from 'node:worker_threads'
import { type Endpoint, expose, type Remote, releaseProxy, transferHandlers, wrap } from 'comlink'
import nodeEndpoint from 'comlink/dist/umd/node-adapter.js'
import { type ErrorDetails, isErrorCode, RingspunError } from '../../base/errors.js'
import { runtime } from '../../base/system/node-process.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { DeclaredIndexes } from '../../core/protocol/range.js'
import type { ReplicaCountsChanged } from '../../core/protocol/replica-count.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { DamageRecord, Loss } from '../../storage/damage-record.js'
import { isCorruption, StoreCorruption } from '../../storage/store.js'
import type { BucketMode } from '../background/bucket-modes.js'
import type { KeptHints } from '../node-actors.js'
import type { Survey } from '../repair/survey.js'
import type { CleanupStep } from '../shutdown/cleanup.js'
import type { Wire } from './shared-state.js'
import type { FoundStore } from './store-verdict.js'
import { within } from './within.js'

/** The state that a node found when it opened its store (storage/recovery). */
export interface OpenReport extends Omit<FoundStore, 'node'> {
  readonly threadId: number
  /** The highest timestamp in the memory that the node inherited from the previous holder process. */
  readonly latestStamp: Timestamp
  /** True if the previous holder process left unusable memory, so the node needs a new object buffer. */
  readonly needsMemory: boolean
  /** True if the disk is full and the store was opened read-only. */
  readonly onlyReads: boolean
}

/** What a starting node learns about the rest of the cluster. */
export interface StartFacts {
  /** The last batch of this node that the other nodes remember. */
  readonly sequenceSeen: number
  /** The highest timestamp that any node has written. */
  readonly latestStamp: Timestamp
  /** The highest timestamp of an object that may have been reaped. */
  readonly purgedUntil: Timestamp
  readonly damage: DamageRecord
}

export interface StartReport {
  readonly complete: boolean
  readonly amnesia: boolean
  readonly reason: string
  /** The smallest replica count of the objects that a repair left behind, or 0 if there are none. */
  readonly discardedCopies: number
  /** True if this incarnation has not written to the store and never will. */
  readonly onlyReads: boolean
  /** The modes of all buckets in which the node has objects, if the task asked for them. */
  readonly modes: readonly BucketMode[]
}

export interface NodeControl {
  /** Opens the store. */
  open(): Promise<OpenReport>
  /** Reopens the store read-only, because another node's disk is full. Call it before `start`. */
  onlyRead(): Promise<void>
  /** Closes a corrupt store, and reads all of it. Call it before `start`, or after `start` has failed. */
  survey(): Promise<Survey>
  /** Opens the store after a survey. It is a new one if the surveyed store has been set aside. */
  reopen(): Promise<void>
  /** Recovers the data and starts serving. `memory` replaces the object buffer given in the task. */
  start(facts: StartFacts, memory: SharedArrayBuffer | undefined): Promise<StartReport>
  /** Replaces the ranges in which keys may be lost. */
  setLosses(losses: readonly Loss[]): Promise<void>
  /** Runs one step of the cleanup that precedes `drain` when the whole cluster shuts down. */
  cleanUp(step: CleanupStep, deadline: Millis): Promise<boolean>
  /** Flushes and closes the store. The thread then exits. */
  drain(cleanupDeadline: Millis): Promise<void>
  /** Connects the node to a new thread. */
  connect(wire: Wire): Promise<void>
  /**
   * Resolves once everything received so far is flushed to its row and fsynced. Returns false if the node has
   * not started serving yet. It passes `promoted` to `promote`, which a restarted node may not have had yet.
   */
  flush(promoted?: readonly string[]): Promise<boolean>
  /** Announces the buckets that have become durable. The node writes their volatile objects to its store. */
  promote(buckets: readonly string[]): Promise<void>
  /** Whether a node that has left the ring still has hints to deliver, or objects to hand back. */
  mayHoldOnlyCopy(): Promise<boolean>
  /** Returns the buckets that had volatile objects in the memory that this incarnation adopted. */
  inheritedBuckets(): Promise<readonly string[]>
  /** Returns a summary of the hints that the node stores for other nodes. */
  hints(): Promise<readonly KeptHints[]>
  /** Pauses or resumes the delivery of hints to `owner`, or drops them. */
  operateHints(owner: NodeId, what: 'pause' | 'resume' | 'drop'): Promise<void>
  /** Announces each bucket's n, so that anti-entropy adds replicas for objects written with a smaller n. */
  setReplicaCounts(wanted: ReplicaCountsChanged): Promise<void>
  /** Replaces the declared indexes of all buckets, which the node builds and maintains. */
  declareIndexes(declared: DeclaredIndexes, wall: Millis): Promise<void>
  /** Sets this node's memory limit, in bytes, for the given buckets, and removes the limits of all others. */
  limitMemory(limits: readonly (readonly [bucket: string, bytes: number])[]): Promise<void>
  /** Starts recording when the node stores each put (put-times.ts). `times` backs a `PutTimes`. */
  timePuts(times: SharedArrayBuffer): Promise<void>
  /** Blocks the event loop. For tests and `cluster.faults`. */
  stall(ms: Millis): Promise<void>
  /** Throws an uncaught error. For tests. */
  crash(): Promise<void>
  /** Fills the heap until the thread dies. For tests. */
  exhaust(): Promise<void>
}

/** Node.js loads its whole HTTP client to create a `MessageEvent`. The adapter needs none. */
function endpointOf(port: MessagePort): Endpoint {
  const adapt = nodeEndpoint as unknown as (port: MessagePort) => Endpoint
  return runtime === 'node' ? adapt(port) : (port as unknown as Endpoint)
}

export function exposeControl(control: NodeControl, port: MessagePort): void {
  expose(control, endpointOf(port))
}

/** The machine's end of a control channel. A call settles when the node responds or exits, or on timeout. */
export interface RemoteControl {
  call<T>(what: (control: Remote<NodeControl>) => Promise<T>, deadlineMs: Millis): Promise<T>
  /** Rejects all pending and future calls. */
  end(reason: Error): void
}

export function wrapControl(port: MessagePort): RemoteControl {
  const remote = wrap<NodeControl>(endpointOf(port))
  const ending = new AbortController()
  return {
    call(what, deadlineMs) {
      if (ending.signal.aborted) return Promise.reject(ending.signal.reason)
      const late = () =>
        new RingspunError('deadline', `a node did not respond to a control call within ${deadlineMs} ms`)
      return within(what(remote), { ms: deadlineMs, late, signal: ending.signal })
    },
    end(reason) {
      // A node may exit before its cluster closes. The first reason wins.
      if (ending.signal.aborted) return
      ending.abort(reason)
      // Comlink retains a proxy until it is released, and with it the nodes' memory that this closure
      // references.
      remote[releaseProxy]()
      port.close()
    },
  }
}

// Lets Comlink pass ringspun errors between threads with their class, code and details. Both ends import this
// file.

export interface ErrorWire {
  readonly name: string
  readonly message: string
  readonly stack: string | undefined
  readonly code: string | undefined
  readonly details: ErrorDetails
  readonly isCorruption: boolean
}

export function errorToWire(thrown: unknown): ErrorWire {
  const error = thrown instanceof Error ? thrown : new Error(String(thrown))
  return {
    name: error.name,
    message: error.message,
    stack: error.stack,
    code: (error as { code?: string }).code,
    details: error instanceof RingspunError ? error.details : {},
    isCorruption: isCorruption(error),
  }
}

export function errorFromWire(wire: ErrorWire): Error {
  const cause = wire.isCorruption ? new StoreCorruption(wire.message) : undefined
  if (wire.name === 'RingspunError' && wire.code !== undefined && isErrorCode(wire.code))
    return new RingspunError(wire.code, wire.message, wire.details, cause)
  const error = cause ?? new Error(wire.message)
  if (wire.stack !== undefined) error.stack = wire.stack
  return error
}

const comlinkThrow = transferHandlers.get('throw')

transferHandlers.set('throw', {
  canHandle: (value): value is { value: unknown } => comlinkThrow?.canHandle(value) ?? false,
  serialize: (thrown: { value: unknown }) => [errorToWire(thrown.value), []],
  deserialize: (wire: ErrorWire): never => {
    throw errorFromWire(wire)
  },
})
