// The lock table and the snapshot table (transactions/activity.ts), for a client that cannot map them.
//
// Invariants: the holder process applies a change before any request that was sent after it. The copies are
// at least as recent as the last response, so they are recent enough to validate a read or to follow a lock.

import type { ActivityTables, SnapshotEntry } from '../../transactions/activity.js'
import type { Ask, RelayToHolder, TableChanges } from './messages.js'

export interface RelayedActivity extends ActivityTables {
  adopt(changes: TableChanges): void
}

/** `ask` resolves to undefined once the holder process is gone. */
export function relayedActivity(
  post: (message: RelayToHolder) => void,
  ask: (ask: Ask) => Promise<unknown>,
): RelayedActivity {
  const states = new Map<string, number>()
  let snapshots: readonly SnapshotEntry[] = []
  return {
    adopt: (changes) => {
      for (const [bucket, state] of changes.lockStates ?? []) states.set(bucket, state)
      snapshots = changes.snapshots ?? snapshots
    },
    stateOf: (bucket) => states.get(bucket) ?? 0,
    names: () => states.keys(),
    enter: (bucket) => post({ type: 'relay-enter', bucket }),
    leave: (bucket, isUnlocked) => post({ type: 'relay-leave', bucket, isUnlocked }),
    countUnlock: (bucket) => post({ type: 'relay-unlock', bucket }),
    snapshots: () => snapshots,
    register: (entry) => ask({ type: 'open-snapshot', entry }) as Promise<boolean | undefined>,
    unregister: (entry) => post({ type: 'relay-close-snapshot', entry }),
    refresh: async () => (await ask({ type: 'sync' })) === true,
  }
}
