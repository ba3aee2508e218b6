// Wake-ups between simulated threads: `Atomics.waitAsync` within a process, and pipes between processes.
//
// Invariant: as in V8, `Atomics.notify` reaches no other process, because each process has its own buffer
// object for a region that it has mapped.

import { currentThread, perSystem, type Thread } from './thread.js'

class Wakes {
  /** Each thread's listeners, in the order in which the threads opened their pipes. */
  readonly pipes: { readonly thread: Thread; readonly listeners: Set<() => void> }[] = []
  private readonly waiters = new Map<ArrayBufferLike, Map<number, (() => void)[]>>()

  waitersOf(words: Int32Array, at: number): (() => void)[] {
    const byOffset = this.waiters.getOrInsertComputed(words.buffer, () => new Map())
    return byOffset.getOrInsertComputed(words.byteOffset + at * 4, () => [])
  }
}

const wakes = perSystem(() => new Wakes())

/** Replaces the members of `Atomics` that involve time. */
export const waits = {
  /** Another thread cannot run during an event, so the pause starts when this event ends. */
  wait(words: Int32Array, at: number, seen: number, ms: number | undefined): void {
    if (words[at] !== seen) return
    if (ms === undefined) throw new Error('a simulated thread cannot block without a time limit')
    currentThread().pause(ms)
  },
  waitAsync(words: Int32Array, at: number, seen: number) {
    if (words[at] !== seen) return { async: false, value: 'not-equal' }
    const thread = currentThread()
    const value = new Promise((resolve) => {
      wakes()
        .waitersOf(words, at)
        .push(() => thread.post(thread.latency(), () => resolve('ok')))
    })
    return { async: true, value }
  },
  notify(words: Int32Array, at: number): void {
    for (const wake of wakes().waitersOf(words, at).splice(0)) wake()
  },
}

/** Replaces the function of this name in src/base/system/wake-pipe.ts. */
export function listenForWakes(words: Int32Array, at: number, onWake: () => void): () => void {
  const thread = currentThread()
  const { pipes } = wakes()
  const known = pipes.findIndex((pipe) => pipe.thread === thread) + 1
  const number = known || pipes.push({ thread, listeners: new Set() })
  words[at] = number
  pipes[number - 1]?.listeners.add(onWake)
  return () => pipes[number - 1]?.listeners.delete(onWake)
}

/** Replaces the class of this name in src/base/system/wake-pipe.ts. */
export class PipeWriters {
  constructor(private readonly words: Int32Array) {}

  wake(at: number): void {
    const pipe = wakes().pipes[(this.words[at] as number) - 1]
    pipe?.thread.post(pipe.thread.latency(), () => {
      for (const listener of [...pipe.listeners]) listener()
    })
  }

  close(): void {}
}
