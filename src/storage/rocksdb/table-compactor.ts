// Makes RocksDB discard deleted rows. RocksDB does not know the size of the value that a write replaces, so
// this file adds up the sizes that the node reports, and keeps the sum in a row.
//
// Invariant: a manual compaction runs only when a third of the tables is estimated to be garbage, or a fifth
// on request, which bounds the bytes written per deleted byte. A wrong estimate costs only time or space.

import { isBytes } from '../../base/bytes.js'
import { type CompactionRun, type Compactor, garbageBytesMin } from '../compaction.js'
import { reportsDiskSpace } from '../free-space.js'
import { garbageRow } from '../meta.js'
import { isObjectRow, rowBytes } from '../row-keys.js'
import type { Store, Write } from '../store.js'
import type { Database } from './binding.js'

const garbageShare = 1 / 3
const requestedGarbageShare = 1 / 5
/**
 * The binding cannot cancel a manual compaction, and a key range does not bound its size. A larger store is
 * therefore only flushed. RocksDB then weighs the deletion markers, and compacts on its own threads.
 */
export const manualBytesMax = 512 * 1024 * 1024
/**
 * Sustained writes make RocksDB discard garbage by itself, on average after two write buffers. Beyond that
 * volume, new objects lower the estimate. A shorter run cannot rely on this, as closing cancels compactions.
 */
const decayAfterBytes = 64 * 1024 * 1024
/** This exceeds 1, so that the estimate falls to zero if objects are deleted as fast as they are written. */
const decayPerByte = 2
/** The assumed speed of a manual compaction, which reads all rows and writes the live ones. */
const readBytesPerMs = 512 * 1024
const writtenBytesPerMs = 128 * 1024

export class TableCompactor implements Compactor {
  private garbage = 0
  /** The size of the objects that were written since the store was opened. */
  private writtenBytes = 0

  /** `onSwitch` is called whenever RocksDB may start a new write-ahead log. */
  constructor(
    private readonly database: Database,
    private readonly dir: string,
    private readonly onSwitch: () => void,
  ) {}

  /** Reads the stored estimate. An unreadable row counts as no garbage. */
  load(rows: Pick<Store, 'read'>): Promise<void> {
    return new Promise((resolve) => {
      rows.read([garbageRow], (_error, [value]) => {
        const stored = isBytes(value) ? Number(Buffer.from(value).toString('latin1')) : 0
        if (Number.isSafeInteger(stored) && stored > 0) this.garbage = stored
        resolve()
      })
    })
  }

  garbageBytes(): number {
    return this.garbage
  }

  /** Updates the estimate for a batch. Returns the new value of the garbage row, if it has changed. */
  count(writes: readonly Write[]): Uint8Array | undefined {
    const before = this.garbage
    for (const { row, value, replacedBytes = 0 } of writes) {
      if (replacedBytes > 0) this.garbage += replacedBytes
      else if (value !== undefined && isObjectRow(row)) this.decay(rowBytes(row, value.length))
    }
    return this.garbage === before ? undefined : this.encode()
  }

  private decay(bytes: number): void {
    this.writtenBytes += bytes
    if (this.writtenBytes > decayAfterBytes) this.subtract(decayPerByte * bytes)
  }

  private subtract(bytes: number): void {
    this.garbage = Math.max(0, this.garbage - bytes)
  }

  private encode(): Uint8Array {
    return Buffer.from(String(this.garbage), 'latin1')
  }

  async isDue(shrunkBytes: number, isClosing: boolean): Promise<boolean> {
    if (this.garbage < garbageBytesMin) return false
    const tables = await this.property('live-sst-files-size')
    if (tables > manualBytesMax) return shrunkBytes >= manualBytesMax * garbageShare
    // New writes trigger RocksDB's own compactions, but closing the store cancels those.
    return (isClosing ? this.garbage : shrunkBytes) >= tables * garbageShare
  }

  async isWorthwhile(garbageBytes: number): Promise<boolean> {
    const rows =
      (await this.property('live-sst-files-size')) + (await this.property('cur-size-all-mem-tables'))
    return garbageBytes >= Math.min(rows, manualBytesMax) * requestedGarbageShare
  }

  async compact(run: CompactionRun): Promise<boolean> {
    const { database, garbage } = this
    const unflushed = await this.property('cur-size-all-mem-tables')
    // RocksDB refuses all writes after it has run out of space, so assume that every row is live. A request
    // follows its deletions at once, so their rows are still there.
    const rows = unflushed + (await this.property('live-sst-files-size'))
    const output = Math.min(manualBytesMax, run.isRequested ? Math.max(0, rows - garbage) : rows)
    if (!(await reportsDiskSpace(this.dir, unflushed + output))) return false
    this.onSwitch()
    await database.flush()
    const tables = await this.property('live-sst-files-size')
    const half = Math.ceil(garbage / 2)
    if (tables > manualBytesMax) {
      const isCutShort = (run.isClosing || run.isRequested) && !(await this.awaitOwnCompactions(run))
      // The next few shutdowns wait again, but not all of them.
      this.subtract(isCutShort ? half : garbage)
    } else if (run.isRequested || garbage >= tables * garbageShare) {
      if (!run.mayContinue(tables / readBytesPerMs + Math.max(0, tables - garbage) / writtenBytesPerMs)) {
        // RocksDB's own compactions may use the remaining time, because closing cancels them.
        await this.awaitOwnCompactions(run)
        return false
      }
      // A failure, for example under a quota, restarts the node. Halving first bounds the number of retries.
      this.subtract(half)
      await this.save(run)
      this.onSwitch()
      await database.compactRange()
      this.subtract(garbage - half)
    }
    this.onSwitch()
    // This batch also closes the deleted write-ahead log, whose descriptor would keep its space in use.
    await this.save(run)
    return true
  }

  private save(run: CompactionRun): Promise<void> {
    return run.commit([{ row: garbageRow, value: this.encode() }], 'disk')
  }

  private async awaitOwnCompactions(run: CompactionRun): Promise<boolean> {
    for (; run.mayContinue(); await run.pause()) {
      const pending = await this.property('compaction-pending')
      if (pending + (await this.property('num-running-compactions')) === 0) return true
    }
    return false
  }

  private async property(name: string): Promise<number> {
    return Number(await this.database.getProperty(`rocksdb.${name}`))
  }
}
