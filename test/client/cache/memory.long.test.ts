// Overfills a cache in a process with a small heap. Entries are evicted, and the process does not grow.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const child = fileURLToPath(new URL('fill-child.mjs', import.meta.url))

test('a 64 MiB cache takes a million entries within a heap of 256 MiB', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--max-old-space-size=256', child])
  const [full, last] = JSON.parse(stdout)
  expect(last.entries + last.evictions).toBe(1_000_000)
  expect(last.entries).toBe(full.entries)
  expect(last.bytes).toBeLessThanOrEqual(64 * 1024 * 1024)
  expect(last.resident).toBeLessThan(1.5 * full.resident)
}, 600_000)
