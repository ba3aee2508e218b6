// Opens a closed store with the tolerant reader, and compares it with its node's high-water file. Only that
// file can tell a log that a power failure has cut from one that has lost fsynced batches.
//
// Invariant: a broken or missing write-ahead log is no fault if the engine recovers every fsynced batch.

import type { Ring } from '../../core/ring/ring.js'
import { type Slot, syncedBatchOf } from '../high-water.js'
import type { Meta } from '../meta.js'
import { rollbackOf } from '../recovery.js'
import { findMixedFiles } from '../rocksdb/overwritten.js'
import { openStoreReader, type ReaderOptions, type StoreReader } from './store-reader.js'

/** `mark` is the last update of the high-water file. */
export async function openJudgedStore(
  folder: string,
  mark: Slot | undefined,
  options: ReaderOptions,
): Promise<StoreReader> {
  const reader = await openRecoverable(folder, mark, options)
  const outdated = whyOutdated(folder, reader.meta, mark, options.ring)
  return outdated === undefined ? reader : openStoreReader(folder, { ...options, outdated })
}

/** Describes how a store went back in time, if it did. A start asks this too, with the engine's `meta`. */
export function whyOutdated(
  folder: string,
  meta: Meta | undefined,
  mark: Slot | undefined,
  ring: Ring,
): string | undefined {
  return (
    findMixedFiles(folder, ring, meta?.clean === true) ??
    rollbackOf({ meta, mayBeEmpty: false }, syncedBatchOf(mark, meta))
  )
}

/** Reads past a break in the log, unless everything behind the break is known to be unsynced. */
export async function openRecoverable(
  folder: string,
  mark: Slot | undefined,
  options: ReaderOptions,
): Promise<StoreReader> {
  const whole = await openStoreReader(folder, options)
  if (!whole.inspection.hasBrokenLog) return whole
  const recovered = await openStoreReader(folder, { ...options, stopsAtBreak: true })
  const { meta } = recovered
  // An old store does not record which batches were fsynced.
  const needed = mark?.synced === 0 ? mark.sequence : syncedBatchOf(mark, meta)
  if (meta === undefined || meta.sequence < needed || recovered.inspection.hasLostBatches)
    whole.reject('the write-ahead log has lost batches that were fsynced')
  // Without the high-water file, only a graceful shutdown explains a missing log.
  else if (needed > 0 || (meta.clean && whole.meta?.sequence === meta.sequence)) return recovered
  return whole
}
