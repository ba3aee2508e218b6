// The memory of one holder process in a run with transactions: the real tables and the real snapshot keeper.
// A change of holder replaces all of it, while the clients live on and attach again after a delay.

import { assert } from '../../../dist/base/assert.js'
import type { NodeId } from '../../../dist/base/units.js'
import { threadsMax } from '../../../dist/core/protocol/address.js'
import { createLockTable, LockTable } from '../../../dist/runtime/shared/lock-table.js'
import { type ActivityMemory, sharedActivity } from '../../../dist/runtime/shared/shared-activity.js'
import { createSnapshotTable, SnapshotTable } from '../../../dist/runtime/shared/snapshot-table.js'
import { type KeeperPorts, type ListedReader, SnapshotKeeper } from '../../../dist/runtime/snapshot-keeper.js'
import type { ActivityTables, Resumption } from '../../../dist/transactions/activity.js'

export interface SimulatedAttachment {
  readonly tables: ActivityTables
  isAttached(): boolean
  resume(request: Resumption): Resumption
  detach(mayReturn: boolean): void
}

export class SimulatedHolder {
  readonly locks: LockTable
  readonly keeper: SnapshotKeeper
  private readonly memory: ActivityMemory = { locks: createLockTable(), snapshots: createSnapshotTable() }
  private readonly attachments = new Map<NodeId, SimulatedAttachment>()
  private listed: readonly ListedReader[] = []

  /** It ends all attachments of the `previous` holder, as if that had been killed. */
  constructor(buckets: readonly string[], ports: Omit<KeeperPorts, 'store'>, previous?: SimulatedHolder) {
    previous?.attachments.clear()
    this.locks = new LockTable(this.memory.locks)
    for (const bucket of buckets) this.locks.add(bucket, previous !== undefined)
    const store = (readers: readonly ListedReader[]) => {
      this.listed = readers
      return true
    }
    const table = new SnapshotTable(this.memory.snapshots)
    this.keeper = new SnapshotKeeper(table, { ...ports, store }, previous?.listed ?? [])
  }

  attach(pid: number): SimulatedAttachment {
    let thread = 1
    while (this.attachments.has(thread)) thread++
    assert(thread < threadsMax, 'a run has fewer clients than a cluster has threads')
    const isAttached = () => this.attachments.get(thread) === attachment
    const attachment: SimulatedAttachment = {
      tables: sharedActivity(this.memory, thread, isAttached),
      isAttached,
      resume: (request) => this.keeper.resume(thread, pid, request),
      detach: (mayReturn) => {
        if (!isAttached()) return
        this.attachments.delete(thread)
        this.locks.abandonAllOf(thread)
        this.keeper.detach(thread, mayReturn)
      },
    }
    this.attachments.set(thread, attachment)
    return attachment
  }
}
