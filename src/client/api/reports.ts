// The public types of a cluster's reports: node status, the ring, hints, replica comparisons, membership
// changes and explanations.

import type { Millis, NodeId } from '../../base/units.js'
import type { Version } from '../../core/protocol/explain.js'
import type { Level } from '../../core/protocol/write.js'
import type { HomePause } from '../../replication/session-observer.js'

/** The state and counters of one node. Counters reset when the node restarts. */
export interface NodeStatus {
  readonly node: NodeId
  /**
   * The node's state. `'slow'` means that its event loop is blocked. `'full'` means that its disk is full, so
   * it serves reads but takes no writes. `'down'` means that it is restarting after a crash. `'failed'` means
   * that it crashed too often, and is restarted only a few times a minute. `'draining'` means that it is
   * shutting down.
   */
  readonly state: 'starting' | 'up' | 'slow' | 'full' | 'down' | 'failed' | 'draining'
  /** True while `faults.isolate` cuts the node off from the cluster. Its state stays `'up'`. */
  readonly isolated: boolean
  /** How many times the node has been started, counting from 1. */
  readonly generation: number
  /** The number of partitions for which the node is a primary, with the cluster's default n. */
  readonly partitions: number
  /** False while the node recovers lost writes from peers. Meanwhile, its responses do not count toward r. */
  readonly complete: boolean
  /** Writes that the node coordinated. Writes that a client coordinates count only as `replications`. */
  readonly puts: number
  /** Reads that the node answered by message. Reads from shared memory are not counted. */
  readonly gets: number
  /** Replica writes that the node stored. */
  readonly replications: number
  /** Iterations of the node's event loop that handled messages. */
  readonly turns: number
  /** Batches that the node wrote to its store. */
  readonly commits: number
  /** Times that the node synced its files to disk. */
  readonly fsyncs: number
  /** Messages waiting for the node. */
  readonly queued: number
  /** Objects in the node's memory. */
  readonly objects: number
  /** The size of the objects in the node's memory, in bytes. */
  readonly bufferBytes: number
  /** Bytes in memory that have not been flushed to RocksDB yet. */
  readonly dirtyBytes: number
  /** The size of the entries that caches with `keep: 'restart'` have in the node's store, in bytes. */
  readonly cacheDiskBytes: number
  /** Live objects evicted from memory. In a bucket with durability `'memory'`, each is a lost replica. */
  readonly evictions: number
  /**
   * Keys that have expired in this node's memory since its last restart. Only a key's first primary counts
   * it, and caches, locks and transactions are left out.
   */
  readonly expired: number
  /** The size of the thread's JavaScript heap, in bytes. */
  readonly heapBytes: number
  /** The entries of indexes and key orders that the node holds in memory. */
  readonly listEntries: number
  /** The estimated size of those entries, in bytes. */
  readonly listBytes: number
  /** The sorted key lists that the node keeps or builds only because their buckets are listed repeatedly. */
  readonly listsAutomatic: number
  /** The indexes and key orders that the node is still building. Ranges over them wait. */
  readonly listsBuilding: number
  /** The average progress of those builds, from 0 to 100. It is 100 when there are none. */
  readonly listsBuiltPercent: number
  /** Writes that the node holds for other nodes that are down or slow. */
  readonly hints: number
  /** The size of the hints that the node holds, in bytes. */
  readonly hintBytes: number
  /** Hints that were refused for lack of space, were corrupt, or were dropped by an operator. */
  readonly hintsLost: number
  /** Anti-entropy comparisons with other replicas. */
  readonly compared: number
  /** Objects that anti-entropy copied to repair a replica. */
  readonly mended: number
  /** Tombstones and expired values that this node has purged from all replicas. */
  readonly reaped: number
  /**
   * Store pages per second that background work may read, or `undefined` if there is no limit. The rate is
   * low while requests are delayed.
   */
  readonly slices: number | undefined
  /** The node's longest event loop delay in the last second, in milliseconds. */
  readonly loopDelayMs: Millis
}

/** The state of replication between this host and its home. */
export interface HomeStatus {
  /** The name of the home. */
  readonly name: string
  /** The name by which the other hosts know this host. */
  readonly host: string
  /** The reasons why calls are waiting or failing. The list is normally empty. */
  readonly pauses: readonly HomePause[]
  /** The size of the home's stream in bytes, once the home has reported it. */
  readonly storedBytes?: number | undefined
  /** The number of messages in that stream. */
  readonly storedEntries?: number | undefined
  /** The number of servers that store the stream. With 1, a server crash can bring back deleted values. */
  readonly replicas?: number | undefined
  /** A host that has yet to receive a deletion that is due to be purged. */
  readonly purgeHeldBackBy?: string | undefined
  /** Whether the home is responding. */
  readonly connected: boolean
  /**
   * Whether this host serves its replicated buckets. A new host does so once it has caught up. A host with an
   * existing directory also does if the home is down or slow, and `behindMs` is then above 0.
   */
  readonly ready: boolean
  /** The number of entries that this host has yet to download, as last reported by the home. */
  readonly pendingEntries: number
  /**
   * Keys with writes that have not been replicated to the home, and would be lost with this host. It is at
   * least 1 while the host is searching for such keys. After `close`, it counts the keys that remained.
   */
  readonly owedKeys: number
  /** The age of the oldest unreplicated write, in milliseconds. */
  readonly oldestOwedMs: Millis
  /** How far this host lags behind the home, in milliseconds, or 0 if it is up to date. */
  readonly behindMs: Millis
  /**
   * This host's clock minus the home's, in milliseconds. With last-write-wins, a clock that is ahead wins
   * conflicts that it should lose.
   */
  readonly clockSkewMs: Millis
  /** The most recent replication error, or `undefined` if replication is working. */
  readonly lastError: string | undefined
}

