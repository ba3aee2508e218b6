// What a client does when it meets a pending version. A reader finds the committed value without waiting. A
// writer waits for the transaction, and aborts it if it takes too long. Either one completes the key for a
// transaction that has a record.
//
// Invariant: a key is unlocked only by a write that is conditional on its pending version. A client that acts
// on an outdated record therefore changes nothing.

import { bucketOf } from '../base/internal-key.js'
import type { Key, Millis } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { isPending, type Pending, pendingIn } from '../core/versions/pending.js'
import { type ExactKeys, type Value, valueIn } from './exact-keys.js'
import { recordsBucket } from './ports.js'
import { aborted, type CommitRecord, commitWindowMs, createRecord, readRecord } from './records.js'

/** A waiting writer reads the key at most this far apart. */
const pollMsMax: Millis = 32

export class Resolver {
  private readonly keys: ExactKeys

  constructor(keys: ExactKeys) {
    this.keys = keys
  }

  /** A linearizable read that never returns a pending version, and never waits for a transaction. */
  read(key: Key, deadline: Millis): Promise<StoredObject | undefined> {
    return this.keys.retry(deadline, async () => {
      const object = await this.readStored(key, deadline)
      const pending = pendingIn(object)
      return pending === undefined ? object : this.readPast(key, object, pending, deadline)
    })
  }

  /**
   * A missing record may have been deleted after a commit, so the key is read again. If it still has the same
   * pending version, the transaction had not committed when the record was read. If it has another one, that
   * was written during this call, over a committed value.
   */
  private async readPast(
    key: Key,
    object: StoredObject | undefined,
    pending: Pending,
    deadline: Millis,
  ): Promise<StoredObject | undefined> {
    const isOverdue = this.keys.ports.wall() >= pending.yieldsAt
    await this.advance(key, object, pending, isOverdue, deadline)
    return committedIn(await this.readStored(key, deadline))
  }

  /**
   * Reads a key, and waits for the transaction that has locked it, if any. The result may be a pending
   * version of a later transaction.
   */
  readAfterWaiting(key: Key, deadline: Millis): Promise<StoredObject | undefined> {
    return this.keys.retry(deadline, async () => {
      const object = await this.readStored(key, deadline)
      return isPending(object) ? this.outwait(key, object, deadline) : object
    })
  }

  /** Returns what the key holds once this pending version is gone. */
  async outwait(
    key: Key,
    object: StoredObject | undefined,
    deadline: Millis,
  ): Promise<StoredObject | undefined> {
    const { keys } = this
    const { ports } = keys
    const pending = pendingIn(object) as Pending
    // The monotonic clock bounds the wait, in case the wall clock has moved backwards.
    const abortsAt = ports.now() + Math.min(pending.yieldsAt - ports.wall(), commitWindowMs)
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, pollMsMax)) {
      const isUnlocked = await this.advance(key, object, pending, ports.now() >= abortsAt, deadline)
      if (!isUnlocked) await keys.sleep(pauseMs)
      const next = await this.readStored(key, deadline)
      if (pendingIn(next)?.transaction !== pending.transaction) return next
      keys.checkTime(deadline, 'the timeout passed while a transaction had locked the key')
    }
  }

  /** Unlocks the key if its transaction has a record, or `mayAbort` allows writing one. Returns if it has. */
  private async advance(
    key: Key,
    object: StoredObject | undefined,
    pending: Pending,
    mayAbort: boolean,
    deadline: Millis,
  ): Promise<boolean> {
    const { transaction } = pending
    let record = await readRecord(this.keys, transaction, deadline)
    if (record === undefined && mayAbort) record = await this.abort(transaction, deadline)
    if (record !== undefined) await this.unlock(key, object, pending, record, deadline)
    return record !== undefined
  }

  /** Returns the record that stands, which is the owner's if it has just committed. */
  private async abort(transaction: string, deadline: Millis): Promise<CommitRecord | undefined> {
    const { keys } = this
    if (!(await createRecord(keys, transaction, aborted, deadline)))
      return readRecord(keys, transaction, deadline)
    keys.ports.count('abortedOthers')
    return aborted
  }

  private async unlock(
    key: Key,
    object: StoredObject | undefined,
    { before }: Pending,
    record: CommitRecord,
    deadline: Millis,
  ): Promise<void> {
    await this.keys.replace(key, object, this.beginUnlock(key, before, record), deadline)
  }

  /** Returns the value with which to unlock a key. A new value counts as an unlock (isolated-read.ts). */
  beginUnlock(key: Key, before: StoredObject | undefined, { writes }: CommitRecord): Value | undefined {
    if (!writes.has(key)) return valueIn(before)
    this.keys.ports.countUnlock(bucketOf(key))
    return writes.get(key)
  }

  /** Ensures that a key is not locked by this transaction, whose outcome is known. */
  complete(key: Key, transaction: string, record: CommitRecord, deadline: Millis): Promise<void> {
    return this.keys.retry(deadline, async () => {
      const object = await this.readStored(key, deadline)
      const pending = pendingIn(object)
      if (pending?.transaction === transaction) await this.unlock(key, object, pending, record, deadline)
    })
  }

  /**
   * Gives the keys with this prefix the values of all transactions that committed before the call. An index
   * needs that, because it lists a pending version under its old value.
   */
  async completeCommitted(prefix: string, deadline: Millis): Promise<void> {
    const { keys } = this
    const completeOne = async (transaction: string) => {
      const record = await keys.retry(deadline, () => readRecord(keys, transaction, deadline))
      if (record === undefined) return
      const wanted = [...record.writes.keys()].filter((key) => key.startsWith(prefix))
      await Promise.all(wanted.map((key) => this.complete(key, transaction, record, deadline)))
    }
    for await (const transactions of keys.list(recordsBucket, '', deadline - keys.ports.now()))
      await Promise.all(transactions.map(completeOne))
  }

  /** A pending version in a cleared bucket cannot be replaced, and no longer matters. */
  private async readStored(key: Key, deadline: Millis): Promise<StoredObject | undefined> {
    const object = await this.keys.read(key, deadline)
    return isPending(object) && this.keys.isCleared(key) ? undefined : object
  }
}

/** Returns the object itself or, for a pending version, the object that it replaced. */
export function committedIn(object: StoredObject | undefined): StoredObject | undefined {
  return isPending(object) ? pendingIn(object)?.before : object
}
