// Tests backups through the library: from a running cluster to a file, and from the file to a new directory.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { framesOf, framesOfBackup, linesOf } from '../../../dist/cli/data/export.js'
import { checkBackup } from '../../../dist/cli/recovery/backup-file.js'
import { restoreTo } from '../../../dist/cli/recovery/restore.js'
import { backupOf } from '../../../dist/client/operator/backup.js'
import { importLines } from '../../../dist/import-export/import-lines.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { type Frame, FrameReader, jsonOf } from '../../../dist/storage/backup/frames.js'
import { all, openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { expectMode } from '../../support/platform.js'

const golden = fileURLToPath(new URL('../../fixtures/backup-1.rsb', import.meta.url))

test('a format 1 backup of three nodes restores every kind of data onto five nodes', async () => {
  const dir = join(temporary(), 'new')
  await restoreTo(dir, golden, { nodes: 5, partitions: 8, log: () => {} })
  const cluster = await openCluster({ dir, nodes: 5, partitions: 8 })
  const carts = cluster.bucket('carts')
  expect((await carts.get('ann')).values).toEqual([['bread'], ['milk']])
  expect((await carts.get('deleted')).values).toEqual([])
  expect(await carts.get('until 2099')).toMatchObject({ value: new Date(0), expiresAt: 4_070_908_800_000 })
  expect((await carts.get(Buffer.from([0xff, 0, 0x0a]))).value).toEqual(Buffer.from([1, 2, 3]))
  // A context that was read before the backup still replaces both siblings.
  const context = (await cluster.bucket<string>('notes').get('context of ann')).value as string
  await carts.put('ann', ['bread', 'milk'], { context })
  expect((await carts.get('ann')).values).toEqual([['bread', 'milk']])

  expect((await cluster.bucket('cleared').get('old')).value).toBeUndefined()
  expect((await cluster.bucket('cleared').get('new')).value).toBe(2n ** 60n)
  expect(cluster.bucket('stock').properties.exact).toBe(true)
  expect(
    await cluster.bucket<number>('stock').update('lamps', (count) => (count as number) - 1),
  ).toMatchObject({
    value: 6,
  })
  const types = cluster.bucket('types')
  expect(await types.counter('visits').add(1)).toBe(4)
  expect((await types.set('tags').all()).sort()).toEqual(['a', 'b'])
  expect(await types.map('ages').all()).toEqual({ ann: 30 })
  expect((await cluster.storedBucket('@3', {}).get('k')).value).toBe('of database 3')
  expect(await cluster.cache('pages', { keep: 'restart' }).get('home')).toBe('<p>')
  expect(cluster.bucket('memory').properties.durability).toBe('memory')
  expect((await cluster.bucket('memory').get('k')).value).toBeUndefined()
  // A write is acknowledged before its third replica has it.
  await expect.poll(() => cluster.verify()).toMatchObject({ equal: true })
  await expectSameBehindExport(cluster, ['carts', 'cleared', 'types', 'stock', '@3'])
})

/** Exports buckets of the golden backup, imports them under another name, and exports them again. */
async function expectSameBehindExport(cluster: LocalCluster, buckets: readonly string[]): Promise<void> {
  const linesIn = async (frames: AsyncIterable<Frame>, bucket: string) =>
    Buffer.concat(await all(linesOf(frames, bucket, { keys: 0 })))
      .toString()
      .trimEnd()
      .split('\n')
      .sort()
  for (const bucket of buckets) {
    const lines = await linesIn(framesOfBackup(golden, bucket), bucket)
    const bytes = lines.map((line) => Buffer.from(line))
    const name = `again-${buckets.indexOf(bucket)}`
    const imported = { written: lines.length, replaced: 0, expired: 0, reduced: 0, faults: [] }
    expect(await importLines(cluster, name, bytes)).toEqual(imported)
    // The import is idempotent.
    expect(await importLines(cluster, name, bytes)).toEqual({ ...imported, replaced: lines.length })
    expect(await linesIn(framesOf(backupOf(cluster, name)), name), bucket).toEqual(lines)
  }
}

test('the backup of a bucket restarts if the bucket is cleared meanwhile', async () => {
  const cluster = await openCluster({ dir: temporary() })
  const bucket = cluster.bucket<Buffer>('carts', { conflicts: 'last-write-wins' })
  const keys = Array.from({ length: 400 }, (_, at) => `k${at}`)
  await bucket.putMany(
    keys.map((key) => [key, Buffer.alloc(4096, key)] as const),
    { timeout: 60_000 },
  )
  const reader = new FrameReader()
  const told: string[] = []
  let isCleared = false
  for await (const bytes of backupOf(cluster)) {
    for (const frame of reader.push(bytes))
      told.push(frame.kind === 'bucket' ? String(jsonOf(frame)['name']) : frame.kind)
    if (told.at(-1) !== 'objects' || isCleared) continue
    isCleared = true
    await bucket.clear()
    await bucket.put('after', Buffer.from('the clear'))
  }
  expect(told).toEqual(['head', 'carts', 'objects', 'carts', 'objects', 'end'])
  expect(reader.end()).toEqual({ keys: 1, buckets: 1 })
})

test('a backup is written to its stream completely, and fails if the stream fails', async () => {
  const cluster = await openCluster({ dir: temporary() })
  await cluster.bucket('carts').put('ann', 'bread')
  const stream = new PassThrough()
  const { bytes, keys, buckets } = await cluster.admin.backup(stream)
  expect({ bytes, keys, buckets }).toEqual({ bytes: stream.readableLength, keys: 1, buckets: 1 })
  const broken = new PassThrough().on('error', () => {})
  broken.destroy(new Error('the disk is full'))
  await expect(cluster.admin.backup(broken)).rejects.toThrow()
  for (const target of ['', 7, null, {}])
    await expect(cluster.admin.backup(target as never)).rejects.toMatchObject({ code: 'option-invalid' })
})

test('a backup to a file name replaces the previous backup only when it is complete', async () => {
  const cluster = await openCluster({ dir: temporary() })
  await cluster.bucket('carts').put('ann', 'bread')
  const folder = temporary()
  const file = join(folder, 'shop.rsb')
  writeFileSync(file, 'previous')
  const writing = cluster.admin.backup(file)
  expect(readFileSync(file, 'utf8')).toBe('previous')
  expect((await writing).bytes).toBe(readFileSync(file).length)
  expectMode(file, 0o600)
  for (const path of [folder, join(file, 'below'), join(folder, 'missing', 'shop.rsb')])
    await expect(cluster.admin.backup(path)).rejects.toMatchObject({ code: 'storage-unavailable' })
  await cluster.close()
  await expect(cluster.admin.backup(file)).rejects.toMatchObject({ code: 'closed' })
  expect(readdirSync(folder)).toEqual(['shop.rsb'])
  expect(await checkBackup(file)).toMatchObject({ keys: 1 })
})
