// Removes the temporary directory in which a command runs its own clusters.

import { existsSync, rmSync } from 'node:fs'
import { createSharedMemory } from '../base/system/shared-memory.js'
import { blockUntilWoken } from '../base/system/waking.js'

const attemptsMax = 20
const settleMs = 100

export function removeScratch(dir: string): void {
  rmSync(dir, { recursive: true, force: true, maxRetries: 10 })
}

/** Exits after a signal, while nodes may still be starting or writing in `dir`, and removes `dir`. */
export function exitInterrupted(dir: string): never {
  // This listener runs after the one that stops the nodes at their gates (runtime/threads/native-gate.ts).
  process.once('exit', () => {
    const word = new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      try {
        removeScratch(dir)
      } catch {
        // RocksDB's own threads are still creating files.
      }
      // A store that is being opened in the thread pool creates its path again.
      blockUntilWoken(word, 0, 0, settleMs)
      if (!existsSync(dir)) return
    }
  })
  process.exit(130)
}
