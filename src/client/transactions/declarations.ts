// The owning thread's part in transactions. It records which buckets have taken part in one, and sweeps
// (transactions/sweeper.ts) once any has.
//
// Invariant: before a bucket gets its first pending version, the directory requires the feature, the internal
// buckets and the bucket's name are on disk, and every thread can see the name.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { clearTimeout, setTimeout } from '../../runtime/threads/clock.js'
import type { DataDirectory } from '../../storage/data-directory.js'
import { receiptsBucket, recordsBucket, snapshotsBucket } from '../../transactions/ports.js'
import { Sweeper, sweepEveryMs } from '../../transactions/sweeper.js'
import type { Buckets } from '../buckets.js'
import type { ClusterCore } from '../core.js'
import { transactionsOf } from './ports.js'

const file = 'transactions.json'
const feature = 'transactions'

interface DeclarationParts {
  readonly core: ClusterCore
  readonly buckets: Buckets
  readonly directory: DataDirectory | undefined
}

export class Declarations {
  private readonly parts: DeclarationParts
  /** The buckets that clients without shared memory have yet to confirm. */
  private readonly unconfirmed = new Map<string, Promise<void>>()
  private sweeper: Sweeper | undefined
  private timer: NodeJS.Timeout | undefined
  private isClosed = false

  constructor(parts: DeclarationParts) {
    this.parts = parts
    for (const name of this.storedNames()) parts.core.transactional.add(name)
  }

  private storedNames(): readonly string[] {
    const { directory, buckets } = this.parts
    if (directory?.identity.needs.includes(feature) !== true) return []
    try {
      const { buckets: names } = directory.readJson(file) as { readonly buckets: readonly string[] }
      if (names.every((name) => buckets.has(name))) return names
    } catch {
      // The file is missing or corrupt.
    }
    // Declaring too many buckets only makes their listings slower.
    const exact = buckets.names().filter((name) => buckets.get(name).exact === true)
    return exact.slice(0, limits.transactionalBucketsMax)
  }

  /** Returns undefined if the bucket is declared when the call returns. */
  declare(bucket: string): Promise<void> | undefined {
    const { core, buckets, directory } = this.parts
    const { transactional } = core
    if (transactional.has(bucket)) return this.unconfirmed.get(bucket)
    const names = [...transactional.names(), bucket]
    const limit = limits.transactionalBucketsMax
    if (names.length > limit) {
      const reason = `bucket ${bucket} cannot take part in transactions: the limit of ${limit} such buckets is reached`
      throw new RingspunError('transaction-too-large', reason, { limit })
    }
    directory?.writeJson(file, { buckets: names })
    directory?.need(feature)
    // The first use of a bucket stores its properties.
    for (const name of [recordsBucket, receiptsBucket, snapshotsBucket]) buckets.get(name)
    transactional.add(bucket)
    this.startSweeping()
    const confirmed = buckets.generations.confirm()?.then(() => void this.unconfirmed.delete(bucket))
    if (confirmed !== undefined) this.unconfirmed.set(bucket, confirmed)
    return confirmed
  }

  /** Called once the nodes are up. It does nothing in a cluster that has never had a transaction. */
  startSweeping(): void {
    const { core } = this.parts
    if (this.sweeper !== undefined || core.transactional.isEmpty) return
    this.sweeper = new Sweeper(transactionsOf(core))
    void this.sweep(this.sweeper)
  }

  private async sweep(sweeper: Sweeper): Promise<void> {
    await sweeper.sweep().catch(() => {})
    if (!this.isClosed) this.timer = setTimeout(() => void this.sweep(sweeper), sweepEveryMs).unref()
  }

  close(): void {
    this.isClosed = true
    clearTimeout(this.timer)
  }
}