/** The result of `cluster.status()`. `n`, `r`, `w`, `dw` and `durability` are the bucket defaults. */
export interface ClusterStatus {
  /** The version of ringspun. */
  readonly version: string
  /** The cluster's unique identifier, which is stored in the data directory. */
  readonly id: string
  readonly partitions: number
  /** The version number of the ring, which increases with each membership change. */
  readonly epoch: number
  /** The default number of replicas for buckets. */
  readonly n: number
  readonly r: number
  readonly w: number
  readonly dw: number
  readonly durability: Level
  /** Milliseconds since the cluster was opened. */
  readonly uptimeMs: Millis
  /** In-flight requests of this thread. */
  readonly requestsInFlight: number
  /** Requests of all threads that wait to be sent, because the nodes are busy with earlier ones. */
  readonly requestsWaiting: number
  /** Requests that were refused with `overloaded` instead of being sent, since the cluster was opened. */
  readonly requestsShed: number
  /** Stale or corrupt replicas that reads have repaired since the cluster was opened. */
  readonly readRepairs: number
  /** Partitions in which keys may be lost, because all replicas were corrupt. See the error `data-lost`. */
  readonly lostPartitions: number
  /** Partitions that remain to be copied after a change of `n` or `r`, summed over the buckets. */
  readonly partitionsToCopy: number
  /**
   * Partitions from which former owners still have to delete their copies after a ring change, summed over
   * the nodes. The number can be about a second old.
   */
  readonly partitionsToDelete: number
  readonly nodes: readonly NodeStatus[]
  /** The dashboard's URL. Present once the holder listens on the port that `shared.http` asked for. */
  readonly dashboard?: string
  /** The replication status. Present only if the cluster has a home. */
  readonly home?: HomeStatus
  /** The last thousand decisions, oldest first. Present only if the `verbose` option was set. */
  readonly decisions?: readonly Decision[]
}

/** Options for `cluster.status()`. */
export interface StatusOptions {
  /**
   * Adds the recent `decisions` to the status.
   * @defaultValue false
   */
  readonly verbose?: boolean | undefined
}

/**
 * An entry in the decision log, with its reason. Decisions cover partition leadership, node health, ring
 * changes, hints, refused copies and catch-up.
 */
export interface Decision {
  /** The decision's sequence number across all threads. */
  readonly number: number
  /** When the decision was made, in milliseconds since 1970. */
  readonly at: Millis
  /** The thread that made the decision, such as `node 2`, `the opener` or `client 130`. */
  readonly by: string
  readonly text: string
  /** How many times the decision was repeated within one second. */
  readonly times: number
}

/** The result of comparing replicas with `verify` or `repair`. */
export interface Comparison {
  /** True if all replicas of all partitions were compared, none differed, and no keys may be lost. */
  readonly equal: boolean
  readonly partitions: number
  /** Partitions with a replica that could not be compared, because its node was down or did not respond. */
  readonly missing: number
  /** Keys compared individually: all keys with `deep`, otherwise those where the hash trees differ. */
  readonly listed: number
  readonly differing: number
  /** Corrupt replicas (checksum mismatches), counted once per comparison. Always 0 without `deep`. */
  readonly damaged: number
  /** Partitions in which keys may be lost, because all replicas were corrupt. */
  readonly lost: number
  /** Objects that were sent to a replica to repair it. */
  readonly mended: number
  /** The size of the objects that were sent as repairs, in bytes. */
  readonly bytes: number
  /** Messages that the replicas exchanged, not counting those that carried objects. */
  readonly messages: number
  /** The duration of the comparison, in milliseconds. */
  readonly ms: Millis
  /** A sample of the keys that differ. */
  readonly keys: readonly { readonly bucket: string; readonly key: Uint8Array }[]
}

/**
 * The hints that node `keeper` holds for node `owner`, which was down or slow. They are delivered when
 * `owner` recovers, or to another node if `owner` has left the cluster.
 */
export interface HintReport {
  readonly keeper: NodeId
  readonly owner: NodeId
  readonly count: number
  readonly bytes: number
  /** The milliseconds for which `keeper` has continuously held hints for `owner`. A restart resets it. */
  readonly ageMs: Millis
  /** True if `pauseHints` has stopped the delivery of these hints. */
  readonly paused: boolean
}

