// One thread's access to the lock table and the snapshot table (transactions/activity.ts).
//
// Invariant: a thread that has detached changes no entry, because another one may have its number by now.

import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import type { ActivityTables, SnapshotEntry } from '../../transactions/activity.js'
import { LockTable } from './lock-table.js'
import { SnapshotTable } from './snapshot-table.js'

export interface ActivityMemory {
  /** Which buckets may contain the locks of transactions (lock-table.ts). */
  readonly locks: SharedArrayBuffer
  /** The open snapshots (snapshot-table.ts). */
  readonly snapshots: SharedArrayBuffer
}

export interface SharedActivity extends ActivityTables {
  register(entry: SnapshotEntry): boolean | undefined
}

export function sharedActivity(
  memory: ActivityMemory,
  thread: NodeId,
  isAttached: () => boolean,
): SharedActivity {
  const locks = new LockTable(memory.locks)
  const snapshots = new SnapshotTable(memory.snapshots)
  const register = (entry: SnapshotEntry): boolean | undefined => {
    const isAdded = isAttached() && snapshots.add(thread, entry, limits.snapshotsMax)
    // The next holder may have taken over just before the entry was added.
    return isAttached() ? isAdded : undefined
  }
  return {
    stateOf: (bucket) => locks.stateOf(bucket),
    names: () => locks.names(),
    enter: (bucket) => isAttached() && locks.enter(bucket, thread),
    leave: (bucket, isUnlocked) => isAttached() && locks.leave(bucket, thread, isUnlocked),
    countUnlock: (bucket) => locks.countEvent(bucket),
    snapshots: () => snapshots.entries(),
    register,
    unregister: (entry) => isAttached() && snapshots.remove(thread, entry),
    refresh: isAttached,
  }
}
