// Flushes the memtable of a small store before it is full. A memtable and its write-ahead log keep every
// version and deletion, so they would grow to the size of a write buffer even if hardly any data is live. The
// binding cannot change that size while the store is open, and a large store needs large buffers.

import { systemNow } from '../../base/system/real-time.js'
import type { Write } from '../store.js'
import type { Database } from './binding.js'

const bytesMin = 2 * 1024 * 1024
/** A memtable may grow to this share of the tables, which bounds the additional compactions. */
const tableShare = 1 / 8
const checkEveryMs = 15_000
/** More than this between two checks is a bulk load, for which small tables would only add compactions. */
const bytesMax = 8 * 1024 * 1024
const rowOverheadBytes = 32

export class EarlyFlush {
  private bytes = 0
  private checkedAt: number
  /** The database must not be closed until this has resolved. */
  running: Promise<void> | undefined

  /** `onSwitch` is called before RocksDB is made to start a new write-ahead log. */
  constructor(
    private readonly database: Database,
    private readonly onSwitch: () => void,
    private readonly now: () => number = systemNow,
  ) {
    this.checkedAt = now()
  }

  noteWritten(writes: readonly Write[]): void {
    for (const { row, value } of writes) this.bytes += rowOverheadBytes + row.length + (value?.length ?? 0)
    if (this.bytes < bytesMin || this.running !== undefined) return
    if (Math.abs(this.now() - this.checkedAt) < checkEveryMs) return
    const isBulkLoad = this.bytes > bytesMax
    this.bytes = 0
    this.checkedAt = this.now()
    if (isBulkLoad) return
    const ended = () => {
      this.running = undefined
    }
    // After a failed flush, RocksDB fails the next write with the same error.
    this.running = this.flushIfLarge().then(ended, ended)
  }

  private async flushIfLarge(): Promise<void> {
    const sizeOf = async (name: string) => Number(await this.database.getProperty(`rocksdb.${name}`))
    if ((await sizeOf('cur-size-active-mem-table')) < (await sizeOf('live-sst-files-size')) * tableShare)
      return
    this.onSwitch()
    await this.database.flush()
  }
}
