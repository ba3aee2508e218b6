// Tests restores into existing directories and into smaller clusters, and backups crafted to exhaust memory.

import { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { deflateSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { checkBackup } from '../../../dist/cli/recovery/backup-file.js'
import { restoreTo } from '../../../dist/cli/recovery/restore.js'
import { createStagingDirectory } from '../../../dist/cli/recovery/restore-directory.js'
import { backupOf } from '../../../dist/client/operator/backup.js'
import { writeAtomically } from '../../../dist/storage/atomic-file.js'
import { FrameWriter } from '../../../dist/storage/backup/frames.js'
import { openCluster, refusalOf, temporary } from '../../runtime/threads/cluster-helpers.js'

const MiB = 1024 * 1024
const log = () => {}

test('a restore fills an empty volume in place, and reports what does not fit', async () => {
  const file = join(temporary(), 'shop.rsb')
  const source = await openCluster({ dir: temporary(), memory: 64 * MiB, valueBytesMax: 4 * MiB })
  await source.bucket('scans').put('passport', Buffer.alloc(3 * MiB), { timeout: 60_000 })
  source.bucket('orders', { n: 3 })
  source.bucket('pool', { memory: 30 * MiB })
  await writeAtomically(file, backupOf(source))
  await source.close()

  const dir = temporary()
  mkdirSync(join(dir, 'lost+found'))
  const { ino } = statSync(dir)
  await expect(restoreTo(dir, file, { nodes: 2, memory: 12 * MiB, log })).rejects.toThrow(
    /bucket orders has n = 3 and needs --nodes 3 .* key "passport" in bucket scans has \d+ bytes and needs --memory 13 /,
  )
  await expect(restoreTo(dir, file, { memory: 13 * MiB, log })).rejects.toThrow(
    /bucket pool with this --memory/,
  )
  expect(readdirSync(dir)).toEqual(['lost+found'])

  await restoreTo(dir, file, { memory: 14 * MiB, log })
  expect([statSync(dir).ino, existsSync(join(dir, 'restore.part'))]).toEqual([ino, false])
  const restored = await openCluster({ dir, memory: 64 * MiB })
  expect((await restored.bucket<Buffer>('scans').get('passport')).value).toHaveLength(3 * MiB)
  await expect(restoreTo(dir, file, { log })).rejects.toThrow('is not empty')
}, 180_000)

test('an unfinished restore excludes a second restore, and cannot be opened as a cluster', async () => {
  const dir = temporary()
  createStagingDirectory(dir)
  expect(() => createStagingDirectory(dir)).toThrow('another restore is running')
  expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-invalid' })
  // Simulate a process that died while it was moving the staged files into place.
  mkdirSync(join(dir, 'node-1'))
  expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-invalid' })
  await expect(restoreTo(dir, 'shop.rsb', { log })).rejects.toThrow('running or was interrupted')
})

test.each([
  [16 * MiB, 'has corrupt objects in bucket b'],
  [64 * MiB, 'has a frame that expands to more than'],
])('a small backup that expands to %i zero bytes is refused', async (bytes, reason) => {
  const writer = new FrameWriter()
  const file = join(temporary(), 'zeros.rsb')
  const frames = [
    writer.head({ begun: '', hash: 'halfsip', seed: [1, 2], options: { memory: 16 * MiB } }),
    writer.bucket({ name: 'b', properties: {} }),
    writer.objects(deflateSync(Buffer.alloc(bytes)), bytes / 2),
    writer.end().bytes,
  ]
  writeFileSync(file, Buffer.concat(frames))
  await expect(checkBackup(file)).rejects.toThrow(reason)
})
