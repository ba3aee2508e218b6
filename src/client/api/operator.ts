// The public types for operators: membership, repair, backup, hints and fault injection.

import type { Millis, NodeId } from '../../base/units.js'
import type { ChangeReport, Comparison, HintReport, Plan, RingReport } from './reports.js'

/**
 * Injects real faults, so that you can test how your application handles them. Nodes are numbered from 1, and
 * an unknown number throws `option-invalid`.
 */
export interface Faults {
  /** Stops the node as a crash would. The node restarts automatically and keeps its in-memory data. */
  kill(node: NodeId): void
  /**
   * Blocks the node's event loop for 1 to 600,000 milliseconds, and resolves when the stall starts. All nodes
   * on that thread stall. The call is refused with `threads: 0`.
   */
  stall(node: NodeId, ms: Millis): Promise<void>
  /**
   * Stops the node and deletes all of its data, on disk and in memory. It restarts empty, and copies its data
   * from the other nodes.
   */
  wipe(node: NodeId): Promise<void>
  /**
   * Drops all messages between the node and node `from`. Without `from`, isolates the node from all other
   * nodes and from this thread.
   */
  isolate(node: NodeId, from?: NodeId): void
  /** Restores all links that `isolate` has cut. */
  heal(): void
}

/** The settings of a new node. */
export interface JoinOptions {
  /**
   * The node's share of the partitions relative to other nodes, from 0.001 to 1,000.
   * @defaultValue 1
   */
  readonly weight?: number
  /**
   * A label of at most 64 bytes for the node's failure domain. The replicas of a key are spread over hosts
   * first, and then over zones.
   */
  readonly host?: string
  /** A label of at most 64 bytes for a failure domain that is larger than a host. */
  readonly zone?: string
}

/** The options of `admin.makeExact`. */
export interface MakeExactOptions {
  /**
   * Keeps only the latest write of each key that has siblings. If that write is a delete or has expired, the
   * key is absent afterwards.
   * @defaultValue false
   */
  readonly keepLatest?: boolean | undefined
}

/** A membership change. Nodes are numbered from 1. */
export interface PlanOptions {
  /** The number of nodes to add, or the options for each new node. */
  readonly join?: number | readonly JoinOptions[]
  /** The nodes to remove. Their partitions move to other nodes first. */
  readonly leave?: readonly NodeId[]
  /** The nodes to replace, which may be dead. Each new node takes over exactly the old one's partitions. */
  readonly replace?: readonly ({ readonly node: NodeId } & JoinOptions)[]
  /** New weights for nodes, which change their share of the partitions. */
  readonly weight?: readonly { readonly node: NodeId; readonly weight: number }[]
}

/** A writable Node.js byte stream, such as a file, a socket or a pipe. */
export interface ByteStream {
  write(bytes: Uint8Array): boolean
  end(): unknown
  on(event: 'error', listener: (error: Error) => void): unknown
}

/** A summary of a completed backup. */
export interface BackupReport {
  readonly keys: number
  readonly buckets: number
  readonly bytes: number
  readonly ms: Millis
  /** When the backup started. It contains every write that was acknowledged before this time. */
  readonly begun: Date
}

/** Operator functions of a cluster. Nodes are numbered from 1. */
export interface Admin {
  /** Reports which nodes hold which partitions. */
  ring(): RingReport
  /**
   * Plans a membership change and returns its effects, replacing any earlier plan. Nothing changes until
   * `commit`. Throws `membership-invalid` if the change is not possible.
   * @example cluster.admin.plan({ join: 1 }); await cluster.admin.commit()
   */
  plan(options: PlanOptions): Plan
  /**
   * Applies the latest plan. Resolves once new nodes are up and partitions start to move; use `transfers` to
   * follow the progress. Fails with `membership-invalid` if there is no plan. After a `deadline` error, the
   * change may still start.
   */
  commit(): Promise<Plan>
  /** Reports the progress of the latest membership change. */
  transfers(): ChangeReport
  /**
   * Compares all replicas now, and repairs those that differ. By default, it compares hash trees; `deep:
   * true` reads and checks every object. If all nodes are up, it first completes any change of `n` or `r`.
   */
  repair(options?: {
    readonly timeout?: Millis | undefined
    readonly signal?: AbortSignal | undefined
    readonly deep?: boolean
  }): Promise<Comparison>
  /**
   * Syncs every write that was acknowledged before the call to disk, on all nodes. Use it after a bulk load
   * with `dw: 0`. It waits for restarting nodes but not for failed ones, and fails with `unavailable` if no
   * node is up.
   */
  flush(): Promise<void>
  /**
   * Writes a backup of all persistent buckets, while the cluster keeps serving requests. `ringspun restore`
   * turns the backup into a data directory. Given a file name, the call replaces that file only once the
   * backup is complete and on disk, and only the owner can read it. Given a stream, the call ends the stream
   * but does not sync it, and the partial output of a failure is not a valid backup. Fails with `unavailable`
   * if too few nodes are up for a minute, with `storage-unavailable` if the file cannot be written, or with
   * the stream's error.
   * @example await cluster.admin.backup('shop.rsb')
   */
  backup(target: string | ByteStream): Promise<BackupReport>
  /**
   * Converts a bucket, or a Redis database (`default`, or `@1` to `@15`), to an exact one. It sets `dw` to
   * `w`, raises `r` if necessary, and moves a memory-only bucket to disk if the cluster has a `dir`. If a key
   * has siblings that differ, the call fails with `too-many-siblings` and changes nothing, unless you pass
   * `keepLatest`. It copies every key to all its replicas, so all nodes must be up. Reads continue, but
   * writes to the bucket fail with `unavailable` meanwhile. An exact bucket stays as it is, and a missing one
   * is created, so the call can run at every start. A bucket with a home cannot be converted.
   * @example await cluster.admin.makeExact('accounts')
   */
  makeExact(bucket: string, options?: MakeExactOptions): Promise<void>
  /**
   * Removes a bucket with its keys, properties and indexes in one atomic step. Returns false if it did not
   * exist. Writes through existing `Bucket` objects fail with `bucket-dropped` until the name is opened
   * again, with options that keep the guarantees of the dropped bucket. A bucket with a home, `default` and
   * `ringspun.locks` cannot be dropped. A drop is also refused once 4,096 other buckets have been cleared or
   * dropped.
   */
  dropBucket(bucket: string): Promise<boolean>
  /** Lists the writes that nodes are holding for other nodes that are down or slow. */
  hints(): Promise<readonly HintReport[]>
  /**
   * Pauses the delivery of hints to this node until `resumeHints` is called or the process exits. This also
   * works for a node that has left the cluster, as long as there are hints for it. A node that is leaving
   * the cluster still delivers its hints.
   */
  pauseHints(owner: NodeId): Promise<void>
  /** Resumes the delivery of hints to this node after `pauseHints`. */
  resumeHints(owner: NodeId): Promise<void>
  /** Deletes the hints for this node, even if it has left. Anti-entropy repairs the node later. */
  dropHints(owner: NodeId): Promise<void>
}

type MembershipCall = 'ring' | 'plan' | 'commit' | 'transfers'

/**
 * `cluster.admin` in an attached thread, or with `shared: true`. The four membership calls throw `owner-only`
 * there, and the compiler rejects them. The `ringspun` commands of the same names work on any open directory.
 */
export type AttachedAdmin = Omit<Admin, MembershipCall> & Readonly<Record<MembershipCall, never>>
