// One attempt to commit a transaction. It locks every key with a lock version, writes the commit record,
// and then replaces the lock versions with their final values.
//
// Invariants: the record is written only after every lock was acknowledged. Once that write may have been
// sent, only the record can say whether the keys get their old or their new values.

import { assert } from '../base/assert.js'
import { RingspunError } from '../base/errors.js'
import { bucketOf } from '../base/internal-key.js'
import type { Key, Millis } from '../base/units.js'
import { encodeLock, lockCodec, lockIn } from '../core/versions/lock-version.js'
import type { Context, StoredObject } from '../core/versions/object.js'
import { encodeObject } from '../core/versions/object-codec.js'
import { type ExactKeys, isLive, type Value, valueIn } from './exact-keys.js'
import { receiptsBucket } from './ports.js'
import {
  aborted,
  type CommitRecord,
  commitWindowMs,
  createRecord,
  deleteRecord,
  readRecord,
  type Writes,
} from './records.js'
import type { Resolver } from './resolver.js'
import { markerTag, snapshotKey } from './snapshot-keys.js'

/** How long the owner tries to unlock its keys. After that, other clients and the sweeper do it. */
const unlockMsMax: Millis = 5_000
/** The owner checks the keys that it could not unlock this long after its last request has expired. */
const recheckAfterMs: Millis = 2_000

interface Lock {
  readonly before: StoredObject | undefined
  /** The context of the lock version. Undefined if its write has not been acknowledged. */
  context: Context | undefined
}

export class Attempt {
  /** The end of the call or of the commit window, whichever comes first. */
  readonly deadline: Millis
  /** True while a commit record may exist, or may still be written, without the owner knowing. */
  isInDoubt = false
  /** The keys that had changed when the attempt tried to lock them. */
  readonly changedKeys = new Set<Key>()
  private readonly id: string
  private readonly yieldsAt: Millis
  private readonly windowEnd: Millis
  private readonly locks = new Map<Key, Lock>()
  private readonly buckets = new Set<string>()
  private record = aborted

  /** Others wait for `holdMs` before they abort the attempt. */
  constructor(
    private readonly keys: ExactKeys,
    private readonly resolver: Resolver,
    holdMs: Millis,
    callDeadline: Millis,
  ) {
    const { ports } = keys
    const now = ports.now()
    this.id = ports.newId()
    this.windowEnd = now + commitWindowMs
    this.deadline = Math.min(callDeadline, this.windowEnd)
    this.yieldsAt = ports.wall() + Math.min(holdMs, this.deadline - now)
  }

  /** A key that only this attempt locks. Readers of an index list the markers to find attempts in flight. */
  get marker(): Key {
    return snapshotKey(markerTag + this.id)
  }

  /** Locks a key if it still has this version, which must not be a lock version. */
  async lock(key: Key, before: StoredObject | undefined): Promise<boolean> {
    const { keys } = this
    assert(lockIn(before) === undefined, 'a lock never replaces another lock')
    assert(!this.mayHaveCommitted, 'no key is locked after the commit')
    const bytes = encodeLock(this.id, this.yieldsAt, before && encodeObject(before, keys.ports.hash(key)))
    const lock: Lock = { before, context: undefined }
    const bucket = bucketOf(key)
    if (!this.buckets.has(bucket)) keys.ports.activity.enter(bucket)
    this.buckets.add(bucket)
    this.locks.set(key, lock)
    try {
      lock.context = await keys.replace(
        key,
        before,
        { encoding: lockCodec, bytes, expires: 0 },
        this.deadline,
      )
    } catch (error) {
      if (error instanceof RingspunError && error.outcome === 'refused') this.locks.delete(key)
      throw error
    }
    if (lock.context !== undefined) return true
    this.locks.delete(key)
    this.changedKeys.add(key)
    return false
  }

  /** Locks the keys concurrently, and waits for all responses even if one is a failure. */
  async lockAll(keys: readonly Key[], versions: readonly (StoredObject | undefined)[]): Promise<boolean> {
    const results = await Promise.allSettled(keys.map((key, at) => this.lock(key, versions[at])))
    for (const result of results) if (result.status === 'rejected') throw result.reason
    return results.every((result) => result.status === 'fulfilled' && result.value)
  }

  /** Whether all locks were still in place at one moment during this call. */
  async holdsAll(): Promise<boolean> {
    const objects = await Promise.all([...this.locks.keys()].map((key) => this.keys.read(key, this.deadline)))
    return objects.every((object) => lockIn(object)?.transaction === this.id)
  }

  get mayHaveCommitted(): boolean {
    return this.isInDoubt || this.record.isCommitted
  }

