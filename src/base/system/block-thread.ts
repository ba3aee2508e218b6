// A synchronous sleep, for code that cannot await.

import { createSharedMemory } from './shared-memory.js'
import { blockUntilWoken } from './waking.js'

/** Nothing ever wakes a thread that waits on this word. */
let word: Int32Array | undefined

export function blockThread(ms: number): void {
  word ??= new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)
  blockUntilWoken(word, 0, 0, ms)
}
