// Checks a store before it is opened for writing. A writable open destroys evidence: RocksDB deletes the rest
// of a corrupt log and the tables that its manifest does not list, and the redo log deletes unused files.
// The check reads the logs but not the tables, whose corruption is found when they are used.

import { join } from 'node:path'
import type { Ring } from '../../core/ring/ring.js'
import { type Slot, syncedBatchOf } from '../../storage/high-water.js'
import { hasStore, objectsFolder } from '../../storage/missing-store.js'
import { rollbackOf } from '../../storage/recovery.js'
import { hasGapBetweenLogs, hasOldManifest } from '../../storage/rocksdb/overwritten.js'
import { keepWal } from '../../storage/sqlite/kept-wal.js'
import { isCorruption } from '../../storage/store.js'
import { closeStore, openReadOnly, readMeta, type StoreOptions } from './open-store.js'

export interface StoreFault {
  readonly reason: string
  /** True if a whole batch is known to be lost, so that any row may be out of date. */
  readonly isOutdated: boolean
}

const outdated = (reason: string): StoreFault => ({ reason, isOutdated: true })

/** `dir` is the node's directory, and `mark` is the last update of its high-water file. */
export async function inspectStore(
  dir: string,
  options: StoreOptions,
  mark: Slot | undefined,
  ring: Ring,
): Promise<StoreFault | undefined> {
  const folder = join(dir, objectsFolder)
  if (!hasStore(dir)) return outdated('the store is missing')
  const wal = options.kind === 'sqlite' ? keepWal(folder) : undefined
  const fault = await findFault(dir, options, mark, ring)
  if (fault === undefined) wal?.discard()
  else wal?.putBack()
  return fault
}

async function findFault(
  dir: string,
  options: StoreOptions,
  mark: Slot | undefined,
  ring: Ring,
): Promise<StoreFault | undefined> {
  const lostBatches = new Error('its logs have lost batches that were fsynced')
  const overwritten = outdated('an older copy was written over its files')
  const folder = join(dir, objectsFolder)
  const isRocksDB = options.kind === 'rocksdb'
  try {
    if (isRocksDB && hasOldManifest(folder)) return overwritten
    const store = await openReadOnly(dir, { ...options, stopsAtCorruption: true }, lostBatches)
    const meta = await readMeta(store).finally(() => closeStore(store))
    if (isRocksDB && meta?.clean && hasGapBetweenLogs(folder, ring)) return overwritten
    const rollback = rollbackOf({ meta, mayBeEmpty: false }, syncedBatchOf(mark, meta))
    if (rollback !== undefined) return outdated(rollback)
    // An earlier release did not record whether the lost batches were fsynced. A strict open accepts the torn
    // tail that a power failure leaves, and throws if the log is corrupt elsewhere.
    if (isRocksDB && mark?.synced === 0 && (meta?.sequence ?? 0) < mark.sequence)
      await closeStore(await openReadOnly(dir, options, lostBatches))
    return undefined
  } catch (error) {
    if (error === lostBatches) return outdated(lostBatches.message)
    // The writable open explains the failures of the environment, such as missing permissions.
    return isCorruption(error as Error) ? { reason: (error as Error).message, isOutdated: false } : undefined
  }
}
