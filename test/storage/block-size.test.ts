// Tests the free space on file systems whose two block sizes differ.

import { promises, statfsSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { beforeEach, expect, test, vi } from 'vitest'
import { libc } from '../../dist/base/system/libc.js'
import { loggedEvents } from '../../dist/client/operator/logged-events.js'
import { diskSpace, spaceOf } from '../../dist/storage/free-space.js'

const MiB = 1024 * 1024
const mount = { bavail: 10, blocks: 100, bsize: MiB }
const here = process.cwd()
const isLinux = process.platform === 'linux'

beforeEach(() => {
  const statfs = vi.spyOn(promises, 'statfs').mockResolvedValue(mount)
  syncBuiltinESMExports()
  return () => {
    statfs.mockRestore()
    syncBuiltinESMExports()
  }
})

test('blocks are counted in the fragment size, whether it is small or large', () => {
  expect(spaceOf(here, { ...mount, frsize: 4096 })).toMatchObject({ freeBytes: 40_960, sizeBytes: 409_600 })
  expect(spaceOf(here, { ...mount, frsize: MiB })).toMatchObject({ freeBytes: 10 * MiB })
})

test.runIf(isLinux && libc())('the C library gives the fragment size if Node.js omits it', async () => {
  const { bsize, frsize = bsize } = statfsSync(here)
  expect(await diskSpace(here)).toEqual({
    freeBytes: 10 * frsize,
    sizeBytes: 100 * frsize,
    isUncertain: false,
  })
})

test.runIf(isLinux)('a large block size that cannot be confirmed is used with a warning', async () => {
  const [dir, log] = [`${here}/missing`, vi.fn()]
  expect(await diskSpace(dir)).toMatchObject({ freeBytes: 10 * MiB, isUncertain: true })
  expect(spaceOf(dir, { ...mount, bsize: 4096 }).isUncertain).toBe(false)
  await loggedEvents(log, dir).cacheDiskUsed()
  expect(log.mock.calls).toEqual([['warn', expect.stringContaining('the disk option')]])
})
