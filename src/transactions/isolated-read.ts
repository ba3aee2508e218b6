// Runs a read of several steps, such as a page of a range, so that it sees each transaction whole or not at
// all. It works like a seqlock: the result stands if the bucket's count of unlocks has not changed during the
// read. If the count keeps changing, the read uses a snapshot.
//
// Invariant: a transaction's value becomes visible only through the write that unlocks its key. A client
// counts that write after the commit, and before it sends it. If the count is unchanged, the read has
// therefore seen no transaction that committed after it started.

import type { TransactionPorts } from './ports.js'
import type { Snapshot } from './snapshot.js'

export interface ReadView {
  /** If undefined, the read uses the current objects, and resolves the locks that it meets. */
  readonly snapshot: Snapshot | undefined
  /** Whether the result will be discarded, so that the read can stop early. */
  isOutdated(): boolean
}

/** The first try often fails only because it completes the caller's own last transaction. */
const optimisticTries = 2

/** `read` may run several times, so it must have no side effects. */
export async function readIsolated<R>(
  ports: TransactionPorts,
  bucket: string,
  open: () => Promise<Snapshot>,
  read: (view: ReadView) => Promise<R>,
): Promise<R> {
  for (let tries = 0; tries < optimisticTries; tries++) {
    const view = currentView(ports, bucket)
    const result = await read(view)
    if (!view.isOutdated()) return result
  }
  const snapshot = await open()
  try {
    return await read(snapshotView(snapshot))
  } finally {
    void snapshot.close()
  }
}

function currentView(ports: TransactionPorts, bucket: string): ReadView {
  return { snapshot: undefined, isOutdated: ports.watchUnlocks(bucket) }
}

export function snapshotView(snapshot: Snapshot): ReadView {
  return { snapshot, isOutdated: () => false }
}
