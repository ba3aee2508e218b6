// Persists a cache's invalidation numbers for `keep: 'restart'`. Without them, invalidated entries would
// become valid again after a restart. They are rows of the cache's own bucket, one for each slot that has
// ever been invalidated.
//
// Invariant: an invalidation is acknowledged only after its numbers are on disk. A thread uses no entry from
// shared memory until it has restored them.

import { RingspunError } from '../../../base/errors.js'
import { invalidationRowPrefix } from '../../../base/internal-key.js'
import { retry } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import { type Invalidations, slotFromText, slotToText } from '../../../runtime/shared/invalidations.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import type { ClusterBucket } from '../../bucket/bucket.js'
import type { ClusterCore } from '../../cluster/core.js'
import { type CallDeadline, stepOf } from '../../requests/window/deadline.js'

/** The timeout for reading the persisted invalidations. It is long because a failure empties the cache. */
const restoreMsMax: Millis = 60_000
/** How long to wait for a node that is down. Reads of the cache wait meanwhile. */
const restartMsMax: Millis = 5_000
/** No application key starts with this prefix (key-space.ts). */
const prefix = invalidationRowPrefix

export class PersistedInvalidations {
  readonly restored: Promise<void>
  isRestored = false
  private hasAllRows = false

  /** Calls `invalidateAll` if the numbers cannot be read, so that the cache starts empty. */
  constructor(
    private readonly core: ClusterCore,
    private readonly bucket: ClusterBucket<Uint8Array>,
    private readonly invalidations: Invalidations,
    invalidateAll: () => void,
  ) {
    this.restored = this.restoreAcrossRestarts().then(
      () => {
        this.isRestored = true
        this.hasAllRows = true
      },
      (error: unknown) => {
        // A client that has closed reads no more entries, and must not empty the cache for the others.
        if (error instanceof RingspunError && error.code === 'closed') return
        invalidateAll()
        this.isRestored = true
      },
    )
  }

  /** Each row has one replica, so a listing fails while any node restarts. */
  private async restoreAcrossRestarts(): Promise<void> {
    try {
      await this.restore()
    } catch (error) {
      if (!isUnavailable(error)) throw error
      const policy = { deadline: now() + restartMsMax, isRetryable: isUnavailable }
      await retry(threadClock, policy, () => this.restore())
    }
  }

  private async restore(): Promise<void> {
    const slots: number[] = []
    for await (const { key, values } of this.bucket.scanEntries({
      prefix,
      keyType: 'text',
      timeout: restoreMsMax,
    })) {
      const [row] = values
      if (row === undefined) continue
      const slot = slotFromText(key.slice(prefix.length))
      this.invalidations.restore(slot, row)
      slots.push(slot)
    }
    // After a failure, the next thread that opens the cache tries again.
    if (slots.length > 0) this.removeExpiry(slots).catch(() => {})
  }

  /** Earlier versions gave the rows the cluster's default `ttl`, which an entry can outlive. */
  private async removeExpiry(slots: readonly number[]): Promise<void> {
    const rows = await this.bucket.getMany(slots.map((slot) => prefix + slotToText(slot)))
    await this.keep(slots.filter((_, at) => rows[at]?.expiresAt !== 0))
  }

  /** Returns false if the row cannot be read. */
  private async restoreRow(slot: number, deadline: CallDeadline | undefined): Promise<boolean> {
    const options = { pr: 1, [stepOf]: deadline }
    const read = () => this.bucket.get(prefix + slotToText(slot), options)
    const row = await this.core.current.requests.continueCall(read).catch(() => undefined)
    if (row?.value !== undefined) this.invalidations.restore(slot, row.value)
    return row !== undefined
  }

  /**
   * Persists the numbers of these slots. Another thread may raise a slot concurrently, so the write is
   * repeated until it matches the table. A row must cover the one that it replaces, which may record a
   * 'gone'. If that one cannot be read, all entries that the new row invalidates are therefore gone.
   */
  async keep(slots: readonly number[], deadline?: CallDeadline): Promise<void> {
    // The cache may since have been reopened with `keep: 'process'`.
    if (this.bucket.properties.durability === 'memory') return
    const options = { dw: 1, [stepOf]: deadline }
    await Promise.all(
      slots.map(async (slot) => {
        const isKnown = this.hasAllRows || (await this.restoreRow(slot, deadline))
        for (let kept: Buffer | undefined; ;) {
          const row = this.invalidations.row(slot, !isKnown)
          if (kept?.equals(row) === true) return
          await this.core.current.requests.continueCall(() =>
            this.bucket.put(prefix + slotToText(slot), row, options),
          )
          kept = row
        }
      }),
    )
  }
}

function isUnavailable(error: unknown): boolean {
  return error instanceof RingspunError && error.code === 'unavailable'
}
