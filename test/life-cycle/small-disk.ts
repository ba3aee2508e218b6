// A small file system that a test can fill. Mounting it needs root on Linux.

import { spawnSync } from 'node:child_process'
import { appendFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Returns a function that unmounts the disk, or undefined if this process cannot mount one. */
export function mountDisk(folder: string): (() => void) | undefined {
  if (process.platform !== 'linux') return undefined
  const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=160m,mode=700', 'tmpfs', folder])
  return status === 0 ? () => void spawnSync('umount', ['-l', folder]) : undefined
}

const fillerOf = (dir: string) => join(dirname(dir), 'filler')

/** Takes all free space beside a data directory. */
export function fillDisk(dir: string): void {
  const chunk = Buffer.alloc(1024 * 1024)
  try {
    for (;;) appendFileSync(fillerOf(dir), chunk)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
  }
}

export function freeDisk(dir: string): void {
  rmSync(fillerOf(dir))
}
