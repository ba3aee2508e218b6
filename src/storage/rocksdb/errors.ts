// Turns the errors of RocksDB into the errors of a store. The binding reports corruption and I/O errors with
// the same code, so only RocksDB's message can tell them apart.
//
// Invariant: a failure of the environment, such as a limit on open files, is never reported as corruption.

import { messageWithoutPaths, StoreCorruption } from '../store.js'

const corruptionSigns = [
  /corrupt|checksum mismatch|truncated/i,
  // The write-ahead log and the manifest.
  /bad record|unknown record type|missing start|partial record|error in middle|record too small/i,
  /CURRENT file|no log_file_number|MANIFEST-.*: No such file/,
  // Tables.
  /file size mismatch|not an sstable|bad block|bad table magic number|file is too short/i,
]

/** RocksDB says that its manifest "may be corrupted" whenever it cannot open a table, for any reason. */
const environmentSigns = /too many open files|permission denied|not permitted|cannot allocate memory/i

/** Returns a `StoreCorruption` if the error means corrupt files, and otherwise RocksDB's own error. */
export function classify(thrown: Error): Error {
  // The binding wraps the error of a batch.
  const error = thrown.cause instanceof Error ? thrown.cause : thrown
  const text = messageWithoutPaths(error)
  const isCorrupt = !environmentSigns.test(text) && corruptionSigns.some((sign) => sign.test(text))
  return isCorrupt ? new StoreCorruption(error.message) : error
}

export function throwClassified(error: Error): never {
  throw classify(error)
}
