// What a cluster reports to its operator: the state of its nodes, its ring, hints, comparisons of replicas, and changes of
// members.

import type { Millis, NodeId } from '../base/units.js'
import type { Version } from '../protocol/explain.js'
import type { Level } from '../protocol/write.js'

export interface NodeStatus {
  readonly node: NodeId
  /**
   * 'starting'; 'up'; 'slow': its event loop is blocked; 'full': its disk is full, so it answers reads and takes no writes;
   * 'down': it restarts after a failure; 'failed': it has failed too often in a row, and is restarted only a few times a minute;
   * 'draining': it is closing.
   */
  readonly state: 'starting' | 'up' | 'slow' | 'full' | 'down' | 'failed' | 'draining'
  /** How often it was started, from 1. Its counters begin again with each start. */
  readonly generation: number
  /** Partitions of which it is a primary, for the cluster's n. */
  readonly partitions: number
  /** False while it copies from other nodes what it has lost. Until then its answers do not count toward r. */
  readonly complete: boolean
  /** Writes that it coordinated. A write that the client coordinates counts as copies only. */
  readonly puts: number
  /** Copies that it sent for reads. Reads from shared memory are not counted. */
  readonly gets: number
  /** Copies that it stored. */
  readonly replications: number
  /** Rounds of its event loop that handled messages. */
  readonly turns: number
  /** Batches that it wrote to its store, and syncs of its files. */
  readonly commits: number
  readonly fsyncs: number
  /** Messages that wait. */
  readonly queued: number
  /** Objects in memory, and their bytes. */
  readonly objects: number
  readonly bufferBytes: number
  /** Bytes in memory that have no row in the store yet. */
  readonly dirtyBytes: number
  /** Live objects that were dropped from memory to make room. In a bucket with durability 'memory' each is a lost copy. */
  readonly evictions: number
  /** Bytes of the thread's JavaScript heap. */
  readonly heapBytes: number
  /** The entries of indexes and key orders that the node holds in memory. */
  readonly listEntries: number
  /** The estimated heap size of those entries, in bytes. */
  readonly listBytes: number
  /** The indexes and key orders that the node is still building. Ranges over them wait. */
  readonly listsBuilding: number
  /** The average progress of those builds, from 0 to 100. It is 100 when there are none. */
  readonly listsBuiltPercent: number
  /** Writes that it keeps for nodes that are down or slow, and their bytes. */
  readonly hints: number
  readonly hintBytes: number
  /** Hints that were refused for lack of room, damaged, or dropped by an operator. */
  readonly hintsLost: number
  /** Comparisons with other replicas, and objects that were copied because of them. */
  readonly compared: number
  readonly mended: number
  /** Tombstones and expired values that it has had removed on all nodes. */
  readonly reaped: number
  /** Pages of the store that background work may read per second: few while requests are late. Undefined: no limit. */
  readonly slices: number | undefined
  /** The longest delay of its event loop in the last second, in milliseconds. */
  readonly loopDelayMs: Millis
}

/** How far this host and its home differ. */
export interface HomeStatus {
  /** Whether the home answers. */
  readonly connected: boolean
  /** Keys of which this host has something that the home lacks. They would be lost with this host. */
  readonly owedKeys: number
  /** For how long the home has lacked the oldest of them, in milliseconds. */
  readonly oldestOwedMs: Millis
  /** How long ago the home has stored what this host heard of last, in milliseconds. 0: it has heard of everything. */
  readonly behindMs: Millis
  /** This host's clock minus the home's, in milliseconds. Where the last write wins, a clock that is ahead wins too often. */
  readonly clockSkewMs: Millis
  /** Undefined while nothing fails. */
  readonly lastError: string | undefined
}

export interface ClusterStatus {
  /** Version of ringspun. */
  readonly version: string
  /** Identity of the cluster, kept in the data directory. */
  readonly id: string
  readonly partitions: number
  /** Number of the ring. Each change of members makes a later one. */
  readonly epoch: number
  /** Defaults for buckets: see BucketProperties. */
  readonly n: number
  readonly r: number
  readonly w: number
  readonly dw: number
  readonly durability: Level
  /** Milliseconds since the cluster was opened. */
  readonly uptimeMs: Millis
  /** Open requests of this thread. */
  readonly requestsInFlight: number
  /** Stale or damaged copies that reads have found and repaired since the cluster was opened. */
  readonly readRepairs: number
  readonly nodes: readonly NodeStatus[]
  /** For a cluster that shares buckets with other hosts. */
  readonly home?: HomeStatus
  /** With `verbose`: the last thousand, the oldest first. */
  readonly decisions?: readonly Decision[]
}

export interface StatusOptions {
  /** True adds `decisions`. Default false. */
  readonly verbose?: boolean | undefined
}

/**
 * What a thread has decided, and why: which node decides about a partition, which nodes are healthy, how the ring changes, which hints wait, which
 * copies were refused, and which node catches up.
 */
export interface Decision {
  /** Counts the decisions of all threads. */
  readonly number: number
  /** In milliseconds since 1970. */
  readonly at: Millis
  /** The thread: `node 2`, `the opener` or `client 130`. */
  readonly by: string
  readonly text: string
  /** How often within a second. */
  readonly times: number
}

