// Removes what dead clients have left behind: it completes their committed transactions, and deletes their
// records, markers and images. The owning thread sweeps when the cluster opens, and every few seconds.
// Reads and writes do not depend on it, but watchers get their events only when a key is completed.
//
// Invariant: a record is deleted only after its keys are complete, and after this sweeper has known it for
// longer than the commit window. No clock can therefore make it disappear while its owner still needs it.

import type { Millis } from '../base/units.js'
import { recordsBucket, snapshotsBucket } from './ports.js'
import { commitWindowMs, deleteRecord, readRecord } from './records.js'
import { markerTag, snapshotKey } from './snapshot-keys.js'
import type { Transactions } from './transactions.js'

export const sweepEveryMs: Millis = 5_000
const timeoutMs: Millis = 10_000
const keptMs: Millis = 1.5 * commitWindowMs

export class Sweeper {
  /** When each record or marker was first listed. */
  private known = new Map<string, Millis>()

  constructor(private readonly transactions: Transactions) {}

  /** Rejects if the nodes are unavailable. The next sweep starts over. */
  async sweep(): Promise<void> {
    const { ports, keys, resolver, snapshots } = this.transactions
    const listed = new Map<string, Millis>()
    for await (const transactions of keys.list(recordsBucket, '', timeoutMs)) {
      for (const each of transactions) listed.set(each, this.known.get(each) ?? ports.now())
      await Promise.allSettled(transactions.map((each) => this.sweepRecord(each, listed.get(each) as Millis)))
    }
    for await (const markers of keys.list(snapshotsBucket, markerTag, timeoutMs)) {
      for (const each of markers) listed.set(each, this.known.get(each) ?? ports.now())
      const abandoned = markers.filter((each) => this.isOld(listed.get(each) as Millis)).map(snapshotKey)
      await Promise.allSettled(
        abandoned.map((key) => resolver.readAfterWaiting(key, ports.now() + timeoutMs)),
      )
    }
    this.known = listed
    await snapshots.purge(timeoutMs)
  }

  private async sweepRecord(transaction: string, knownSince: Millis): Promise<void> {
    const { ports, keys, resolver } = this.transactions
    const deadline = ports.now() + timeoutMs
    // The age is taken first, so that the owner cannot replace the record between the read and the deletion.
    const isOld = this.isOld(knownSince)
    const record = await readRecord(keys, transaction, deadline)
    if (record === undefined) return
    await Promise.all(
      [...record.writes.keys()].map((key) => resolver.complete(key, transaction, record, deadline)),
    )
    if (isOld) await deleteRecord(keys, transaction, deadline)
  }

  private isOld(knownSince: Millis): boolean {
    return this.transactions.ports.now() - knownSince > keptMs
  }
}
