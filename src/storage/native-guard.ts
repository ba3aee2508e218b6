// Marks the native calls of the stores, so that a node's thread is terminated only between them
// (runtime/threads/native-gate.ts).

export interface NativeGuard {
  enter(): void
  leave(): void
  /** Keeps the thread running until `release`. Returns false if it is about to be terminated. */
  hold(): boolean
  release(): void
}

/** The guard of this thread. Only the threads of nodes have one. */
export let guard: NativeGuard | undefined

/** Call it before the thread opens a store. */
export function guardNativeCalls(given: NativeGuard): void {
  guard = given
}

/** Runs synchronous native calls under the guard. Calls must not be nested. */
export function guarded<T>(calls: () => T): T {
  guard?.enter()
  try {
    return calls()
  } finally {
    guard?.leave()
  }
}
