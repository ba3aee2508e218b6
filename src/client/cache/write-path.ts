// Chooses between the cache front (runtime/front/) and a message for the writes to one bucket of a cache.
// When the front is full, messages provide the backpressure, until their node turns out to be stuck.
//
// Invariant: a write to the front never overtakes this thread's earlier message for the same key.

import type { Millis, NodeId } from '../../base/units.js'
import type { FrontClient, FrontWrite } from '../../runtime/front/client.js'
import { within } from '../../runtime/threads/within.js'
import type { KeyInput } from '../api/api.js'
import type { ClusterBucket } from '../bucket/bucket.js'
import type { ClusterCore } from '../cluster/core.js'
import { pace } from '../requests/pace.js'

/** A node is stuck if it ignores the requests to drain for this long. */
export const stuckMs: Millis = 1_000
/** That time is counted in ticks, so a pause of this thread counts as one tick at most. */
const stuckTicks = 5

/** The number of writes in flight by message, by hash. Like those writes, it outlives a change of holder. */
const sending = new Map<number, number>()

export class WritePath {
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
    const { caches, meter } = this.core.current
    if (front === undefined || caches.holdsWrites(bucket.name)) return 'declined'
    const { internalKeys } = bucket
    internalKeys.prepare(key)
    const { words } = internalKeys
    if (sending.size > 0 && sending.has(words.hash)) return front.accepts(words.hash) ? 'full' : 'declined'
    // Another thread may reopen the cache with `keep: 'restart'` at any moment.
    const result = front.write(words, value, expires, () => this.isMemoryOnly && mayWrite?.() !== false)
    if (result === 'stored') meter.countWrite(internalKeys.counts)
    if (value !== undefined) pace.charge(value.length)
    return result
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

  /**
   * Sends a write for which the front had no room. Resolves to undefined if the node is stuck. The write may
   * then still arrive later.
   */
  async unlessStuck(node: NodeId, send: () => Promise<boolean>): Promise<boolean | undefined> {
    const { front } = this
    if (front === undefined) return send()
    if (front.isStuck(node)) return undefined
    const sent = send()
    for (let ticks = 0; ; ) {
      const progress = front.progressOf(node)
      front.requestDrain(node)
      const result = await within(sent, { ms: stuckMs / stuckTicks })
      if (result !== undefined) return result
      // After a change of holder, the write waits for the new nodes.
      if (front.isReadOnly) return sent
      ticks = front.progressOf(node) === progress ? ticks + 1 : 0
      if (ticks === stuckTicks) front.markStuck(node, progress)
      if (front.isStuck(node)) return undefined
    }
  }
}
