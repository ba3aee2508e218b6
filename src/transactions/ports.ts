// What the transaction protocol needs from its surroundings. The client (client/transactions/) and the
// simulator (test/simulation/transactions/) each provide it, and run the same protocol code.
//
//     exact-keys.ts    reads and conditional writes of single keys, on which everything else is built
//     transaction.ts   one call of `update`: its attempts, and its turn among other writers (start here)
//     attempt.ts       locking the keys, committing and unlocking
//     records.ts       the commit records
//     resolver.ts      what a reader or writer does when it meets a lock version
//     activity.ts      what threads tell each other through memory: their locks and their snapshots
//     isolated-read.ts how every read of several keys sees whole transactions (start here for reads)
//     batch-read.ts    the passes of such a read over given keys
//     snapshots.ts     consistent views of whole buckets; the other snapshot*.ts files belong to it
//     sweeper.ts       removes the records, markers and images that dead clients have left behind
//     lock-search.ts   releases their locks

import type { Key, Millis, Partition } from '../base/units.js'
import type { Scan, ScanResponse } from '../core/protocol/pages.js'
import type { Range, RangeResponse } from '../core/protocol/range.js'
import type { Get, GetResponse } from '../core/protocol/read.js'
import type { Level, Put, PutFailed, PutResponse } from '../core/protocol/write.js'
import type { StoredObject } from '../core/versions/object.js'
import type { Activity } from './activity.js'
import type { MutexTicket } from './keyed-mutex.js'

/** The internal buckets, all of which are exact. */
export const recordsBucket = '@commits'
export const receiptsBucket = '@receipts'
export const snapshotsBucket = '@snapshots'

export function isTransactionBucket(name: string): boolean {
  return name === recordsBucket || name === receiptsBucket || name === snapshotsBucket
}

export interface Quorums {
  readonly n: number
  readonly r: number
  readonly w: number
  readonly durability: Level
}

/** A first-come, first-served queue of the threads that write the same keys. It affects only fairness. */
export interface Waitlist {
  readonly isContested: boolean
  /** Makes the next wait include this key, which another writer has locked or changed. */
  noteConflict(key: Key): void
  /** Resolves to whether the transaction is first. */
  waitUntilFirst(isWanted: () => boolean): Promise<boolean>
  /** Gives up early. Returns undefined unless this thread has just had to wait to write one of the keys. */
  waitBriefly(isWanted: () => boolean): Promise<boolean> | undefined
  leave(): void
}

/** The events that the metrics count, in addition to the outcomes of calls. */
export type TransactionEvent = 'conflicts' | 'abortedOthers'

export interface TransactionPorts {
  readonly activity: Activity
  /** A monotonic clock that all threads and processes share. Deadlines refer to it. */
  now(): Millis
  wall(): Millis
  /** Starts a timer, and returns a function that cancels it. */
  after(ms: Millis, run: () => void): () => void
  /** Returns a binary string of `transactionIdBytes` bytes that was never returned before. */
  newId(): string
  /** Requests reject with a `RingspunError`, and their responses may contain lock versions. */
  get(message: Get, deadline: Millis): Promise<GetResponse>
  /** A failed condition is a response, not an error. No node starts the write after the deadline. */
  put(message: Put, deadline: Millis): Promise<PutResponse | PutFailed>
  range(message: Range, deadline: Millis): Promise<RangeResponse>
  scan(message: Scan, deadline: Millis): Promise<ScanResponse>
  /** Returns the partitions in which any of the `n` replicas may have a live key with this prefix. */
  usedPartitions(prefix: string, n: number): Promise<Partition[]>
  /** Throws if the client is closed. */
  checkOpen(): void
  /** Reads shared memory, which may hold an unacknowledged write. Returns undefined if that is impossible. */
  peek(key: Key): { readonly object: StoredObject | undefined } | undefined
  hash(key: Key): number
  partitionOf(key: Key): Partition
  quorumsOf(bucket: string): Quorums
  /** The prefix of the bucket's internal keys in its current generation. */
  prefixOf(bucket: string): string
  /** Marks a bucket as one that may contain lock versions. Returns undefined if it is marked already. */
  declare(bucket: string): Promise<void> | undefined
  hasIndexes(bucket: string): boolean
  waitlistOf(keys: readonly Key[]): Waitlist | undefined
  count(event: TransactionEvent): void
}

/** `replayed` means that an earlier call with the same ID has committed. */
export type TransactionResult = 'committed' | 'read' | 'replayed'

/** Limits how many of a thread's transactions run at once. */
export interface Admission {
  /** Called when the transaction has joined the queues of its keys. */
  join(ticket: MutexTicket): void
  /** Called when it is first in all of them. Returns false if it must leave its turn to a later one. */
  beginTurn(): boolean
  /** Resolves when the transaction may go ahead, or returns undefined if it may do so at once. */
  enter(): Promise<void> | undefined
  /** Called when an attempt has ended with a conflict, which shows that the nodes respond. */
  noteConflict(): void
  /** Called once the keys are unlocked. The result is undefined if the transaction has failed. */
  leave(result: TransactionResult | undefined): void
}