/** What a comparison of replicas has found and repaired. */
export interface Comparison {
  /** True when all replicas of all partitions were compared and none differed. */
  readonly equal: boolean
  readonly partitions: number
  /** Partitions with a replica that could not be compared, because its node is down or did not answer. */
  readonly missing: number
  /** Keys that were compared one by one: all of them with `deep`, otherwise those in parts that differ. */
  readonly listed: number
  readonly differing: number
  /** Copies with a wrong checksum, counted each time that they were compared. Always 0 without `deep`. */
  readonly damaged: number
  /** Objects that were sent to a replica to repair it, and their bytes. */
  readonly mended: number
  readonly bytes: number
  /** Messages that the replicas exchanged, without objects. */
  readonly messages: number
  /** How long it took, in milliseconds. */
  readonly ms: Millis
  /** Some of the keys that differ. */
  readonly keys: readonly { readonly bucket: string; readonly key: Uint8Array }[]
}

/**
 * Hints: writes that node `keeper` stores for node `owner`, which was down or slow. It delivers them when `owner` is back, or to
 * another node if `owner` has left the cluster.
 */
export interface HintReport {
  readonly keeper: NodeId
  readonly owner: NodeId
  readonly count: number
  readonly bytes: number
  /** For how long `keeper` has had hints for `owner` without a break, in milliseconds. A restart of `keeper` begins at 0. */
  readonly ageMs: Millis
  /** True after `pauseHints`: they are kept and not delivered. */
  readonly paused: boolean
}

export interface RingReport {
  /** Number of the ring. Each change of members makes a later one. */
  readonly epoch: number
  readonly partitions: number
  /** The n that partitions are spread for. */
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
  /** Every change of members, in the order in which all nodes apply them. */
  readonly history: readonly {
    /** Time of the change, in milliseconds since 1970, by the clock of the node that issued it. */
    readonly at: Millis
    readonly issuer: NodeId
    readonly changes: readonly Readonly<Record<string, string | number>>[]
  }[]
}

/** What a change of members would do. */
export interface Plan {
  readonly changes: readonly { readonly kind: string; readonly node: NodeId; readonly successor?: NodeId }[]
  /** Partitions that get another owner. */
  readonly moved: number
  /** Replicas of partitions that have to be copied. */
  readonly replicaMoves: number
  /** Estimated bytes to copy. */
  readonly bytes: number
  /** Mean over maximum of partitions per weight, before and after. 1 is even. */
  readonly balanceBefore: number
  readonly balanceAfter: number
  /** Partitions with two of their n replicas on the same node, host or zone, before and after. */
  readonly violationsBefore: Readonly<Record<'nodes' | 'hosts' | 'zones', number>>
  readonly violationsAfter: Readonly<Record<'nodes' | 'hosts' | 'zones', number>>
  /** Partitions of each node. */
  readonly nodes: readonly {
    readonly node: NodeId
    readonly before: number
    readonly after: number
    readonly gained: number
    readonly lost: number
  }[]
}

/** One replica of a partition on its way from one node to another. */
export interface TransferReport {
  readonly partition: number
  /** Place of the replica in the partition's preference list, from 0. */
  readonly place: number
  readonly giver: NodeId
  readonly receiver: NodeId
  readonly stage: 'waiting' | 'running' | 'done'
  /** Objects and bytes that were copied so far. */
  readonly objects: number
  readonly bytes: number
  /** How often the transfer was started. */
  readonly tries: number
  /** Why it waits; empty otherwise. */
  readonly reason: string
}

export interface ChangeReport {
  /** True while partitions move to other nodes. */
  readonly isChanging: boolean
  readonly partitions: number
  /** Partitions that have all their replicas in place. */
  readonly moved: number
  readonly bytes: number
  readonly bytesPerSecond: number
  /** Estimated time to the end, in milliseconds. Undefined until a first transfer is done. */
  readonly etaMs: Millis | undefined
  readonly transfers: readonly TransferReport[]
}

/** What has happened to one request. `String(explanation)` is a text for people. */
export interface Explanation {
  readonly operation: string
  readonly bucket: string
  /** Of a range, its options. */
  readonly key: string
  /** `answered`, or the code and message of the error. */
  readonly outcome: string
  readonly ms: Millis
  /** What the bucket waits for: `n` and `r`, or `n`, `w` and `dw`. */
  readonly quorum: Readonly<Record<string, number>>
  /** Undefined for a range, which is about all of them. */
  readonly partition: number | undefined
  /** In the order of the ring: the first n should hold the key. */
  readonly nodes: readonly {
    readonly node: number
    readonly role: string
    readonly state: string
    /** It has not answered, and what it has sent and received is missing here. */
    readonly isSilent: boolean
  }[]
  /** Sentences: whether shared memory answers an ordinary get; what a cache had, and whether a loader ran. */
  readonly remarks: readonly string[]
  readonly exchanges: readonly Exchange[]
  /** All that were seen, the latest first. Of two concurrent versions of a `last-write-wins` bucket, the later one wins. */
  readonly versions: readonly (Version & { readonly nodes: readonly string[] })[]
  /** What threads have decided meanwhile, and why. */
  readonly decisions: readonly string[]
}

/** A message between two threads, and its answer. Times are milliseconds since the request was sent. */
export interface Exchange {
  readonly from: string
  readonly to: string
  readonly message: string
  readonly sentAt?: Millis
  readonly arrivedAt?: Millis
  /** Left out while there is none. An answer that promises the disk waits for it. */
  readonly answer?: string
  readonly answeredAt?: Millis
  readonly heardAt?: Millis
  /** Versions that the answer has. */
  readonly versions?: readonly Version[]
}
