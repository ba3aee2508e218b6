// Checks whether a disk that was full has space again. A quota may refuse space that the file system reports
// as free, so a test file is written. It is unlinked first, so that nothing remains if the process dies.

import { type StatsFs, statfsSync } from 'node:fs'
import { open, statfs, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { blockBytesOf } from '../base/system/block-size.js'

const partBytes = 1024 * 1024
const reserveBytes = 16 * 1024 * 1024

export interface DiskSpace {
  readonly freeBytes: number
  readonly sizeBytes: number
  /** True if the block size is unknown, so both sizes may be far too large. */
  readonly isUncertain?: boolean
}

/** Converts the result of `statfs` for this directory to bytes. */
export function spaceOf(dir: string, stats: StatsFs): DiskSpace {
  const known = blockBytesOf(dir, stats)
  const blockBytes = known ?? stats.bsize
  return {
    freeBytes: stats.bavail * blockBytes,
    sizeBytes: stats.blocks * blockBytes,
    isUncertain: known === undefined,
  }
}

/** Returns the space that the file system reports, which ignores quotas. */
export async function diskSpace(dir: string): Promise<DiskSpace> {
  return spaceOf(dir, await statfs(dir))
}

export function freeDiskBytesSync(dir: string): number {
  return spaceOf(dir, statfsSync(dir)).freeBytes
}

export async function freeDiskBytes(dir: string): Promise<number> {
  return (await diskSpace(dir)).freeBytes
}

/** Whether `bytes` can be written to this directory. */
export async function hasDiskSpace(dir: string, bytes: number): Promise<boolean> {
  try {
    if ((await freeDiskBytes(dir)) < bytes) return false
    await writeProbe(dir, bytes)
    return true
  } catch {
    return false
  }
}

/**
 * Whether optional work may use `bytes` and still leave a reserve. It writes nothing, so it misses quotas.
 */
export function reportsDiskSpace(dir: string, bytes: number): Promise<boolean> {
  return freeDiskBytes(dir).then(
    (free) => free >= bytes + reserveBytes,
    () => false,
  )
}

/** Writes `bytes` to a temporary file in this directory. Rejects with the system's error. */
export async function writeProbe(dir: string, bytes: number): Promise<void> {
  const path = join(dir, 'room')
  const file = await open(path, 'w', 0o600)
  try {
    await unlink(path)
    const part = Buffer.alloc(Math.min(partBytes, bytes))
    for (let written = 0; written < bytes;) written += (await file.write(part)).bytesWritten
    await file.datasync()
  } finally {
    await file.close()
  }
}
