// Asks Linux to back an object buffer with 2 MiB huge pages instead of 4 KiB pages (madvise). Reads go to
// random addresses, and each TLB miss costs a page table walk. Without koffi, or on other systems, the pages
// stay small.

import { readFileSync } from 'node:fs'
import { attempt } from './attempt.js'
import { libc } from './libc.js'

const pageBytes = 2 * 1024 * 1024
/** MADV_HUGEPAGE from <sys/mman.h>. */
const hugePage = 14
const modeFile = '/sys/kernel/mm/transparent_hugepage/enabled'

let takesAdvice: boolean | undefined

/** Returns true if the kernel accepted the advice. It then uses huge pages as far as they are available. */
export function useLargePages(memory: SharedArrayBuffer): boolean {
  // A smaller buffer may not contain a whole aligned huge page.
  if (memory.byteLength < 2 * pageBytes) return false
  // The file is missing on other systems than Linux, and in a sandbox without /sys.
  takesAdvice ??= attempt(() => readFileSync(modeFile, 'utf8').includes('[madvise]')) ?? false
  const system = takesAdvice ? libc() : undefined
  if (system === undefined) return false
  const size = BigInt(pageBytes)
  const begin = system.addressOf(memory)
  const from = ((begin + size - 1n) / size) * size
  const to = ((begin + BigInt(memory.byteLength)) / size) * size
  return system.madvise(from, Number(to - from), hugePage) === 0
}
