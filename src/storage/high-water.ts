// The high-water file records the last batch that a node has acknowledged, outside its store. A store that
// opens with an earlier batch has lost data (recovery.ts). Each update is a single write, so it survives kill
// -9, unless the file is being fsynced, in which case the write is deferred until afterwards.
//
// No acknowledgement depends on the file, so it is fsynced rarely (`syncBehind`), and in libuv's pool, which
// commits bypass. After a power failure, the file cannot reveal the loss of batches that followed its last
// fsync. The other nodes still remember those.
//
// The kernel may write an update to disk before the batch that it names. If the power fails at that moment,
// the node compares all its objects with its peers. Only the loss of an fsynced batch counts as damage.
//
// On a copy-on-write file system, even an overwrite needs space. An update that finds none is dropped, so
// that the node keeps serving reads. The file then names an earlier batch, as it may after a power failure.
//
// The file has two slots that are written alternately, each with a checksum and in its own disk sector.
//
// Invariants: the slot with the higher sequence number is never overwritten, so a torn write loses only one
// update. The file is empty only while no incarnation of the node has written to its store.

import {
  closeSync,
  constants,
  existsSync,
  fdatasync,
  fstatSync,
  openSync,
  readSync,
  statSync,
  writeSync,
} from 'node:fs'
import { crc32 } from 'node:zlib'
import { RingspunError } from '../base/errors.js'
import type { Incarnation, Millis } from '../base/units.js'
import { poolIo, syncFile } from './file-io.js'
import type { Meta } from './meta.js'
import { nameCheck } from './name-check.js'
import { isDiskFull } from './store.js'

export interface HighWaterFile {
  /** The last valid update from earlier incarnations, if there is one. */
  readonly last: Slot | undefined
  /** True if the file did not exist. The caller must then fsync the directory. */
  readonly wasMissing: boolean
  /** True if the file was created with the cluster, and no incarnation has written to it. */
  readonly isUnused: boolean
  /**
   * Records a batch, which takes microseconds. The update is in the page cache when this returns, or after
   * the current fsync. `isOnDisk` is true if the batch and all earlier ones are fsynced.
   */
  note(incarnation: Incarnation, sequence: number, isOnDisk?: boolean): void
  /** Fsyncs the file. Used for graceful shutdown. */
  sync(): Promise<void>
  /**
   * Call this once a second. If `isDue` is true or `lagBatchesMax` is reached, it fsyncs the file in the
   * background, right after the next update for a batch that is on disk. This fsync therefore never persists
   * the number of a batch that a power failure can still lose. Throws the error of an earlier fsync.
   */
  syncBehind(isDue?: boolean): void
  /** Resolves to false if the file or a parent folder was deleted, renamed or replaced. */
  isInPlace(): Promise<boolean>
  close(): void
}

export interface Slot {
  readonly incarnation: Incarnation
  readonly sequence: number
  /** The last batch that was fsynced, or 0 if an earlier release wrote the slot. See `syncedBatchOf`. */
  readonly synced: number
}

/** The file's name in the node's directory. */
export const highWaterFile = 'high-water'
/**
 * How often an fsync is due. Linux writes a dirty page back after 30 seconds, even if it names a batch that
 * is not on disk yet, so the interval is shorter than that.
 */
export const highWaterSyncEveryMs: Millis = 20_000
/** After this many fsynced batches, one more fsync costs little, so it may run before it is due. */
export const lagBatchesMax = 64
/**
 * Incarnation (f64), sequence (f64), CRC-32 of both (u32), last fsynced batch (f64), CRC-32 of the three
 * numbers (u32); little-endian. Earlier releases read and write only the first three fields.
 */
const slotBytes = 32
const shortSlotBytes = 20
/** No disk has sectors larger than this. */
const secondSlotAt = 4096
/** These flags create a missing file, but never truncate an existing one. */
const openFlags = constants.O_RDWR | constants.O_CREAT

/** Creates the file for a node that has never started. The caller fsyncs the directory. */
export function createHighWater(path: string): void {
  explained(path, () => closeSync(openSync(path, openFlags, 0o600)))
}

export function openHighWater(path: string): HighWaterFile {
  return explained(path, () => open(path))
}

/** Returns the last valid update, without creating or changing the file. */
export function readHighWater(path: string): Slot | undefined {
  if (!existsSync(path)) return undefined
  const file = openSync(path, 'r')
  try {
    const slots = [0, secondSlotAt].flatMap((position) => readSlot(file, position) ?? [])
    return slots.sort((a, b) => b.sequence - a.sequence)[0]
  } finally {
    closeSync(file)
  }
}

/** Returns `HighWaterFile.isUnused` without opening the file. */
export function isHighWaterUnused(path: string): boolean {
  return existsSync(path) && statSync(path).size === 0
}