/** The assignment of partitions to nodes, and the membership history. */
export interface RingReport {
  /** The version number of the ring, which increases with each membership change. */
  readonly epoch: number
  readonly partitions: number
  /** The number of replicas (n) for which the placement is optimized. */
  readonly copies: number
  readonly hash: 'halfsip' | 'md5'
  readonly nodes: readonly {
    readonly node: NodeId
    /** Partitions of which it holds the first replica. */
    readonly owned: number
    /** Partitions of which it holds one of the first `copies` replicas. */
    readonly replicas: number
  }[]
  /** The preference list of each partition: all nodes, in the order in which they should hold it. */
  readonly preferences: readonly (readonly NodeId[])[]
  /** Every membership change, in the order in which all nodes apply them. */
  readonly history: readonly {
    /** Time of the change, in milliseconds since 1970, by the clock of the node that issued it. */
    readonly at: Millis
    readonly issuer: NodeId
    readonly changes: readonly Readonly<Record<string, string | number>>[]
  }[]
}

/** The effects that a membership change would have. */
export interface Plan {
  readonly changes: readonly { readonly kind: string; readonly node: NodeId; readonly successor?: NodeId }[]
  /** Partitions that change their owner. */
  readonly moved: number
  /** Replicas of partitions that have to be copied. */
  readonly replicaMoves: number
  /** Estimated bytes to copy. */
  readonly bytes: number
  /** The mean-to-maximum ratio of partitions per unit of weight before the change. 1 is perfectly even. */
  readonly balanceBefore: number
  /** The mean-to-maximum ratio of partitions per unit of weight after the change. 1 is perfectly even. */
  readonly balanceAfter: number
  /** Runs of n adjacent partitions that repeat a node, host or zone. Replicas still go to distinct nodes. */
  readonly violationsBefore: Readonly<Record<'nodes' | 'hosts' | 'zones', number>>
  /** The same counts as in `violationsBefore`, after the change. */
  readonly violationsAfter: Readonly<Record<'nodes' | 'hosts' | 'zones', number>>
  /** The number of partitions per node, before and after the change. */
  readonly nodes: readonly {
    readonly node: NodeId
    readonly before: number
    readonly after: number
    readonly gained: number
    readonly lost: number
  }[]
}

/** The transfer of one replica of a partition from node `giver` to node `receiver`. */
export interface TransferReport {
  readonly partition: number
  /** The replica's position in the partition's preference list, counting from 0. */
  readonly place: number
  readonly giver: NodeId
  readonly receiver: NodeId
  readonly stage: 'waiting' | 'running' | 'done'
  /** Objects copied so far. */
  readonly objects: number
  /** Bytes copied so far. */
  readonly bytes: number
  /** How many times the transfer has been started. */
  readonly tries: number
  /** Why the transfer is waiting, or an empty string if it is not. */
  readonly reason: string
}

/** The progress of a membership change. */
export interface ChangeReport {
  /** True while partitions move to other nodes. */
  readonly isChanging: boolean
  readonly partitions: number
  /** Partitions that have all their replicas in place. */
  readonly moved: number
  readonly bytes: number
  readonly bytesPerSecond: number
  /** The estimated time remaining, in milliseconds, or `undefined` until the first transfer completes. */
  readonly etaMs: Millis | undefined
  readonly transfers: readonly TransferReport[]
}

/** A trace of one request. `String(explanation)` formats it for reading. */
export interface Explanation {
  readonly operation: string
  readonly bucket: string
  /** The request's key or, for a range, its options. */
  readonly key: string
  /** `answered` on success, or otherwise the error's code and message. */
  readonly outcome: string
  readonly ms: Millis
  /** The quorum settings that applied: `n` and `r` for a read, or `n`, `w` and `dw` for a write. */
  readonly quorum: Readonly<Record<string, number>>
  /** The key's partition, or `undefined` for a range, which covers all partitions. */
  readonly partition: number | undefined
  /** The nodes in preference list order. The first n should hold the key. */
  readonly nodes: readonly {
    readonly node: number
    readonly role: string
    readonly state: string
    /** True if the node did not respond, so its messages are missing from this trace. */
    readonly isSilent: boolean
  }[]
  /** Notes on whether shared memory would serve a plain get, what a cache held, and whether a loader ran. */
  readonly remarks: readonly string[]
  readonly exchanges: readonly Exchange[]
  /** All versions seen, newest first. In a last-write-wins bucket, the later of two concurrent ones wins. */
  readonly versions: readonly (Version & { readonly nodes: readonly string[] })[]
  /** The decisions that any thread made during the request, with their reasons. */
  readonly decisions: readonly string[]
}

/** A message between two threads, and its response. Times are in milliseconds since the request was sent. */
export interface Exchange {
  readonly from: string
  readonly to: string
  readonly message: string
  readonly sentAt?: Millis
  readonly arrivedAt?: Millis
  /** The response, if any. A response that promises durability is sent only after the disk write. */
  readonly answer?: string
  readonly answeredAt?: Millis
  readonly heardAt?: Millis
  /** The versions contained in the response. */
  readonly versions?: readonly Version[]
}
