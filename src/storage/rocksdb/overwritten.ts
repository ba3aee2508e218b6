// Detects that a store's manifest is older than its other files, as when `cp -a` or `tar x` has written an
// older copy over its folder. RocksDB would open the old tables, replay the newer write-ahead log on top of
// them, and delete the tables in between.

import type { Ring } from '../../core/ring/ring.js'
import { Inspection, type StoreFile } from '../salvage/inspection.js'
import { numberedFiles } from '../salvage/rocksdb/contents.js'
import { readLog } from '../salvage/rocksdb/log-records.js'
import { findManifest, hasOldManifest, type Manifest } from '../salvage/rocksdb/manifest.js'
import { inspectLogs } from '../salvage/rocksdb/write-ahead-logs.js'

const overwritten = 'an older copy was written over its files'

/** Describes how the store's files are of different ages, if they are. `isClean` comes from its meta row. */
export function findMixedFiles(dir: string, ring: Ring, isClean: boolean): string | undefined {
  const inspection = new Inspection(dir, ring)
  try {
    if (hasOldManifest(inspection)) return overwritten
    const manifest = findManifest(inspection)
    if (manifest === undefined) return undefined
    // A newer copy over an older one leaves obsolete logs behind, which RocksDB ignores.
    const logs = [...numberedFiles(inspection, '.log')].flatMap(([at, file]) =>
      at < manifest.firstLog ? [] : file,
    )
    if (hasLostTable(inspection, manifest, logs[0])) return 'the manifest has lost its last records'
    // A power failure can also cut the earlier log, so a gap proves nothing without a graceful shutdown.
    return isClean && hasGapBetween(inspection, logs) ? overwritten : undefined
  } finally {
    inspection.close()
  }
}

/** RocksDB deletes a log only once the manifest lists the table that replaces it. */
function hasLostTable(inspection: Inspection, manifest: Manifest, log: StoreFile | undefined): boolean {
  const isUnlisted = (number: number) => number >= manifest.firstLog && !manifest.tables.has(number)
  if (log === undefined || ![...numberedFiles(inspection, '.sst').keys()].some(isUnlisted)) return false
  const [first] = readLog(log)
  return first?.kind === 'record' && first.bytes.readUIntLE(0, 6) > manifest.lastSequence + 1
}

/** Whether batches are missing between two write-ahead logs, which reveals a copy of an open store. */
function hasGapBetween(inspection: Inspection, logs: readonly StoreFile[]): boolean {
  if (logs.length < 2) return false
  const known = inspection.faults.length
  Array.from(inspectLogs(inspection, logs, Number.POSITIVE_INFINITY))
  return inspection.faults.length > known
}
