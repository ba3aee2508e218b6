// Asks Linux to back an object buffer with 2 MiB huge pages instead of 4 KiB pages (madvise). Reads go to
// random addresses, and each TLB miss costs a page table walk. Without koffi, or on other systems, the pages
// stay small.

import { readFileSync } from 'node:fs'
import { libc } from './libc.js'

const pageBytes = 2 * 1024 * 1024
/** MADV_HUGEPAGE from <sys/mman.h>. */
const hugePage = 14

type Advise = (memory: SharedArrayBuffer) => boolean

/** Loaded once per process. */
let advise: Advise | undefined

/** Returns true if the kernel accepted the advice. It then uses huge pages as far as they are available. */
export function useLargePages(memory: SharedArrayBuffer): boolean {
  // A smaller buffer may not contain a whole aligned huge page.
  if (memory.byteLength < 2 * pageBytes) return false
  advise ??= load()
  return advise(memory)
}

function load(): Advise {
  try {
    const mode = readFileSync('/sys/kernel/mm/transparent_hugepage/enabled', 'utf8')
    if (!mode.includes('[madvise]')) return () => false
    const system = libc()
    if (system === undefined) return () => false
    return (memory) => {
      const size = BigInt(pageBytes)
      const begin = system.addressOf(memory)
      const from = ((begin + size - 1n) / size) * size
      const to = ((begin + BigInt(memory.byteLength)) / size) * size
      return system.madvise(from, Number(to - from), hugePage) === 0
    }
  } catch {
    // This is not Linux, or is a sandbox without /sys.
    return () => false
  }
}
