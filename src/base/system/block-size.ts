// Finds the size of the blocks that `statfs` counts. On Linux, that is `frsize`, which older versions of
// Node.js omit. `bsize` is the preferred size of a transfer, and 256 times as large on Docker Desktop's bind
// mounts. A large `bsize` alone proves nothing, because ZFS and NFS really count such blocks.

import { libc } from './libc.js'

const usualBlockBytes = 4096
/** The result for each directory, because the call blocks the thread. */
const known = new Map<string, number | undefined>()

export interface BlockSizes {
  readonly bsize: number
  readonly frsize?: number
}

/** Returns undefined if `bsize` is unusually large, and neither Node.js nor the C library can confirm it. */
export function blockBytesOf(dir: string, { bsize, frsize }: BlockSizes): number | undefined {
  if (frsize) return frsize
  if (process.platform !== 'linux' || bsize <= usualBlockBytes) return bsize
  if (!known.has(dir)) known.set(dir, fragmentBytesOf(dir))
  return known.get(dir)
}

function fragmentBytesOf(dir: string): number | undefined {
  // `struct statvfs` starts with `f_bsize` and `f_frsize`, which are of type unsigned long.
  const fields = /64|s390x/.test(process.arch) ? new BigUint64Array(32) : new Uint32Array(64)
  return (libc()?.statvfs?.(dir, fields) === 0 && Number(fields[1])) || undefined
}
