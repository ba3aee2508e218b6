// Returns SQLite's free pages to the file system. Every transaction vacuums a few pages, so this file only
// commits transactions until none are left, and then asks for the checkpoint that truncates the files.

import { type CompactionRun, type Compactor, garbageBytesMin } from '../compaction.js'
import { reportsDiskSpace } from '../free-space.js'
import { garbageRow } from '../meta.js'
import { guarded } from '../native-guard.js'
import type { Connection } from './binding.js'
import { pageBytes } from './row-table.js'

/** A checkpoint blocks the node, so the data must have shrunk by this share of what remains. */
const shrunkShare = 1 / 8
/** SQLite has no such row. An empty batch would go to the redo log instead. */
const noChange = [{ row: garbageRow, value: undefined }]

export class Vacuum implements Compactor {
  constructor(
    private readonly connection: Connection,
    private readonly dir: string,
    private readonly requestCheckpoint: () => void,
  ) {}

  garbageBytes(): number {
    return this.bytesOf('freelist_count')
  }

  async isDue(shrunkBytes: number, isClosing: boolean): Promise<boolean> {
    if (this.garbageBytes() >= garbageBytesMin) return true
    // Closing the database includes a checkpoint.
    return !isClosing && shrunkBytes >= this.bytesOf('page_count') * shrunkShare
  }

  async isWorthwhile(garbageBytes: number): Promise<boolean> {
    return this.isDue(garbageBytes, false)
  }

  async compact(run: CompactionRun): Promise<boolean> {
    if (!(await reportsDiskSpace(this.dir, 0))) return false
    // The loop also ends if a tool has turned `auto_vacuum` off.
    for (let before = Number.POSITIVE_INFINITY; this.bytesOf('page_count') < before;) {
      if (!run.mayContinue()) return false
      before = this.bytesOf('page_count')
      await run.commit(noChange, 'os')
    }
    this.requestCheckpoint()
    await run.commit(noChange, 'disk')
    return true
  }

  private bytesOf(pages: 'freelist_count' | 'page_count'): number {
    return pageBytes * Number(guarded(() => this.connection.prepare(`PRAGMA ${pages}`).get())?.[pages])
  }
}