/** Returns a batch that is known to have been fsynced. A store that ends before it is corrupt. */
export function syncedBatchOf(slot: Slot | undefined, meta: Meta | undefined): number {
  if (slot === undefined || meta === undefined) return slot?.synced ?? 0
  // In every release, an incarnation fsyncs its first batch before the file names that incarnation.
  const missesIncarnation = slot.sequence > meta.sequence && slot.incarnation !== meta.incarnation
  return Math.max(slot.synced, missesIncarnation ? meta.sequence + 1 : 0)
}

function explained<T>(path: string, task: () => T): T {
  try {
    return task()
  } catch (error) {
    const reason = `${path} cannot be opened: ${(error as Error).message}`
    throw new RingspunError('storage-unavailable', reason, { path }, error)
  }
}

function open(path: string): HighWaterFile {
  const isMissing = !existsSync(path)
  const file = openSync(path, openFlags, 0o600)
  const isUnused = !isMissing && isHighWaterUnused(path)
  const [first, second] = [readSlot(file, 0), readSlot(file, secondSlotAt)]
  const firstIsLast = first !== undefined && (second === undefined || first.sequence >= second.sequence)
  let position = firstIsLast ? secondSlotAt : 0
  const slot = Buffer.alloc(slotBytes)
  const body = slot.subarray(0, 16)
  const synced = slot.subarray(20, 28)
  const last = firstIsLast ? first : second
  slot.writeDoubleLE(last?.synced ?? 0, 20)
  if (isMissing) {
    // The file may have been lost along with the store. Later incarnations must not mistake it for unused.
    slot.writeUInt32LE(crc32(body), 16)
    writeSync(file, slot, 0, slotBytes, secondSlotAt)
  }
  const stillHasName = nameCheck(file, path)
  let isSyncWanted = false
  let lagBatches = 0
  let isSyncing = false
  /** True if an update is waiting for the current fsync, which must not include it. */
  let hasLateNote = false
  let isClosed = false
  /** `syncBehind` throws it. Thrown from a callback, it would end all nodes of the thread. */
  let failure: unknown
  const write = () => {
    hasLateNote = false
    if (writeSlot(file, slot, position)) position = secondSlotAt - position
  }
  const syncNow = () => {
    isSyncWanted = false
    lagBatches = 0
    isSyncing = true
    fdatasync(file, (error) => {
      isSyncing = false
      if (isClosed) return
      if (error !== null && !isDiskFull(error)) failure = error
      try {
        if (hasLateNote) write()
      } catch (thrown) {
        failure = thrown
      }
    })
  }
  return {
    last,
    wasMissing: isMissing,
    isUnused,
    note(incarnation, sequence, isOnDisk = false) {
      slot.writeDoubleLE(incarnation, 0)
      slot.writeDoubleLE(sequence, 8)
      slot.writeUInt32LE(crc32(body), 16)
      if (isOnDisk) slot.writeDoubleLE(sequence, 20)
      slot.writeUInt32LE(crc32(synced, slot.readUInt32LE(16)), 28)
      if (isSyncing && !isOnDisk) hasLateNote = true
      else write()
      if (isOnDisk) lagBatches++
      if (isOnDisk && isSyncWanted && !isSyncing) syncNow()
    },
    sync: () => syncFile(poolIo, file),
    syncBehind(isDue = true) {
      if (failure !== undefined) throw failure
      isSyncWanted ||= isDue || lagBatches >= lagBatchesMax
    },
    isInPlace: async () => isClosed || (await stillHasName()) || isClosed,
    close() {
      if (hasLateNote) write()
      isClosed = true
      closeSync(file)
    },
  }
}

/** Returns false if the disk is full. The first update must succeed, because an empty file means "unused". */
function writeSlot(file: number, slot: Buffer, position: number): boolean {
  try {
    writeSync(file, slot, 0, slotBytes, position)
    return true
  } catch (error) {
    if (!isDiskFull(error as Error) || fstatSync(file).size === 0) throw error
    return false
  }
}

function readSlot(file: number, position: number): Slot | undefined {
  const slot = Buffer.alloc(slotBytes)
  if (readSync(file, slot, 0, slotBytes, position) < shortSlotBytes) return undefined
  if (slot.readUInt32LE(16) !== crc32(slot.subarray(0, 16))) return undefined
  const sequence = slot.readDoubleLE(8)
  const isExtended = slot.readUInt32LE(28) === crc32(slot.subarray(20, 28), slot.readUInt32LE(16))
  return {
    incarnation: slot.readDoubleLE(0),
    sequence,
    synced: isExtended ? slot.readDoubleLE(20) : 0,
  }
}
