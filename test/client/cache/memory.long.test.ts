// A small heap and more entries than a cache has room for: the process does not grow, and entries are evicted.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const child = fileURLToPath(new URL('fill-child.mjs', import.meta.url))

test('a million entries in a cache of 64 MiB, with a heap of 256 MiB', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--max-old-space-size=256', child])
  const [full, last] = JSON.parse(stdout)
  expect(last.entries + last.evictions).toBe(1_000_000)
  expect(last.entries).toBe(full.entries)
  expect(last.bytes).toBeLessThanOrEqual(64 * 1024 * 1024)
  expect(last.resident).toBeLessThan(1.5 * full.resident)
}, 600_000)
