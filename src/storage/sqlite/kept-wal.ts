// Keeps SQLite's write-ahead log under a second name while a store is inspected. SQLite ignores all frames
// after a corrupt one, and deletes the log when it closes the database.

import { existsSync, linkSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { renameWithRetry } from '../../base/system/rename.js'

export interface KeptWal {
  /** Call this if the store is intact. */
  discard(): void
  /** Call this if the store is corrupt. Replaying the frames that SQLite has checkpointed is harmless. */
  putBack(): void
}

export function keepWal(dir: string): KeptWal {
  const wal = join(dir, 'rows.sqlite-wal')
  const kept = `${wal}.kept`
  const discard = () => {
    if (existsSync(kept)) rmSync(kept)
  }
  try {
    // Without a log, the second name is kept: it is left from an inspection that was interrupted.
    if (statSync(wal, { throwIfNoEntry: false })?.size) {
      discard()
      linkSync(wal, kept)
    }
  } catch {
    // The store must also open on a full disk, and on a file system without hard links.
  }
  return {
    discard,
    putBack() {
      if (existsSync(kept)) renameWithRetry(kept, wal)
    },
  }
}
