// The interfaces between the components of a bucket.

import type { Key } from '../../base/units.js'
import type { Put } from '../../core/protocol/write.js'
import type { BucketProperties, KeyInput, WriteOptions, WriteResult } from '../api/api.js'
import type { UsageWarnings } from '../catalog/usage-warnings.js'
import type { ClusterCore } from '../cluster/core.js'
import type { WriteReader } from '../requests/requests.js'
import type { BucketIdentity } from './bucket-identity.js'
import type { BucketKeys } from './bucket-keys.js'
import type { WriteIntent } from './change.js'
import type { ResultSource } from './results.js'

/** The view of a bucket (bucket.ts) that its reads and writes use. */
export interface OpenBucket<T> extends ResultSource<T> {
  readonly name: string
  readonly properties: BucketProperties
  readonly codec: 'auto' | 'bytes'
  readonly internalKeys: BucketKeys
  readonly identity: BucketIdentity
  readonly warnings: UsageWarnings | undefined
  sourceOf(key: Key): ResultSource<T>
}

/** The view of a bucket's writes (writes.ts) that read-before-write operations use. */
export interface Writes<T> {
  readonly name: string
  readonly bucket: OpenBucket<T>
  readonly core: ClusterCore
  readonly keys: BucketKeys
  readonly reader: WriteReader<WriteResult<T>>
  /** Validates a key, and returns its internal form in the current generation of the bucket. */
  locate(key: KeyInput): Pick<Put, 'key' | 'hash'>
  makePut(key: KeyInput, options: WriteOptions, intent: WriteIntent): Put
}
