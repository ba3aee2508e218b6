// One owner's claim to a lock: a key of an exact bucket that holds the owner's ID, and expires unless it is
// renewed.
//
// Invariant: every write is conditional on the version that was just read, so an owner never overwrites or
// deletes the claim of another.

import { randomUUID } from 'node:crypto'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import type { Bucket, RequestOptions } from '../api.js'
import type { PutResult } from '../bucket/results.js'

export class LockLease {
  /** The timestamp of the acquiring write. The writes of an exact key have increasing timestamps. */
  token = 0
  /** The key does not expire before this time, unless the wall clock jumps. */
  validUntil: Millis = 0
  /** Whether `release` found that the claim had disappeared before it was due to expire. */
  wasRevoked = false
  private readonly owner = randomUUID()
  private readonly bucket: Bucket<unknown>
  private readonly name: string
  private readonly ttl: Millis
  private hasWritten = false
  private hasDeleted = false

  constructor(bucket: Bucket<unknown>, name: string, ttl: Millis) {
    this.bucket = bucket
    this.name = name
    this.ttl = ttl
  }

  /** Returns false if another owner has the lock. It is safe to repeat after an indeterminate error. */
  async acquire(waits: RequestOptions): Promise<boolean> {
    const { value, context } = await this.bucket.get(this.name, waits)
    if (value !== undefined && value !== this.owner) return false
    this.token = await this.write(context, waits)
    return true
  }

  /** Returns false if the lock has expired or has another owner. */
  async renew(waits: RequestOptions): Promise<boolean> {
    const { value, context } = await this.bucket.get(this.name, waits)
    if (value !== this.owner) return false
    await this.write(context, waits)
    return true
  }

  async release(waits: RequestOptions): Promise<void> {
    if (!this.hasWritten) return
    const { value, context } = await this.bucket.get(this.name, waits)
    if (value !== this.owner) {
      this.wasRevoked = !this.hasDeleted && now() < this.validUntil
      return
    }
    this.hasDeleted = true
    await this.bucket.delete(this.name, { ...waits, context, condition: 'unchanged' })
  }

  private async write(context: string | undefined, waits: RequestOptions): Promise<number> {
    const { bucket, name, owner, ttl } = this
    const sentAt = now()
    this.hasWritten = true
    const result = await bucket.put(name, owner, { ...waits, ttl, context, condition: 'unchanged' })
    this.validUntil = sentAt + ttl
    return (result as PutResult<unknown>).stamp
  }
}
