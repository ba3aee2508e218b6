// Waits for words of shared memory, and wakes the threads that wait. A waiting thread names the value that it has seen: when
// the word has changed already, it does not wait. So no wake-up is lost between the look and the wait.

/** Wakes all threads that wait for this word. Change the word first. */
export function wakeWaiters(words: Int32Array, at: number): void {
  Atomics.notify(words, at)
}

/** Blocks this thread until it is woken or `msMax` are over; returns at once when the word is not `seen`. */
export function blockUntilWoken(words: Int32Array, at: number, seen: number, msMax?: number): void {
  Atomics.wait(words, at, seen, msMax)
}

/**
 * Has the event loop call `onWoken` when this thread is woken. False: the word is not `seen`, and there is no call.
 * On Node 20 to 26 such a wait wakes the event loop but does not keep it alive.
 */
export function whenWoken(words: Int32Array, at: number, seen: number, onWoken: () => void): boolean {
  const wait = Atomics.waitAsync(words, at, seen)
  if (wait.async) wait.value.then(onWoken)
  return wait.async
}
