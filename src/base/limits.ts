// Every limit of the product. An operation that exceeds a limit fails with a typed error that names it. A few
// limits have an option; the others are fixed.

import type { Millis } from './units.js'

const KiB = 1024
const MiB = 1024 * KiB

export const limits = {
  /** Maximum size of a key. */
  keyBytesMax: 64 * KiB,
  /** Maximum size of a value, unless the `valueBytesMax` option changes it. */
  valueBytesMaxDefault: MiB,
  /** Highest allowed `valueBytesMax`. During a write, up to n + 2 copies of a value are in memory. */
  valueBytesMaxCeiling: 64 * MiB,
  /**
   * Maximum number of siblings of one key. A put that would add more is refused, but merging replicas can
   * exceed the limit.
   */
  siblingsMax: 100,
  /** Maximum number of keys per node for which watchers are notified when one of several siblings expires. */
  siblingExpiriesMax: 65_536,
  /** Maximum size of an encoded context. */
  contextBytesMax: 4 * KiB,
  /**
   * Number of entries at which a version clock is pruned, unless the `clockEntries` option changes it. Dynamo
   * 4.4 suggests 10. Entries from the last minute are never pruned.
   */
  clockEntriesMax: 10,
  /** Default `clockEntries` of a bucket with a home, whose keys are written by the nodes of every host. */
  clockEntriesMaxHomed: 32,
  /** Highest allowed `clockEntries`. A context has room for this many entries plus `siblingsMax`. */
  clockEntriesCeiling: 40,
  /** Maximum number of nodes in a cluster. */
  nodesMax: 64,
  /** Maximum size of a host or zone name. */
  hostNameBytesMax: 64,
  /** Maximum number of membership changes in a cluster's lifetime. Gossip sends them all in one message. */
  membershipChangesMax: 4096,
  /** Maximum number of buckets that `clear` can empty in one step. Any others are cleared key by key. */
  clearedBucketsMax: 4096,
  /** Maximum number of buckets that are replicated through a home. */
  homedBucketsMax: 1024,
  /** How long the owner of a lock with `home: 'all'` relies on one renewal, whatever the lock's `ttl`. */
  homeLeaseMsMax: 30_000,
  /** The size at which a segment of a cache's invalidation log is full. */
  invalidationSegmentBytes: 2048,
  /** Segments per thread and cache. A host that falls further behind empties its copy of the cache. */
  invalidationSegmentsMax: 64,
  /** Maximum size of the published messages on their way to the home. Further messages stay on this host. */
  unsentMessageBytesMax: 32 * MiB,
  /** Maximum number of threads attached to a cluster at the same time. */
  clientsMax: 128,
  /** Maximum number of partitions in the ring. */
  partitionsMax: 65_536,
  /** Maximum number of replicas of a key (`n`). */
  replicasMax: 16,
  /** Maximum number of in-flight requests per client thread. */
  requestsInFlightMax: 65_536,
  /** Maximum bytes queued per full mailbox, besides the message being sent. Further requests are refused. */
  outboxBytesMax: 8 * MiB,
  /** Size of a mailbox. Each thread pair has two, and the operating system allocates pages on first use. */
  mailboxBytes: 2 * MiB,
  /** Maximum number of messages that a node handles in one turn before it sends the results. */
  turnMessagesMax: 128,
  /** Maximum number of messages that a node takes from its mailboxes at once, for one or more turns. */
  gatherMessagesMax: 1024,
  /** Maximum number of operations in one RocksDB batch. */
  batchOperationsMax: 4096,
  /** Maximum size of one RocksDB batch. */
  batchBytesMax: 4 * MiB,
  /** Maximum unflushed data per node, or half of its `memory` if that is less. Further puts are refused. */
  dirtyBytesMax: 256 * MiB,
  /** Maximum number of partitions covered by one message of a `count`. */
  countPartitionsMax: 4096,
  /** Shared memory per node for the statistics of counted buckets. With 256 partitions, 64 buckets fit. */
  publishedStatsBytes: 776 * KiB,
  /** Maximum number of rows in one page of a scan or repair. */
  walkRowsMax: 512,
  /** Maximum number of keys in one page of a listing without values. */
  listedKeysMax: 16_384,
  /** Maximum number of rows a replica copies from another at once. Requests wait until they are stored. */
  repairRowsMax: 128,
  /** Maximum size of one page of a scan or repair. A page always has at least one row. */
  walkBytesMax: 512 * KiB,
  /**
   * Maximum size of the hints that one node stores for another. Beyond it, a hint is stored only if the write
   * needs it to reach `w`.
   */
  hintBytesMax: 256 * MiB,
  /**
   * How long a node accepts new hints for another node that stays down. After that, a hint is stored only if
   * the write needs it to reach `w`.
   */
  hintAgeMsMax: 10_800_000 as Millis,
  /** Maximum number of hints in flight from one node to another. */
  hintsInFlightMax: 128,
  /** How long a copy may be in transit between two stores. A copy that arrives later is refused. */
  transitMsMax: 60_000 as Millis,
  /** How long tombstones and expired values are kept, unless the `reapAfterMs` option changes it. */
  reapAfterMsDefault: 600_000 as Millis,
  /** How long they are kept in a cluster without a directory, once they take much of its memory. */
  earlyReapAfterMs: 5_000 as Millis,
  /** Without a directory, they may take this much of a node, or its `memory` if that is more. */
  deadBytesMin: 128 * MiB,
  /** Without a directory, the share of unreserved memory for buckets that neither evict nor have a budget. */
  storedShareMax: 0.75,
  /** A shorter run reaps at its shutdown, and does not trust its clock alone to say what has expired. */
  shortRunMsMax: 600_000 as Millis,
  /** If the wall clock gains or loses more than this against the monotonic clock, it has been set. */
  clockJumpMs: 10_000 as Millis,
  /** How long after `close` a shutdown may still free disk space. PM2 kills a process after 1.6 seconds. */
  cleanupMsDefault: 750 as Millis,
  cleanupMsMax: 3_600_000 as Millis,
  /** Highest allowed `reapAfterMs`. */
  reapAfterMsMax: 31_536_000_000 as Millis,
  /** Maximum number of tombstones and expired values that one node removes at the same time. */
  reapsMax: 524_288,
  /** Longest stall or downtime that `cluster.faults` can inject. */
  stallMsMax: 600_000 as Millis,
  /** Highest allowed `ttl` of a bucket. */
  bucketTtlMsMax: 3_153_600_000_000 as Millis,
  /** Maximum number of keys in one `getMany`, `putMany` or `deleteMany` call. */
  batchKeysMax: 100_000,
  /** Maximum number of keys in one transaction. */
  transactionKeysMax: 256,
  /** Maximum size of all keys of one transaction. Its new values together are limited by `valueBytesMax`. */
  transactionKeyBytesMax: 60 * KiB,
  /** Maximum number of internal exact buckets: those of queues, and four for locks and transactions. */
  managedBucketsMax: 4096,
  /** Buckets with changed quorums. While further ones are being copied, all others read every replica. */
  changedBucketsMax: 4096,
  /** How long the `id` of a committed transaction is remembered. */
  transactionIdMs: 86_400_000 as Millis,
  /** Maximum number of buckets that have taken part in a transaction. */
  transactionalBucketsMax: 1024,
  /** Maximum number of open snapshots, for backups and loops over exact buckets. Further ones wait. */
  snapshotsMax: 1024,
  /** Maximum number of indexes per bucket. */
  indexesMax: 16,
  /** Maximum number of fields per index. */
  indexFieldsMax: 8,
  /** Length of the string prefix that an index sorts by. Strings with the same prefix are ordered by key. */
  indexedTextBytesMax: KiB,
  /**
   * Maximum size on one node of the index entries that are not on disk: those of memory-only buckets, and of
   * a cluster without a directory. A range over an index that does not fit fails, but writes continue.
   */
  sortedBytesMax: 512 * MiB,
  /** Maximum size on one node of the cache for the index entries on disk; at most a quarter of `memory`. */
  listCacheBytesMax: 64 * MiB,
  /** Maximum shared memory on one node for both, including free room. Less if `memory` is below 64 MiB. */
  listMemoryBytesMax: 1024 * MiB,
  /** Maximum number of entries in a range that is counted in shared memory. The nodes count a longer one. */
  sharedCountMax: 1024,
  /** Maximum number of keys in a listing that the sorted key list serves. A longer listing scans. */
  narrowKeysMax: 8_192,
  /** Maximum number of key lists on one node that only listings asked for. Further buckets are scanned. */
  automaticListsMax: 256,
  /** Maximum size on one node of those lists; at most a sixteenth of the node's share of the heap. */
  automaticListBytesMax: 64 * MiB,
  /** Maximum number of events queued for one watch or subscription until the application consumes them. */
  eventsWaitingMax: 16_384,
  /** Maximum number of attempts of one `update`, unless its `tries` option changes it. */
  updateTriesDefault: 1_000,
  /**
   * Maximum number of keys that caches load at the same time. The value of any further key is neither shared
   * with other threads nor cached.
   */
  loadsMax: 262_144,
  /** Number of logs for the cache writes that nodes have yet to store. Further writes wait for room. */
  frontLogs: 64,
  /** Number of further logs, for the deletes that remove old cache values while a node hangs. */
  frontReserveLogs: 32,
  /** Maximum size of one log of cache writes, and thus of an entry that is written without a node's help. */
  frontLogBytesMax: MiB / 4,
  /**
   * Maximum number of requests that the holder sends to the nodes at once for one socket client's cache
   * changes. The client sends others itself.
   */
  relayedRequestsMax: 32,
  /** Maximum size of the cache changes that wait in the holder for one socket client. */
  relayedBytesMax: 32 * MiB,
  /** Errors of loaders that each thread keeps during `retryAfter`. Callers get copies of older ones. */
  loaderErrorsMax: 10_000,
  /** Maximum number of caches in a cluster. Each cache can have any number of namespaces. */
  cachesMax: 4096,
  /** Heap that each thread uses for decoded values, unless the `decodedBytesMax` option changes it. */
  decodedBytesDefault: 16 * MiB,
  /** Property names in each thread's table of object shapes. Other objects are decoded more slowly. */
  shapeNamesMax: 8_192,
  /** Highest allowed `decodedBytesMax`. */
  decodedBytesCeiling: 4096 * MiB,
  /** Maximum number of tags on one cache entry. */
  tagsMax: 64,
  /** Maximum number of argument classes whose memoized results a thread shares with other threads. */
  sharedClassesMax: 16_384,
  /** Maximum size of a body that `undiciStore` caches, unless its `bodyBytesMax` option changes it. */
  httpBodyBytesMaxDefault: 1_000_000,
  /** Maximum number of Redis commands between MULTI and EXEC. */
  transactionCommandsMax: 100_000,
  /** Maximum total size of the Redis commands between MULTI and EXEC. */
  transactionBytesMax: 64 * MiB,
  /**
   * Maximum number of array items in a Redis reply that the command line reads, unless the largest hash needs
   * more. Each item takes about 100 bytes of heap, however short it is.
   */
  replyItemsMaxDefault: 524_288,
  /** Maximum size of one JSON record in an import: twice the largest value, because JSON is less compact. */
  importRecordBytesMax: 128 * MiB,
  /** Maximum size of the sample from which the layout of a CSV file is detected. */
  csvSampleBytesMax: 256 * KiB,
  /** Maximum number of rows from which the layout of a CSV file is detected. */
  csvSampleRowsMax: 1_000,
  /** Maximum size of an object frame in a backup. No object is larger, even with all its siblings. */
  backupObjectFrameBytesMax: 1024 * MiB,
  /** Maximum size of the other frames in a backup, which hold JSON. */
  backupJsonFrameBytesMax: MiB,
  /** Highest allowed `lingerMs`: how long the holder process keeps running after its last client has left. */
  lingerMsMax: 86_400_000 as Millis,
  /** Maximum nesting depth of a value, and of arrays in the Redis protocol. */
  nestingMax: 32,
  /** The longest that a call with the default timeout, or `close`, waits for a burst that is draining. */
  burstMsMax: 120_000 as Millis,
  /** Highest allowed request `timeout`. */
  timeoutMsMax: 3_600_000 as Millis,
  /** Maximum number of dashboards connected to one server at the same time. */
  livePagesMax: 32,
  /** Lowest allowed `memory` of a bucket. */
  bucketMemoryMin: MiB,
  /** Maximum number of buckets with their own `memory` budget. */
  bucketsWithMemoryMax: 64,
  /** Maximum number of buckets without keys or requests that the dashboard and the metrics list. */
  bucketsNamedMax: 60,
  /** Maximum number of restarts per node within `restartWindowMs`. After that, the node counts as failed. */
  restartsMax: 10,
  /** Length of the window in which a node's restarts are counted. */
  restartWindowMs: 60_000 as Millis,
  /** Delay between attempts to restart a failed node. */
  retryMs: 15_000 as Millis,
} as const
