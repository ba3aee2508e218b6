// Renames a file or a directory. Windows refuses that while another process has the source or the target
// open, as virus scanners and indexers do for a moment after every write, so there the rename is retried.

import { renameSync } from 'node:fs'
import { blockThread } from './block-thread.js'

const sharingViolations: readonly unknown[] = ['EPERM', 'EBUSY', 'EACCES']
/** The pauses between attempts: two seconds in total. */
const pausesMs = [1, 4, 15, 30, 50, 100, 200, 400, 400, 400, 400]

/** Like `renameSync`. On Windows it may block this thread for up to two seconds. */
export function renameWithRetry(from: string, to: string): void {
  for (const pauseMs of process.platform === 'win32' ? pausesMs : []) {
    try {
      return renameSync(from, to)
    } catch (error) {
      if (!sharingViolations.includes((error as NodeJS.ErrnoException).code)) throw error
    }
    blockThread(pauseMs)
  }
  renameSync(from, to)
}
