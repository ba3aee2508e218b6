// Returns unused pages to Linux: those of shared memory, and those that malloc keeps after `free`. Without
// koffi, or on other systems, the pages stay resident until they are used again.

import { type Libc, libc } from './libc.js'
import { isOvercommitDisabled } from './shared-pages.js'

// Constants from <sys/mman.h>.
const MADV_DONTNEED = 4
const MADV_REMOVE = 9

function linux(): Libc | undefined {
  return process.platform === 'linux' ? libc() : undefined
}

/** Discards the pages that lie wholly within these byte ranges. Every process then reads zeros there. */
export function discardPages(
  memory: SharedArrayBuffer,
  ranges: readonly (readonly [start: number, end: number])[],
): void {
  const system = linux()
  // Without overcommit, using a discarded page of a file again could raise SIGBUS.
  if (system === undefined || isOvercommitDisabled()) return
  const { pageBytes, addressOf, madvise } = system
  const address = addressOf(memory)
  if (address % BigInt(pageBytes) !== 0n) return
  for (const [start, end] of ranges) {
    const first = Math.ceil(start / pageBytes) * pageBytes
    const bytes = Math.floor(end / pageBytes) * pageBytes - first
    const from = address + BigInt(first)
    // Only MADV_REMOVE frees the pages of a file, and it fails for private memory.
    if (bytes > 0 && madvise(from, bytes, MADV_REMOVE) !== 0) madvise(from, bytes, MADV_DONTNEED)
  }
}

/** Makes glibc return the free pages of the whole process. By itself, it shrinks a heap only at its end. */
export function trimMalloc(): void {
  linux()?.mallocTrim?.(0)
}
