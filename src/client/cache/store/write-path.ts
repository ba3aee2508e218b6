// Chooses between the cache front (runtime/front/) and a message for the writes to one bucket of a cache.
//
// Invariant: a write to the front never overtakes this thread's earlier message for the same key.

import { cacheBucketPrefix } from '../../../base/internal-key.js'
import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import type { FrontClient, FrontWrite } from '../../../runtime/front/client.js'
import { footprintBytes } from '../../../storage/buffer/layout.js'
import type { KeyInput } from '../../api/api.js'
import type { ClusterBucket } from '../../bucket/bucket.js'
import type { ClusterCore } from '../../cluster/core.js'
import { pace } from '../../requests/pace.js'

/** No node has a smaller share of a budget. */
const shareBytesMin = limits.bucketMemoryMin / limits.nodesMax

/** The number of writes in flight by message, by hash. Like those writes, it outlives a change of holder. */
const sending = new Map<number, number>()

export class WritePath {
  /** True if the holder writes for a socket client, which counts its writes to the front itself. */
  isForClient = false

  constructor(
    private readonly core: ClusterCore,
    readonly bucket: ClusterBucket<Uint8Array>,
  ) {}

  private get isMemoryOnly(): boolean {
    return this.bucket.properties.durability === 'memory'
  }

  /** Undefined if the bucket's writes always take a message. */
  get front(): FrontClient | undefined {
    return this.isMemoryOnly ? this.core.current.shared?.front : undefined
  }

  /** Writes a value, or a delete, without a message. See `FrontClient.write` for `mayWrite`. */
  toFront(
    key: KeyInput,
    value: Uint8Array | undefined,
    expires: Millis,
    mayWrite?: () => boolean,
  ): FrontWrite {
    const { front, bucket } = this
    const { caches } = this.core.current
    if (value !== undefined) this.warnIfTooLarge(value.length)
    if (front === undefined || caches.holdsWrites(bucket.name)) return 'declined'
    const { internalKeys } = bucket
    internalKeys.prepare(key)
    const { words } = internalKeys
    // The write must follow that message, however small it is.
    if (sending.size > 0 && sending.has(words.hash))
      return front.accepts(words.hash) ? 'too-large' : 'declined'
    // Another thread may reopen the cache with `keep: 'restart'` at any moment.
    const result = front.write(words, value, expires, () => this.isMemoryOnly && mayWrite?.() !== false)
    if (result === 'stored' && !this.isForClient) this.countWrite()
    if (value !== undefined) pace.charge(value.length)
    return result
  }

  countWrite(): void {
    this.core.current.meter.countWrite(this.bucket.internalKeys.counts)
  }

  /** Whether a write of this size goes to the front, at once or when there is room. */
  takes(key: KeyInput, bytes: number): boolean {
    const { front, bucket } = this
    if (front === undefined) return false
    bucket.internalKeys.prepare(key)
    return front.fits(bucket.internalKeys.words, bytes) && front.accepts(bucket.internalKeys.words.hash)
  }

  /**
   * Whether an entry and its key take more than half of a node's share of the budget. The node may then drop
   * it at once: it is too large with its overhead, or another such entry evicts it.
   */
  mayDrop(bytes: number): boolean {
    const { memory } = this.bucket.properties
    if (!memory) return false
    return 2 * footprintBytes(bytes) * (this.core.current.observed.gateway().ring?.nodes.length ?? 1) > memory
  }

  /** The key's node drops such an entry (runtime/node-objects.ts). */
  warnIfTooLarge(bytes: number): void {
    if (bytes <= shareBytesMin) return
    const { name, properties } = this.bucket
    const { caches, observed } = this.core.current
    if (!properties.memory || !this.isMemoryOnly || caches.warned.has(name)) return
    const nodes = observed.gateway().ring?.nodes.length ?? 1
    const needed = footprintBytes(bytes) * nodes
    if (needed <= properties.memory) return
    caches.warned.add(name)
    caches.warn(
      `the cache ${name.slice(cacheBucketPrefix.length)} does not keep a value of ${bytes} bytes, because each of its ${nodes} nodes has only a share of the ${properties.memory} bytes of its memory option. Raise that option to more than ${needed} to cache such values`,
    )
  }

  /** Removes the key's value beside a node that is stuck. Returns false if the key must be fenced instead. */
  deleteFromReserve(key: KeyInput): boolean {
    const { front, bucket } = this
    if (front === undefined || this.core.current.caches.holdsWrites(bucket.name)) return false
    bucket.internalKeys.prepare(key)
    return front.deleteFromReserve(bucket.internalKeys.words, () => this.isMemoryOnly) === 'stored'
  }

  /** Keeps a revoked load from storing the key, for a change that finds nothing to write. */
  touch(key: KeyInput): void {
    const { internalKeys } = this.bucket
    internalKeys.prepare(key)
    this.core.current.shared?.front?.touch(internalKeys.words.hash)
  }

  async send<R>(key: KeyInput, write: () => Promise<R>): Promise<R> {
    const { internalKeys } = this.bucket
    internalKeys.prepare(key)
    const { hash } = internalKeys.words
    sending.set(hash, (sending.get(hash) ?? 0) + 1)
    try {
      return await write()
    } finally {
      const left = (sending.get(hash) as number) - 1
      if (left === 0) sending.delete(hash)
      else sending.set(hash, left)
    }
  }
}
