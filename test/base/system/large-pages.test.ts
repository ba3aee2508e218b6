// Tests that huge pages are requested for the object buffer, by reading the kernel's table of mappings.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { expect, test } from 'vitest'
import { useLargePages } from '../../../dist/base/system/large-pages.js'

const MiB = 1024 * 1024

function askedByProgram(): boolean {
  try {
    createRequire(import.meta.url).resolve('koffi')
    return readFileSync('/sys/kernel/mm/transparent_hugepage/enabled', 'utf8').includes('[madvise]')
  } catch {
    return false
  }
}

/** Returns the kernel's flags for the mapping that contains an address. */
function flagsAt(address: bigint): string[] {
  let inside = false
  for (const line of readFileSync('/proc/self/smaps', 'utf8').split('\n')) {
    const range = /^([0-9a-f]+)-([0-9a-f]+) /.exec(line)
    if (range !== null) inside = BigInt(`0x${range[1]}`) <= address && address < BigInt(`0x${range[2]}`)
    else if (inside && line.startsWith('VmFlags:')) return line.split(/\s+/).slice(1)
  }
  return []
}

test.skipIf(!askedByProgram())(
  'huge pages are requested from the kernel without changing the contents of memory',
  async () => {
    const koffi = await import('koffi')
    const memory = new SharedArrayBuffer(16 * MiB)
    const bytes = new Uint8Array(memory)
    bytes.fill(7)
    const middle = koffi.address(bytes) + BigInt(8 * MiB)
    expect(flagsAt(middle)).not.toContain('hg')
    expect(useLargePages(memory)).toBe(true)
    expect(flagsAt(middle)).toContain('hg')
    expect(bytes.every((byte) => byte === 7)).toBe(true)
  },
)

test('memory that may be too small to contain an aligned huge page is left alone', () => {
  expect(useLargePages(new SharedArrayBuffer(2 * MiB))).toBe(false)
})
