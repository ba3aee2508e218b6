// Detects that an older copy of a store was written over its folder, as `cp -a` and `tar x` do. RocksDB would
// open the old tables, replay the newer write-ahead log on top of them, and delete the tables in between.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Ring } from '../../core/ring/ring.js'
import { Inspection } from '../salvage/inspection.js'
import { findManifest } from '../salvage/rocksdb/manifest.js'
import { inspectLogs } from '../salvage/rocksdb/write-ahead-logs.js'

/**
 * Whether batches are missing between two write-ahead logs, which reveals a copy of an open store. Call it
 * only after a graceful shutdown, because a power failure can also cut the earlier log.
 */
export function hasGapBetweenLogs(dir: string, ring: Ring): boolean {
  const inspection = new Inspection(dir, ring)
  try {
    const names = inspection.list().filter((name) => /^\d+\.log$/.test(name))
    if (names.length < 2) return false
    names.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
    // A newer copy over an older one leaves obsolete logs behind, which RocksDB ignores.
    const firstLog = findManifest(inspection)?.firstLog ?? 0
    const logs = names.flatMap((name) => (Number.parseInt(name, 10) < firstLog ? [] : inspection.file(name)))
    const known = inspection.faults.length
    Array.from(inspectLogs(inspection, logs, Number.POSITIVE_INFINITY))
    return inspection.faults.length > known
  } finally {
    inspection.close()
  }
}

/** Whether CURRENT is older than the last time that the store was opened. */
export function hasOldManifest(dir: string): boolean {
  if (!existsSync(join(dir, 'CURRENT'))) return false
  const current = Number(/^MANIFEST-(\d+)\n$/.exec(readFileSync(join(dir, 'CURRENT'), 'latin1'))?.[1])
  const names = readdirSync(dir)
  const numbersOf = (pattern: RegExp) => names.flatMap((name) => pattern.exec(name)?.[1] ?? []).map(Number)
  // An open writes a manifest, then CURRENT, and then an options file. A crash can leave a manifest that is
  // newer than CURRENT, but not the options file that follows it.
  const lastOptions = Math.max(...numbersOf(/^OPTIONS-(\d+)$/))
  return numbersOf(/^MANIFEST-(\d+)$/).some((manifest) => manifest > current && manifest < lastOptions)
}
