// Isolates reads from transactions, so that they see each one whole or not at all. A read is a function of a
// `ReadView`. It first runs like the reader of a seqlock: its result stands if the bucket's state
// (activity.ts) has not changed meanwhile. Otherwise it runs again, and eventually in a snapshot.
// `readIsolated` does that for a whole call, and `Snapshot.step` for each page of a loop.
//
// Invariant: a client changes the bucket's state before it locks a key, and again before it makes a committed
// value visible. If the state is unchanged, the read has seen no transaction that committed after it started.

import type { Activity } from './activity.js'
import type { Snapshot } from './snapshot.js'
import { currentView, type View } from './view.js'

export type ReadView = View<Snapshot>

export interface IsolatedRead<R> {
  /** It may run several times, so it must have no side effects. */
  read(view: ReadView): Promise<R>
  /** Whether the last result is known to be consistent, although its view is outdated. */
  isConsistent?(): boolean
}

/** The caller's own last transaction often spoils two tries, while it unlocks its keys and when it ends. */
const optimisticTries = 3

export async function readIsolated<R>(
  activity: Activity,
  bucket: string,
  open: () => Promise<Snapshot>,
  { read, isConsistent }: IsolatedRead<R>,
): Promise<R> {
  for (let tries = 0; tries < optimisticTries; tries++) {
    const view = currentView(activity, bucket)
    const result = await read(view)
    if (!view.isOutdated() || isConsistent?.()) return result
  }
  const snapshot = await open()
  return snapshot.step(bucket, read).finally(() => snapshot.close())
}
