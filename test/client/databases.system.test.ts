// Tests reserved bucket names. Users cannot open the buckets behind Redis databases. A directory that
// contains a name from a later version is refused as an unsupported format, not as corrupt.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { databasesInUse, openDatabase } from '../../dist/owner/catalog/databases.js'
import { openCluster, refusalOf, temporary } from '../runtime/threads/cluster-helpers.js'
import { replaceFile } from '../storage/replace-file.js'
import { expectRefused } from './helpers.js'

test('a database is separate from all buckets, is last-write-wins, and survives a restart', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir })
  const third = openDatabase<string>(cluster, 3)
  await third.put('k', 'one')
  await third.put('k', 'two')
  expect((await third.get('k')).values).toEqual(['two'])
  expect((await openDatabase(cluster, 4).get('k')).values).toEqual([])
  expect((await cluster.bucket('default').get('k')).values).toEqual([])
  expect((await cluster.bucket('3').get('k')).values).toEqual([])
  expect(databasesInUse(cluster)).toEqual([3, 4])
  await cluster.close()

  const again = await openCluster({ dir })
  // Database 4 was only read.
  expect(databasesInUse(again)).toEqual([3])
  expect((await openDatabase<string>(again, 3).get('k')).values).toEqual(['two'])
})

test('a database cannot be opened by name, and is not listed among the buckets', async () => {
  const cluster = await openCluster()
  openDatabase(cluster, 15)
  for (const name of ['@1', '@15', '@', '@shop', 'shop#1', 'a#']) {
    await expectRefused(() => cluster.bucket(name), 'bucket-invalid')
    await expectRefused(() => cluster.setBucket(name, { r: 1 }), 'bucket-invalid')
  }
  expect(cluster.buckets().filter(({ name }) => name.includes('@'))).toEqual([])
  for (const index of [0, 16, -1, 1.5]) {
    await expectRefused(() => openDatabase(cluster, index), 'bucket-invalid')
  }
})

test('a directory with a bucket name from a later version is refused and left unchanged', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir })
  cluster.bucket('shop', { r: 1 })
  await cluster.close()
  const path = join(dir, 'buckets.json')
  const before = JSON.parse(readFileSync(path, 'utf8'))
  for (const name of ['shop#7', '@16', '@1#2']) {
    const text = JSON.stringify({ ...before, [name]: {} })
    replaceFile(path, text)
    const refusal = await refusalOf({ dir })
    expect(refusal.code).toBe('data-dir-format')
    expect(refusal.message).toContain(name)
    expect(readFileSync(path, 'utf8')).toBe(text)
  }
  replaceFile(path, JSON.stringify({ 'shop\n': {} }))
  expect((await refusalOf({ dir })).code).toBe('data-dir-invalid')
})
