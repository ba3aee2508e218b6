// Everything that the package `ringspun` exports.

export { type ErrorCode, type ErrorDetails, type Outcome, RingspunError } from './base/errors.js'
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
  PutOptions,
  ReadOptions,
  RequestOptions,
  ScanOptions,
  ScanPage,
  UpdateOptions,
  UpdateResult,
  WriteOptions,
  WriteResult,
} from './client/api.js'
export type {
  BucketEvent,
  ChannelMessage,
  Messaging,
  Watchable,
  WatchOptions,
} from './client/api-events.js'
export type {
  FieldOf,
  IndexedValue,
  RangeBounds,
  RangeOptions,
  RangeResult,
  Ranges,
} from './client/api-listings.js'
export type { Admin, AttachedAdmin, Faults, JoinOptions, PlanOptions } from './client/api-operator.js'
export type {
  ChangeReport,
  ClusterStatus,
  Comparison,
  Decision,
  Exchange,
  Explanation,
  HintReport,
  NodeStatus,
  Plan,
  RingReport,
  StatusOptions,
  TransferReport,
} from './client/api-reports.js'
export type {
  Cache,
  CachedFunction,
  CachedOptions,
  CacheGetOptions,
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
} from './client/cache/api.js'
export type { AddOptions, ChangeOptions, Counter, DataMap, DataSet } from './client/types/api.js'
export type { HomeSettings } from './home/carrier.js'
export type { Home, HomeEntry, HomeNews, HomeWatch } from './home/home.js'
export type { SharedClusterOptions } from './processes/api.js'
export { Cluster } from './processes/open.js'
export { version } from './version.js'
export { checkMerge } from './versions/merge-function.js'
