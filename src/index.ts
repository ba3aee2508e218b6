// Everything that the package `ringspun` exports.

export { type ErrorCode, type ErrorDetails, type Outcome, RingspunError } from './base/errors.js'
export type { Millis, NodeId } from './base/units.js'
export { version } from './base/version.js'
export type {
  AnyCluster,
  AttachedCluster,
  Bucket,
  BucketOptions,
  BucketProperties,
  ClusterHandle,
  ClusterOptions,
  ContextToken,
  DeleteOptions,
  Durability,
  GetResult,
  KeyInput,
  PageOptions,
  PutEntry,
  PutOptions,
  ReadOptions,
  RequestOptions,
  ScanOptions,
  ScanPage,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
} from './client/api/api.js'
export type {
  BucketEvent,
  ChannelMessage,
  Messaging,
  PublishOptions,
  Watchable,
  WatchedKeys,
  WatchOptions,
} from './client/api/events.js'
export type {
  FieldOf,
  IndexedValue,
  IndexesOf,
  KeyTypes,
  ListedEntry,
  PrefixOptions,
  RangeBounds,
  RangeOptions,
  RangePage,
  RangeResult,
  Ranges,
} from './client/api/listings.js'
export type {
  Admin,
  AttachedAdmin,
  BackupReport,
  ByteStream,
  Faults,
  JoinOptions,
  MakeExactOptions,
  PlanOptions,
} from './client/api/operator.js'
export type {
  ChangeReport,
  ClusterStatus,
  Comparison,
  Decision,
  Exchange,
  Explanation,
  HintReport,
  HomeStatus,
  NodeStatus,
  Plan,
  RingReport,
  StatusOptions,
  TransferReport,
} from './client/api/reports.js'
export type {
  Cache,
  CachedFunction,
  CachedOptions,
  CacheGetOptions,
  CacheKey,
  CacheOptions,
  CacheSetOptions,
  CacheStats,
  Hit,
  KeepOptions,
  Lifetime,
  Load,
  LoadedMany,
  Loader,
  LoadMany,
  ManyLoader,
  Tagged,
  Tier,
  TierChange,
  TierEntry,
  TierSetOptions,
  UntypedCache,
} from './client/cache/api/api.js'
export type { HeldLock, Locking, LockOptions } from './client/lock/api.js'
export type {
  Transacting,
  TransactionChanges,
  TransactionKey,
  TransactionOptions,
  TransactionResult,
  TransactionValues,
  TransactionWrite,
  TransactionWrites,
} from './client/transactions/api.js'
export type {
  AddOptions,
  ChangeOptions,
  Counter,
  DataMap,
  DataName,
  DataReadOptions,
  DataSet,
  DataTypes,
  DataWaitOptions,
} from './client/types/api.js'
export type { Version } from './core/protocol/explain.js'
export type { Level } from './core/protocol/write.js'
export { checkMerge, type Merge } from './core/versions/merge-function.js'
export type { Conflicts } from './core/versions/object.js'
export type { OpenedCluster, OpenOptions, SharedClusterOptions } from './processes/api.js'
export { Cluster } from './processes/open.js'
export type {
  Home,
  HomeEntry,
  HomeKey,
  HomeMessages,
  HomeNews,
  HomeUsage,
  HomeWatch,
  Revision,
} from './replication/home.js'
export type { HomeSettings } from './replication/home-settings.js'
export type { HomePause } from './replication/session-observer.js'
