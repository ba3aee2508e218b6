// Tests the detection of disk-full errors, and the check for free space, which must leave no file behind.

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { hasDiskSpace } from '../../dist/storage/free-space.js'
import { isDiskFull } from '../../dist/storage/store.js'

test.each([
  ['a commit failed: ENOSPC: no space left on device, write', true],
  [
    'a commit failed: While appending to file: /data/node-1/objects/000012.log: No space left on device',
    true,
  ],
  ['EDQUOT: disk quota exceeded, write', true],
  ['While appending to file: /data/objects/000012.log: Disk quota exceeded', true],
  ['EIO: i/o error, fdatasync', false],
  ['While open a file for appending: /ENOSPC/000012.log: Permission denied', false],
])('"%s" means that the disk is full: %s', (message, isFull) => {
  expect(isDiskFull(new Error(message))).toBe(isFull)
})

test('the check finds free space, and leaves no file behind', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-room-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  expect(await hasDiskSpace(dir, 3_000_000)).toBe(true)
  expect(await hasDiskSpace(dir, 2 ** 60)).toBe(false)
  expect(await hasDiskSpace(join(dir, 'missing'), 1)).toBe(false)
  expect(readdirSync(dir)).toEqual([])
})
