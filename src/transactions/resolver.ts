// What a client does when it meets a lock version. A reader finds the committed value without waiting. A
// writer waits for the transaction, and aborts it if it takes too long. Either one completes the key for a
// transaction that has a record, but a reader also succeeds if it cannot write.
//
// Invariant: a key is unlocked only by a write that is conditional on its lock version. A client that acts
// on an outdated record therefore changes nothing.

import { RingspunError } from '../base/errors.js'
import { bucketOf } from '../base/internal-key.js'
import type { Key, Millis } from '../base/units.js'
import { isLocked, type LockVersion, lockIn } from '../core/versions/lock-version.js'
import { codecOf } from '../core/versions/mode.js'
import type { Sibling, StoredObject } from '../core/versions/object.js'
import { type ExactKeys, type Value, valueIn } from './exact-keys.js'
import { recordsBucket } from './ports.js'
import { aborted, type CommitRecord, commitWindowMs, createRecord, readRecord } from './records.js'

/** A waiting writer reads the key at most this far apart. */
const pollMsMax: Millis = 32
/** After this many failures to abort a transaction, a reader assumes that the disks are full. */
const abortTriesMax = 4

export class Resolver {
  constructor(private readonly keys: ExactKeys) {}

  /** A linearizable read that never returns a lock version, and never waits for a transaction. */
  read(key: Key, deadline: Millis): Promise<StoredObject | undefined> {
    return this.keys.retry(deadline, async () => {
      const object = await this.readStored(key, deadline)
      const lock = lockIn(object)
      return lock === undefined ? object : this.readPast(key, object, lock, deadline)
    })
  }

  /**
   * A missing record may have been deleted after a commit, so the key is read again. If it still has the same
   * lock version, the transaction had not committed when the record was read. If it has another one, that
   * was written during this call, over a committed value.
   */
  private async readPast(
    key: Key,
    object: StoredObject | undefined,
    lock: LockVersion,
    deadline: Millis,
  ): Promise<StoredObject | undefined> {
    const record = await this.advance(key, object, lock, this.timeToYield(lock) <= 0, deadline, true)
    const next = await this.readStored(key, deadline)
    return isLockedBy(next, lock.transaction) ? withOutcome(key, next, record) : committedIn(next)
  }

  /** No lock lasts beyond the commit window. A later time means that the wall clock has moved backwards. */
  private timeToYield({ yieldsAt }: LockVersion): Millis {
    const leftMs = yieldsAt - this.keys.ports.wall()
    return leftMs > commitWindowMs + 1 ? 0 : leftMs
  }

  /**
   * Reads a key, and waits for the transaction that has locked it, if any. The result may be a lock
   * version of a later transaction. For `undecided`, see `outwait`.
   */
  readAfterWaiting(
    key: Key,
    deadline: Millis,
    undecided?: (lock: LockVersion) => void,
  ): Promise<StoredObject | undefined> {
    return this.keys.retry(deadline, async () => {
      const object = await this.readStored(key, deadline)
      return isLocked(object) ? this.outwait(key, object, deadline, undecided) : object
    })
  }

  /**
   * Returns what the key holds once this lock version is gone. A reader passes `undecided`, and then needs
   * no write. It is called for an overdue transaction that cannot be aborted, and which may still commit.
   */
  async outwait(
    key: Key,
    object: StoredObject | undefined,
    deadline: Millis,
    undecided?: (lock: LockVersion) => void,
  ): Promise<StoredObject | undefined> {
    const { keys } = this
    const lock = lockIn(object) as LockVersion
    const abortsAt = keys.ports.now() + this.timeToYield(lock)
    const isReader = undecided !== undefined
    for (let pauseMs = 1, aborts = 0; ; pauseMs = Math.min(2 * pauseMs, pollMsMax)) {
      const isOverdue = keys.ports.now() >= abortsAt
      const record = await this.advance(key, object, lock, isOverdue, deadline, isReader)
      if (record === undefined) await keys.sleep(pauseMs)
      const next = await this.readStored(key, deadline)
      if (!isLockedBy(next, lock.transaction)) return next
      if (isReader && (record !== undefined || (isOverdue && ++aborts === abortTriesMax))) {
        if (record === undefined) undecided(lock)
        return withOutcome(key, next, record)
      }
      keys.checkTime(deadline, 'the timeout passed while a transaction had locked the key')
    }
  }

