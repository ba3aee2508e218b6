// Checks a store before it is opened for writing. A writable open destroys evidence: RocksDB deletes the rest
// of a corrupt log and the tables that its manifest does not list, and the redo log deletes unused files.
// The check reads the logs but not the tables, whose corruption is found when they are used. It only
// notices faults: the survey that follows determines the gaps (store-verdict.ts).

import { join } from 'node:path'
import type { Ring } from '../../core/ring/ring.js'
import type { Slot } from '../../storage/high-water.js'
import { hasStore, objectsFolder } from '../../storage/missing-store.js'
import { findMixedFiles } from '../../storage/rocksdb/overwritten.js'
import { whyOutdated } from '../../storage/salvage/judged-store.js'
import { keepWal } from '../../storage/sqlite/kept-wal.js'
import { isCorruption } from '../../storage/store.js'
import { closeStore, openReadOnly, readMeta, type StoreOptions } from './open-store.js'

/** Describes the store's fault. `dir` is the node's directory, and `mark` comes from its high-water file. */
export async function inspectStore(
  dir: string,
  options: StoreOptions,
  mark: Slot | undefined,
  ring: Ring,
): Promise<string | undefined> {
  const folder = join(dir, objectsFolder)
  if (!hasStore(dir)) return 'the store is missing'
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
): Promise<string | undefined> {
  const lostBatches = new Error('its logs have lost batches that were fsynced')
  const folder = join(dir, objectsFolder)
  const isRocksDB = options.kind === 'rocksdb'
  try {
    const store = await openReadOnly(dir, { ...options, stopsAtCorruption: true }, lostBatches)
    const meta = await readMeta(store).finally(() => closeStore(store))
    const outdated = whyOutdated(folder, meta, mark, ring)
    if (outdated !== undefined) return outdated
    // An earlier release did not record whether the lost batches were fsynced. A strict open accepts the torn
    // tail that a power failure leaves, and throws if the log is corrupt elsewhere.
    if (isRocksDB && mark?.synced === 0 && (meta?.sequence ?? 0) < mark.sequence)
      await closeStore(await openReadOnly(dir, options, lostBatches))
    return undefined
  } catch (error) {
    const isFault = error === lostBatches || isCorruption(error as Error)
    // The writable open explains the failures of the environment, such as missing permissions.
    return isFault ? (findMixedFiles(folder, ring, false) ?? (error as Error).message) : undefined
  }
}
