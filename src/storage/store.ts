// The port behind which a node keeps its objects: bytes under ordered names, written in batches. RocksDB, memory and the faulty store
// implement it and pass the same contract suite (test/storage/store-contract.ts).
//
// Callbacks instead of promises: the simulated world decides when a disk answers, and no microtask may interrupt a turn. A callback runs
// exactly once, and never before its call has returned.
// Records of the redo log ('r') are written once, in the order of their names, only walked before the first write of a life, and deleted
// from the first on. So a store may keep them apart (redo-log/logged-store.ts).

/** `os`: in the log, survives kill -9. `disk`: fsynced, survives a power cut. */
export type CommitLevel = 'os' | 'disk'

/** Name of a row: a string with one character for each byte, ordered by its bytes. See row-keys.ts. */
export type RowKey = string

export interface Write {
  readonly row: RowKey
  /** Undefined deletes the row. */
  readonly value: Uint8Array | undefined
}

export interface Row {
  readonly row: RowKey
  readonly value: Uint8Array
}

export type Done = (error: Error | undefined) => void

export interface Store {
  /** Applies all writes in order, or none. Reaches `level` before `done`. */
  commit(writes: readonly Write[], level: CommitLevel, done: Done): void
  /**
   * `values[i]` belongs to `rows[i]`: undefined if the row does not exist, an Error if it cannot be read.
   * `error` is set if the whole call failed.
   */
  read(
    rows: readonly RowKey[],
    done: (error: Error | undefined, values: readonly (Uint8Array | Error | undefined)[]) => void,
  ): void
  /**
   * Rows with `after < row < before` in byte order, or in reverse, `limit` at most. Fewer than `limit` mean
   * that the range has ended. Values of records of the redo log are valid until the next walk.
   */
  walk(
    after: RowKey,
    before: RowKey,
    limit: number,
    done: (error: Error | undefined, rows: readonly Row[]) => void,
    backwards?: boolean,
  ): void
  /** Deletes `from <= row < to`. */
  deleteRange(from: RowKey, to: RowKey, done: Done): void
  /** Closes when all earlier calls have ended. Later calls get an error. */
  close(done: Done): void
}

// Tells from the message of a store's error whether files are damaged or the disk is full.

/** A record, a block or a file is missing, or does not fit its checksum or its length. */
export function isCorruption(error: Error): boolean {
  return damages.test(withoutPaths(error))
}

/** The disk is full, or the user's quota is. */
export function isDiskFull(error: Error): boolean {
  return noRoom.test(withoutPaths(error))
}

/** Paths are chosen by the user, and may contain any word. */
function withoutPaths(error: Error): string {
  return error.message.replace(/\S*[/\\]/g, '')
}

const damages =
  /checksum mismatch|corrupt|bad record|unknown record type|missing start|partial record|error in middle|CURRENT file|file size mismatch|no log_file_number|not an sstable|bad block|file is too short|truncated|MANIFEST-\d+: No such file/i

const noRoom = /\bENOSPC\b|\bEDQUOT\b|no space left on device|quota exceeded/i
