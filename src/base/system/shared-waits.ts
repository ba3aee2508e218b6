// Lets threads wait for words of one piece of memory that several processes use. Threads of one process are woken by V8. Each thread that
// waits also marks in shared memory for which words it does, so that a thread of another process knows whose pipe to write to:
//
//     waiting thread: mark, then look at the word          waking thread: change the word, then look at the marks
//
// Invariant: no wake-up is lost, since all four steps are sequentially consistent. One too many is possible: a mark has 32 bits, and
// words share them.
//
// Words of the table: whether other processes use the memory | a mark for each thread | for each thread its kind and its pipe

import { describeMemory, isOpenedMemory } from './shared-memory.js'
import { listenForWakes, PipeWriters, pipeWords } from './wake-pipe.js'
import { wakeWaiters, whenWoken } from './waking.js'

const headerWords = 1
const rowWords = 1 + pipeWords

/** Words of the table of so many threads. */
export function waitWords(threads: number): number {
  return headerWords + threads * (1 + rowWords)
}

/** Call once for new memory, which has the table at `at`. */
export function prepareWaits(memory: SharedArrayBuffer, at: number): void {
  if (describeMemory(memory) !== undefined) new Int32Array(memory, at * 4, 1)[0] = 1
}

interface Wait {
  readonly at: number
  readonly seen: number
  readonly end: () => void
}

export class SharedWaits {
  private readonly words: Int32Array
  private readonly marksAt: number
  private readonly rowsAt: number
  private readonly threads: number
  private readonly thread: number
  /** Undefined while only this process uses the memory. */
  private readonly pipes: PipeWriters | undefined
  /** This thread has the memory from another process. */
  private readonly isRemote: boolean
  private readonly open = new Set<Wait>()
  private stopListening: (() => void) | undefined

  /** `words` begins where the memory does. The table is at `at`, for so many `threads`, of which this is number `thread`. */
  constructor(words: Int32Array, at: number, threads: number, thread: number) {
    this.words = words
    this.marksAt = at + headerWords
    this.rowsAt = this.marksAt + threads
    this.threads = threads
    this.thread = thread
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
      const row = this.rowsAt + thread * rowWords
      if (this.isRemote || words[row] === 1) pipes.wake(row + 1)
    }
  }

  /**
   * Has the event loop call `onWoken` when the word is changed and this thread woken. Undefined: the word is not `seen`, and there is no call.
   * The function that it returns gives up the wait.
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
    const row = this.rowsAt + thread * rowWords
    if (this.stopListening === undefined) {
      words[row] = this.isRemote ? 1 : 0
      this.stopListening = listenForWakes(words, row + 1, () => this.look())
    }
    this.setMark((words[this.marksAt + thread] as number) | mark)
  }

  private setMark(mark: number): void {
    if (this.pipes !== undefined) Atomics.store(this.words, this.marksAt + this.thread, mark)
  }

  /** Another process has woken this thread, for one of these waits or for another reason. */
  private look(): void {
    for (const { at, seen, end } of [...this.open]) {
      if (Atomics.load(this.words, at) === seen) continue
      end()
      // V8 has a wait for this word too, and would keep it until a thread of this process changes the word.
      wakeWaiters(this.words, at)
    }
  }

  /** A thread that has ended waits no more. */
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
