// The public interface for operators: members, repair and hints, and faults on purpose. Types only.

import type { Millis, NodeId } from '../base/units.js'
import type { ChangeReport, Comparison, HintReport, Plan, RingReport } from './api-reports.js'

/**
 * Real faults, to see your application survive them. Nodes are named by their number, from 1; another number throws
 * `option-invalid`.
 */
export interface Faults {
  /** Ends the thread of the node, as a crash would. The node restarts by itself and keeps its memory. */
  kill(node: NodeId): void
  /** Blocks the node's event loop for 1 to 600,000 milliseconds. Resolves when the node begins to block. */
  stall(node: NodeId, ms: Millis): Promise<void>
  /**
   * Ends the node and deletes all that it stores, on disk and in memory. It restarts empty and copies its data from the other
   * nodes.
   */
  wipe(node: NodeId): Promise<void>
  /** Drops all messages between the node and `from`. Without `from`: between it, all other nodes and this thread. */
  isolate(node: NodeId, from?: NodeId): void
  /** Ends every `isolate`. */
  heal(): void
}

export interface JoinOptions {
  /** Share of the partitions, relative to other nodes: 0.001 to 1,000. Default 1. */
  readonly weight?: number
  /**
   * Name of what fails together with the node. Replicas of a key are spread over hosts first, then over zones. At most 64 bytes.
   */
  readonly host?: string
  readonly zone?: string
}

/** A change of members. Nodes are named by their number, from 1. */
export interface PlanOptions {
  /** Adds nodes: their number, or the options of each. */
  readonly join?: number | readonly JoinOptions[]
  /** Removes nodes, after their partitions have moved to others. */
  readonly leave?: readonly NodeId[]
  /** Replaces nodes, also dead ones: each new node takes exactly the partitions of the old one. */
  readonly replace?: readonly ({ readonly node: NodeId } & JoinOptions)[]
  /** Changes the share of partitions that nodes hold. */
  readonly weight?: readonly { readonly node: NodeId; readonly weight: number }[]
}

/** A stream of Node.js that takes bytes: a file, a socket, a pipe of another program. */
export interface ByteStream {
  write(bytes: Uint8Array): boolean
  end(): unknown
  on(event: 'error', listener: (error: Error) => void): unknown
}

export interface BackupReport {
  readonly keys: number
  readonly buckets: number
  readonly bytes: number
  readonly ms: Millis
  /** Every write that was acknowledged before this moment is in the backup. */
  readonly begun: Date
}

/** For the operator of a cluster. Nodes are named by their number, from 1. */
export interface Admin {
  /** Which nodes hold which partitions. */
  ring(): RingReport
  /**
   * Plans a change of members and returns what it would do. Nothing happens before `commit`. A later plan replaces it. Throws
   * `membership-invalid`.
   * @example cluster.admin.plan({ join: 1 }); await cluster.admin.commit()
   */
  plan(options: PlanOptions): Plan
  /**
   * Carries out the latest plan. Resolves when new nodes are up and partitions begin to move: `transfers` tells the rest. Fails
   * with `membership-invalid` without a plan. Indeterminate (`deadline`): the change may yet begin.
   */
  commit(): Promise<Plan>
  /** How far the latest change of members has come. */
  transfers(): ChangeReport
  /**
   * Compares all replicas now and repairs those that differ. `deep` (default false) reads every object and checks it, not only
   * the hash trees.
   */
  repair(options?: {
    readonly timeout?: Millis | undefined
    readonly signal?: AbortSignal | undefined
    readonly deep?: boolean
  }): Promise<Comparison>
  /**
   * Brings to disk, on all nodes, every write that was acknowledged before the call. Use it after a bulk load with `dw: 0`. It
   * waits for nodes that restart, not for nodes that have failed; fails with `unavailable` when no node is up.
   */
  flush(): Promise<void>
  /**
   * Writes a backup of all buckets that are on disk to the stream, and ends it, while requests go on. `ringspun restore` makes a data
   * directory of it. Fails with `unavailable` when too few nodes are up for a minute, and with the error of the stream. What was written
   * by then is no backup.
   * @example await cluster.admin.backup(createWriteStream('shop.rsb', { mode: 0o600 }))
   */
  backup(stream: ByteStream): Promise<BackupReport>
  /** Writes that nodes keep for other nodes that are down or slow. */
  hints(): Promise<readonly HintReport[]>
  /**
   * Stops the delivery of hints for this node, until `resumeHints` or the end of the process. The node may have left the cluster, as
   * long as there are hints for it.
   */
  pauseHints(owner: NodeId): Promise<void>
  resumeHints(owner: NodeId): Promise<void>
  /** Deletes the hints for this node, a member or not. Comparing replicas repairs the node later. */
  dropHints(owner: NodeId): Promise<void>
}

type MembershipCall = 'ring' | 'plan' | 'commit' | 'transfers'

/**
 * `cluster.admin` in an attached thread, or with `shared: true`. The four membership calls throw `owner-only`
 * there, and the compiler rejects them. The `ringspun` commands of the same names work on any open directory.
 */
export type AttachedAdmin = Omit<Admin, MembershipCall> & Readonly<Record<MembershipCall, never>>
