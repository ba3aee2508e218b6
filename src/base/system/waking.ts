// Waits on words of shared memory, and wakes the waiting threads. A waiter passes the value that it last saw,
// and does not wait if the word has already changed. No wake-up is therefore lost between the check and the
// wait.

/** Wakes all threads that wait for this word. Change the word first. */
export function wakeWaiters(words: Int32Array, at: number): void {
  Atomics.notify(words, at)
}

/** Blocks this thread until it is woken or `msMax` elapses. Returns immediately if the word is not `seen`. */
export function blockUntilWoken(words: Int32Array, at: number, seen: number, msMax?: number): void {
  Atomics.wait(words, at, seen, msMax)
}

/**
 * Calls `onWoken` from the event loop when this thread is woken. If the word no longer equals `seen`, it
 * returns false and never calls `onWoken`. Such a wait wakes the event loop but does not
 * keep it alive.
 */
export function whenWoken(words: Int32Array, at: number, seen: number, onWoken: () => void): boolean {
  const wait = Atomics.waitAsync(words, at, seen)
  if (wait.async) wait.value.then(onWoken)
  return wait.async
}
