// An object buffer returns its pages to Linux when its data shrinks, and keeps the remaining objects intact.

import { fstatSync } from 'node:fs'
import { expect, test } from 'vitest'
import { discardPages } from '../../../dist/base/system/free-pages.js'
import { libc } from '../../../dist/base/system/libc.js'
import { createSharedMemory } from '../../../dist/base/system/shared-memory.js'
import { MemoryFile, replacePages } from '../../../dist/base/system/shared-pages.js'
import { openCluster } from './cluster-helpers.js'

const onLinux = test.runIf(process.platform === 'linux')
const MiB = 1024 * 1024

onLinux('discarding a range frees the whole pages of a memory file within it, and no other byte', () => {
  const page = libc()?.pageBytes as number
  const memory = createSharedMemory('rows', 8 * page)
  const file = new MemoryFile()
  replacePages(memory, file.descriptor, file.add(memory.byteLength))
  const bytes = new Uint8Array(memory, 0, memory.byteLength).fill(1)
  discardPages(memory, [
    [1, page],
    [page + 1, 6 * page - 1],
  ])
  expect(fstatSync(file.descriptor).blocks * 512).toBe(5 * page)
  expect([bytes.indexOf(0), bytes.lastIndexOf(0)]).toEqual([2 * page, 5 * page - 1])
  file.close()
})

onLinux(
  'a node returns the pages of deleted values, although every segment still holds a value',
  { timeout: 90_000 },
  async () => {
    const cluster = await openCluster({ nodes: 1, n: 1, memory: 128 * MiB })
    const bucket = cluster.bucket('b', { conflicts: 'last-write-wins', durability: 'memory' })
    const patient = { timeout: 60_000 }
    const value = Buffer.alloc(16_000, 0xab)
    const keys = Array.from({ length: 1_600 }, (_, at) => `k${at}`)
    const isKept = (_key: string, at: number) => at % 10 === 0
    const memory = new Uint8Array(cluster.machine.shared.memories[1])
    // A discarded page reads as zeros.
    const valueBytes = () => {
      let bytes = 0
      for (let at = 0; at < memory.length; at += 4096) if (memory[at] === 0xab) bytes += 4096
      return bytes
    }
    for (const key of keys) await bucket.put(key, value, patient)
    expect(valueBytes()).toBeGreaterThan(20 * MiB)
    await Promise.all(keys.map((key, at) => isKept(key, at) || bucket.delete(key, patient)))
    await expect.poll(valueBytes, { timeout: 60_000, interval: 500 }).toBeLessThan(10 * MiB)
    for (const key of keys.filter(isKept))
      expect(value.equals((await bucket.get(key, patient)).value)).toBe(true)
  },
)
