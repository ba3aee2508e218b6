// The store of a node that shares its thread. The thread outlives the node, so it would otherwise run the
// callbacks of a node that has crashed, and an error in one of them would end all nodes of the thread.

import type { Store } from './store.js'

export interface StoreFence {
  /** Once this returns true, no callback runs. */
  readonly hasEnded: () => boolean
  /** Receives what a callback has thrown. */
  readonly fail: (error: Error) => void
}

export function createFencedStore(store: Store, { hasEnded, fail }: StoreFence): Store {
  const fenced =
    <Result extends unknown[]>(done: (...result: Result) => void) =>
    (...result: Result): void => {
      try {
        if (!hasEnded()) done(...result)
      } catch (error) {
        fail(error as Error)
      }
    }
  return {
    commit: (writes, level, done) => store.commit(writes, level, fenced(done)),
    read: (rows, done) => store.read(rows, fenced(done)),
    walk: (after, before, limit, done, backwards) =>
      store.walk(after, before, limit, fenced(done), backwards),
    deleteRange: (from, to, done) => store.deleteRange(from, to, fenced(done)),
    close: (done) => store.close(done),
  }
}
