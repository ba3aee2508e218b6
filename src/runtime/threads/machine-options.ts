// The options of the machine, and the events that it reports.

import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads'
import type { Piscina } from 'piscina'
import type { Millis, NodeId } from '../../base/units.js'
import type { Ring } from '../../core/ring/ring.js'
import { type RemoteControl, type StartReport, wrapControl } from './control.js'
import { createNativeGate, NativeGate } from './native-gate.js'
import type { Experiment } from './node-task.js'
import { takeThread } from './ready-threads.js'
import type { Wire } from './shared-state.js'

export interface MachineOptions {
  /** The ring at the start of a life. */
  readonly ring: () => Ring
  /** The largest n of any bucket. */
  readonly copies: () => number
  /** Undefined keeps all data in memory. */
  readonly nodeDirectory: ((node: NodeId) => string) | undefined
  /** The cluster was created by this process. */
  readonly newborn: boolean
  readonly messageBytesMax: number
  /** Connects the thread that opened the cluster to a new node. */
  readonly connect: (wire: Wire) => void
  /** Connects the other threads of the application to a new node. */
  readonly joined: (node: NodeId) => void
  /** The history of membership that a new life starts with, encoded. */
  readonly history: () => Uint8Array
  readonly gossipEveryMs: Millis
  /** The pause of each node between two comparisons of replicas. */
  readonly antiEntropyEveryMs: Millis
  /** How long tombstones and expired values are kept at least. */
  readonly reapAfterMs: Millis
  readonly experiment: Experiment | undefined
  /** Whether nodes report the modes of their buckets when they start. */
  readonly findsModes: () => boolean
  /** The size of the object buffer of each node. */
  readonly memoryBytes: number
}

export interface MachineEvents {
  readonly ready: (node: NodeId, generation: number, report: StartReport) => void
  readonly exited: (node: NodeId, generation: number, error: Error | undefined) => void
  readonly slow: (node: NodeId, silentMs: Millis) => void
  /** The node has been slow for long enough to warn the application. */
  readonly silent: (node: NodeId, silentMs: Millis) => void
  readonly responsive: (node: NodeId) => void
  /** The application was warned, and the node goes on after `silentMs`. */
  readonly returned: (node: NodeId, silentMs: Millis) => void
  /** The disk of the node is full, so it takes no writes in this life. */
  readonly full: (node: NodeId) => void
  /** The store of the node was damaged. It was moved to `path`, and the node has an empty one. */
  readonly setAside: (node: NodeId, path: string) => void
  /** The store of the node is damaged, and was not replaced. */
  readonly storeKept: (node: NodeId, reason: string) => void
  /** `count` hints were refused, damaged or given up by this life of the node. */
  readonly hintsLost: (node: NodeId, count: number) => void
}

// One life of a node as the machine holds it: a Piscina pool of one thread, its control, and its end, which waits until the
// thread is in no native call.

export interface Life {
  readonly generation: number
  readonly pool: Piscina
  readonly control: RemoteControl
  /** Resolves when the thread has exited, and has released its lock on the store. */
  readonly exited: Promise<void>
  readonly worker: Worker | undefined
  readonly gate: NativeGate
  /** It has taken up work. */
  hasStarted: boolean
  /** It began on a full disk, and leaves nothing that the store does not have. */
  onlyReads: boolean
  isEnding: boolean
  /** Set once its thread is being ended, with the reason where there is one. */
  killed: { readonly reason: Error | undefined } | undefined
}

/** Resolves when the thread may be ended: it is in no native call, or has exited. */
export function safeToEnd({ gate, exited }: Life): Promise<void> {
  return Promise.race([gate.shut(), exited])
}

export async function endThread(life: Life): Promise<void> {
  await safeToEnd(life)
  await life.pool.destroy()
}

interface StartedThread {
  readonly life: Life
  /** The far end is for the new thread. */
  readonly port: { readonly near: MessagePort; readonly far: MessagePort }
  readonly gate: SharedArrayBuffer
}

export function startThread(generation: number): StartedThread {
  const { port1, port2 } = new MessageChannel()
  const { pool, worker, exited } = takeThread()
  const control = wrapControl(port1)
  const gate = createNativeGate()
  const guard = new NativeGate(gate)
  guard.shutAtExit()
  const state = { hasStarted: false, onlyReads: false, isEnding: false, killed: undefined }
  return {
    life: { generation, pool, control, exited, worker, gate: guard, ...state },
    port: { near: port1, far: port2 },
    gate,
  }
}