  /** Whether the transaction, which has locked this key, had neither committed nor ended before the call. */
  isUndecided(key: Key, transaction: string, deadline: Millis): Promise<boolean> {
    return this.keys.retry(deadline, async () => {
      const record = await readRecord(this.keys, transaction, deadline)
      return record === undefined && isLockedBy(await this.readStored(key, deadline), transaction)
    })
  }

  /** Unlocks the key if its transaction has a record, or `mayAbort` allows one. Returns the record. */
  private async advance(
    key: Key,
    object: StoredObject | undefined,
    lock: LockVersion,
    mayAbort: boolean,
    deadline: Millis,
    isReader: boolean,
  ): Promise<CommitRecord | undefined> {
    const { transaction } = lock
    let record = await readRecord(this.keys, transaction, deadline)
    const write = async (until: Millis) => {
      if (record === undefined && mayAbort) record = await this.abort(transaction, until)
      if (record !== undefined) await this.unlock(key, object, lock, record, until)
    }
    if (!isReader) await write(deadline)
    else {
      // A reader keeps most of its time for the reads that follow.
      const now = this.keys.ports.now()
      await write(now + (deadline - now) / 3).catch((error: unknown) => {
        if (!(error instanceof RingspunError)) throw error
      })
    }
    return record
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
    { before }: LockVersion,
    record: CommitRecord,
    deadline: Millis,
  ): Promise<void> {
    await this.keys.replace(key, object, this.beginUnlock(key, before, record), deadline)
  }

  /** Returns the value with which to unlock a key. A new value counts as an unlock (isolated-read.ts). */
  beginUnlock(key: Key, before: StoredObject | undefined, { writes }: CommitRecord): Value | undefined {
    if (!writes.has(key)) return valueIn(before)
    this.keys.ports.activity.tables.countUnlock(bucketOf(key))
    return writes.get(key)
  }

  /** Ensures that a key is not locked by this transaction, whose outcome is known. */
  complete(key: Key, transaction: string, record: CommitRecord, deadline: Millis): Promise<void> {
    return this.keys.retry(deadline, async () => {
      const object = await this.readStored(key, deadline)
      const lock = lockIn(object)
      if (lock?.transaction === transaction) await this.unlock(key, object, lock, record, deadline)
    })
  }

  /**
   * Gives the keys with this prefix the values of all transactions that committed before the call, and
   * returns those keys. An index needs that, because it lists a lock version under its old value. A key
   * that cannot be written stays locked, but still counts as an unlock.
   */
  async completeCommitted(prefix: string, deadline: Millis): Promise<Key[]> {
    const { keys } = this
    const written = new Set<Key>()
    const collect = async (transaction: string) => {
      const record = await keys.retry(deadline, () => readRecord(keys, transaction, deadline))
      for (const key of record?.writes.keys() ?? []) if (key.startsWith(prefix)) written.add(key)
    }
    for await (const transactions of keys.list(recordsBucket, '', deadline - keys.ports.now()))
      await Promise.all(transactions.map(collect))
    await keys.inGroups([...written], (key) => this.read(key, deadline))
    return [...written]
  }

  /** A lock version in a cleared bucket cannot be replaced, and no longer matters. */
  private async readStored(key: Key, deadline: Millis): Promise<StoredObject | undefined> {
    const object = await this.keys.read(key, deadline)
    return isLocked(object) && this.keys.isCleared(key) ? undefined : object
  }
}

/** Returns the object itself or, for a lock version, the object that it replaced. */
export function committedIn(object: StoredObject | undefined): StoredObject | undefined {
  return isLocked(object) ? lockIn(object)?.before : object
}

function isLockedBy(object: StoredObject | undefined, transaction: string): object is StoredObject {
  return lockIn(object)?.transaction === transaction
}

/** Returns the object that a key would hold if it could be unlocked according to this record. */
export function withOutcome(
  key: Key,
  locked: StoredObject,
  record: CommitRecord | undefined,
): StoredObject | undefined {
  if (record?.writes.has(key) !== true) return committedIn(locked)
  const value = record.writes.get(key)
  const { dot, stamp, encoding } = locked.siblings[0] as Sibling
  // The version needs a dot of its own, or a put with its context could replace the lock.
  const own = { actor: Number.MAX_SAFE_INTEGER - dot.actor + 1, counter: dot.counter }
  const sibling = {
    dot: own,
    stamp,
    expires: value?.expires ?? 0,
    deleted: value === undefined,
    encoding: encoding - codecOf(encoding) + (value?.encoding ?? 0),
    value: value?.bytes ?? Buffer.alloc(0),
  }
  return { clock: [{ ...own, time: locked.clock[0]?.time ?? 0 }], siblings: [sibling] }
}
