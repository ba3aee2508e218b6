// A reopened cluster knows its key counts without reading the keys.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'

const names = ['plain', 'sessions', 'cache']

test('key counts survive reopening, and a memory-only bucket restarts at zero', {
  timeout: 60_000,
}, async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-counts-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  const open = () => Cluster.open({ conflicts: 'siblings', dir, nodes: 3 })
  const counts = (cluster: Cluster) => Promise.all(names.map((name) => cluster.bucket(name).count()))
  let cluster = await open()
  const keys = Array.from({ length: 500 }, (_, i) => `key-${i}`)
  await cluster.bucket('plain').putMany(keys.map((key) => [key, 'a']))
  await cluster.bucket('sessions', { ttl: 3_600_000 }).putMany(keys.map((key) => [key, 'a']))
  await cluster.bucket('cache', { durability: 'memory' }).putMany(keys.map((key) => [key, 'a']))
  expect(await counts(cluster)).toEqual([500, 500, 500])
  await cluster.close()
  cluster = await open()
  expect(await counts(cluster)).toEqual([500, 500, 0])
  await cluster.bucket('plain').deleteMany(keys.slice(0, 100))
  await cluster.bucket('sessions').put('one-more', 'a')
  await cluster.close()
  cluster = await open()
  expect(await counts(cluster)).toEqual([400, 501, 0])
  await cluster.close()
})
