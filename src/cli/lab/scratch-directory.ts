// Removes the temporary directory in which a command runs its own clusters.

import { existsSync, rmSync } from 'node:fs'
import { blockThread } from '../../base/system/block-thread.js'

const attemptsMax = 20
const settleMs = 100

export function removeScratch(dir: string): void {
  rmSync(dir, { recursive: true, force: true, maxRetries: 10 })
}

/** Exits after a signal, while nodes may still be starting or writing in `dir`, and removes `dir`. */
export function exitInterrupted(dir: string): never {
  // This listener runs after the one that stops the nodes at their gates (runtime/threads/native-gate.ts).
  process.once('exit', () => {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      try {
        removeScratch(dir)
      } catch {
        // RocksDB's own threads are still creating files.
      }
      // A node that has not reached its gate yet creates its folder again.
      blockThread(settleMs)
      if (!existsSync(dir)) return
    }
  })
  process.exit(130)
}
