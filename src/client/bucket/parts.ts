// What the parts of a bucket see of each other.

import type { Key } from '../../base/units.js'
import type { Put } from '../../core/protocol/write.js'
import type { BucketProperties, KeyInput, WriteOptions, WriteResult } from '../api.js'
import type { ClusterCore } from '../core.js'
import type { WriteReader } from '../requests/requests.js'
import type { BucketKeys } from './bucket-keys.js'
import type { Change } from './change.js'
import type { ResultSource } from './results.js'

/** A bucket (bucket.ts), as its reads and writes use it. */
export interface OpenBucket<T> extends ResultSource<T> {
  readonly name: string
  readonly properties: BucketProperties
  readonly codec: 'auto' | 'bytes'
  readonly internalKeys: BucketKeys
  sourceOf(key: Key): ResultSource<T>
}

/** The writes of a bucket (writes.ts), as the writes that read first use them. */
export interface Writes<T> {
  readonly name: string
  readonly bucket: OpenBucket<T>
  readonly core: ClusterCore
  readonly keys: BucketKeys
  readonly reader: WriteReader<WriteResult<T>>
  /** Validates a key, and returns its internal form in the current generation of the bucket. */
  locate(key: KeyInput): Pick<Put, 'key' | 'hash'>
  makePut(key: KeyInput, options: WriteOptions, wanted: Change): Put
}