  /**
   * Returns false if another client has aborted the attempt, or if `isWanted` has turned false before a
   * record could be written. After an error, check `isInDoubt`.
   */
  async commit(writes: Writes, isWanted: () => boolean): Promise<boolean> {
    assert(
      [...this.locks.values()].every(({ context }) => context !== undefined),
      'a commit follows the acknowledgement of every lock',
    )
    const wanted = { isCommitted: true, writes }
    const step = async () => (this.isInDoubt || isWanted() ? this.decide(wanted) : aborted)
    const record = await this.keys.retry(this.deadline, step)
    if (!record.isCommitted && this.isInDoubt && !this.isInWindow())
      throw new RingspunError('deadline', 'the commit record was read too late to be trusted')
    this.record = record
    this.isInDoubt = false
    return record.isCommitted
  }

  /** After the window, the sweeper may have deleted `committed`, and a slow reader written `aborted`. */
  private isInWindow(): boolean {
    return this.keys.ports.now() <= this.windowEnd
  }

  private async decide(wanted: CommitRecord): Promise<CommitRecord> {
    const { keys, id, deadline, isInDoubt: wasInDoubt } = this
    this.isInDoubt = true
    try {
      if (await createRecord(keys, id, wanted, deadline, this.addsData(wanted.writes))) return wanted
    } catch (error) {
      if (error instanceof RingspunError && error.outcome === 'refused') this.isInDoubt = wasInDoubt
      throw error
    }
    // The record that exists may come from an earlier request of this attempt, whose response was lost.
    return (await readRecord(keys, id, deadline)) ?? aborted
  }

  /** Whether any bucket grows. The receipt of a transaction that only deletes does not count. */
  private addsData(writes: Writes): boolean {
    const wall = this.keys.ports.wall()
    const sizeOf = (key: Key, value: Value | undefined) =>
      isLive(value, wall) ? key.length + value.bytes.length : 0
    const growth = new Map<string, number>()
    let onlyDeletes = true
    for (const [key, value] of writes) {
      const bucket = bucketOf(key)
      const before = sizeOf(key, valueIn(this.locks.get(key)?.before))
      growth.set(bucket, (growth.get(bucket) ?? 0) + sizeOf(key, value) - before)
      onlyDeletes &&= value === undefined || bucket === receiptsBucket
    }
    return !onlyDeletes && [...growth.values()].some((bytes) => bytes > 0)
  }

  /** Unlocks the keys, unless the outcome is unknown. Never rejects. */
  async finish(): Promise<void> {
    const isUnlocked =
      !this.isInDoubt && (await this.onAllKeys((key, lock, deadline) => this.unlock(key, lock, deadline)))
    if (isUnlocked && this.record.isCommitted)
      void deleteRecord(this.keys, this.id, this.keys.ports.now() + unlockMsMax).catch(() => {})
    // A lock that was not acknowledged may still be on its way.
    if (isUnlocked && [...this.locks.values()].every(({ context }) => context !== undefined)) this.leave(true)
    else void this.recheck()
  }

  /** Treats its own locks as any writer would, which spares the sweeper a search of the buckets. */
  private async recheck(): Promise<void> {
    const { keys, resolver } = this
    await keys.sleep(Math.max(0, this.deadline - keys.ports.now()) + recheckAfterMs)
    this.leave(await this.onAllKeys((key, _, deadline) => resolver.readAfterWaiting(key, deadline)))
  }

  /** Returns whether the step has succeeded for every key. */
  private async onAllKeys(
    step: (key: Key, lock: Lock, deadline: Millis) => Promise<unknown>,
  ): Promise<boolean> {
    const deadline = this.keys.ports.now() + unlockMsMax
    const results = await Promise.allSettled([...this.locks].map(([key, lock]) => step(key, lock, deadline)))
    return results.every(({ status }) => status === 'fulfilled')
  }

  private leave(isUnlocked: boolean): void {
    for (const bucket of this.buckets) this.keys.ports.activity.leave(bucket, isUnlocked)
    this.buckets.clear()
  }

  private async unlock(key: Key, { before, context }: Lock, deadline: Millis): Promise<void> {
    assert(!this.isInDoubt, 'a key is unlocked only when the outcome is known')
    const { record } = this
    if (context !== undefined) {
      const value = this.resolver.beginUnlock(key, before, record)
      try {
        // If the condition fails, another client has unlocked the key.
        return void (await this.keys.write(key, value, 'unchanged', context, deadline))
      } catch {
        // The key itself shows whether the write took effect.
      }
    }
    await this.resolver.complete(key, this.id, record, deadline)
  }
}
