// Lets threads wait on words in a memory region that several processes share. V8 wakes the threads of the
// same process. Each waiting thread also sets a mark in shared memory for the words that it waits on, so that
// a thread in another process knows whose pipe to write to:
//
//     waiting thread: set the mark, then read the word
//     waking thread:  change the word, then read the marks
//
// Invariant: no wake-up is lost, because all four steps are sequentially consistent. Spurious wake-ups are
// possible, because a mark has only 32 bits, which the words share.
//
// The table consists of a flag that says whether other processes use the memory, one mark per thread, and
// then each thread's kind and pipe.

import { describeMemory, isOpenedMemory } from './shared-memory.js'
import { listenForWakes, PipeWriters, pipeWords } from './wake-pipe.js'
import { wakeWaiters, whenWoken } from './waking.js'

const headerWords = 1
const entryWords = 1 + pipeWords

/** Returns the size in words of the table for this many threads. */
export function waitWords(threads: number): number {
  return headerWords + threads * (1 + entryWords)
}

/** Initializes the table at `at`. Call it once for a new region. */
export function prepareWaits(memory: SharedArrayBuffer, at: number): void {
  if (describeMemory(memory) !== undefined) new Int32Array(memory, at * 4, 1)[0] = 1
}

interface Wait {
  readonly at: number
  readonly seen: number
  readonly end: () => void
}

export class SharedWaits {
  private readonly marksAt: number
  private readonly entriesAt: number
  /** Undefined while only this process uses the memory. */
  private readonly pipes: PipeWriters | undefined
  /** Whether this thread mapped the memory from another process. */
  private readonly isRemote: boolean
  private readonly open = new Set<Wait>()
  private stopListening: (() => void) | undefined

  /**
   * `words` must start at the beginning of the region. The table is at `at` and has entries for `threads`
   * threads, of which this one is `thread`.
   */
  constructor(
    private readonly words: Int32Array,
    at: number,
    private readonly threads: number,
    private readonly thread: number,
  ) {
    this.marksAt = at + headerWords
    this.entriesAt = this.marksAt + threads
    this.pipes = words[at] === 1 ? new PipeWriters(words) : undefined
    this.isRemote = isOpenedMemory(words.buffer as SharedArrayBuffer)
  }

  /** Wakes all threads that wait for this word. Change the word first. */
  wake(at: number): void {
    const { words, pipes, marksAt } = this
    wakeWaiters(words, at)
    if (pipes === undefined) return
    const mark = markOf(at)
    for (let thread = 0; thread < this.threads; thread++) {
      if ((Atomics.load(words, marksAt + thread) & mark) === 0 || thread === this.thread) continue
      const entry = this.entriesAt + thread * entryWords
      if (this.isRemote || words[entry] === 1) pipes.wake(entry + 1)
    }
  }

  /**
   * Calls `onWoken` from the event loop once the word has changed and this thread is woken, and returns a
   * function that cancels the wait. If the word no longer equals `seen`, it returns undefined and never calls
   * `onWoken`.
   */
  whenWoken(at: number, seen: number, onWoken: () => void): (() => void) | undefined {
    const { words, open, pipes } = this
    const end = () => {
      if (!open.delete(wait)) return
      if (open.size === 0) this.setMark(0)
      onWoken()
    }
    const wait: Wait = { at, seen, end }
    open.add(wait)
    if (pipes !== undefined) this.listen(markOf(at))
    if (whenWoken(words, at, seen, end)) return () => this.giveUp(wait)
    this.giveUp(wait)
    return undefined
  }

  private giveUp(wait: Wait): void {
    if (this.open.delete(wait) && this.open.size === 0) this.setMark(0)
  }

  private listen(mark: number): void {
    const { words, thread } = this
    const entry = this.entriesAt + thread * entryWords
    if (this.stopListening === undefined) {
      words[entry] = this.isRemote ? 1 : 0
      this.stopListening = listenForWakes(words, entry + 1, () => this.checkWaits())
    }
    this.setMark((words[this.marksAt + thread] as number) | mark)
  }

  private setMark(mark: number): void {
    if (this.pipes !== undefined) Atomics.store(this.words, this.marksAt + this.thread, mark)
  }

  /** Checks the pending waits after another process wakes this thread, possibly for an unrelated reason. */
  private checkWaits(): void {
    for (const { at, seen, end } of [...this.open]) {
      if (Atomics.load(this.words, at) === seen) continue
      end()
      // V8 is also waiting on this word, and would keep that wait until a thread of this process changed it.
      wakeWaiters(this.words, at)
    }
  }

  /** Clears the mark of a thread that has exited. */
  forget(thread: number): void {
    Atomics.store(this.words, this.marksAt + thread, 0)
  }

  close(): void {
    this.setMark(0)
    this.stopListening?.()
    this.pipes?.close()
  }
}

function markOf(at: number): number {
  return 1 << ((at >>> 3) & 31)
}
