// Clusters on the SQLite store: how a directory records its store, conversion through a backup, and the
// replacement of a corrupt store.

import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { openDataDirectory } from '../../../dist/storage/data-directory.js'
import { ringspun, serve } from '../../cli/helpers.js'
import { openCluster, quick, refusalOf, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 100 }, (_, at) => `k${at}`)
const values = keys.map((key, at) => key.padEnd(at % 10 === 0 ? 20_000 : 100, '.'))
const patient = { timeout: 50_000 }
const databaseOf = (dir: string, node: number) => join(dir, `node-${node}`, 'objects', 'rows.sqlite')
const valuesIn = async (cluster: Cluster) =>
  (await cluster.bucket('things').getMany(keys, patient)).map(({ value }) => value)

async function filledDirectory(): Promise<string> {
  const dir = join(temporary(), 'data')
  const cluster = await openCluster({ dir, store: 'sqlite' })
  await cluster.bucket('things').putMany(
    keys.map((key, at) => [key, values[at]]),
    patient,
  )
  await cluster.close()
  return dir
}

describe('a directory with the SQLite store', () => {
  test('keeps that store, and is refused with another store or by a release without SQLite', async () => {
    const dir = await filledDirectory()
    expect(await refusalOf({ dir, store: 'rocksdb' })).toMatchObject({
      code: 'data-dir-layout',
      details: { store: 'sqlite', wanted: 'rocksdb' },
    })
    const anyLayout = { nodes: undefined, partitions: undefined, hash: undefined }
    const earlierFeatures = ['generations', 'types', 'exact', 'home']
    expect(() => openDataDirectory(dir, anyLayout, '0.1.0', 3, earlierFeatures)).toThrow('needs sqlite')
    const cluster = await openCluster({ dir })
    expect(cluster.options.store).toBe('sqlite')
    expect(await valuesIn(cluster)).toEqual(values)
  })

  test('is not created by default, and does not replace RocksDB in an existing directory', async () => {
    const dir = temporary()
    const cluster = await openCluster({ dir })
    expect(cluster.options.store).toBe('rocksdb')
    await cluster.close()
    expect(JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8')).needs).toEqual([])
    expect(await refusalOf({ dir, store: 'sqlite' })).toMatchObject({ code: 'data-dir-layout' })
  })

  test('is created by a holder process and by the server', async () => {
    const [sharedDir, servedDir] = [temporary(), temporary()]
    const options = { ...quick, dir: sharedDir, shared: { lingerMs: 0 } }
    const cluster = await Cluster.open({ ...options, store: 'sqlite' })
    expect(cluster.options.store).toBe('sqlite')
    await expect(Cluster.open({ ...options, store: 'rocksdb' })).rejects.toMatchObject({
      code: 'data-dir-layout',
    })
    await cluster.close()
    await (await serve('--dir', servedDir, '--store', 'sqlite', '--nodes', '3')).end('SIGTERM')
    for (const dir of [sharedDir, servedDir]) expect(existsSync(databaseOf(dir, 1))).toBe(true)
  })

  test('is converted to RocksDB and back by a backup and a restore', async () => {
    let dir = await filledDirectory()
    for (const [store, ...flags] of [['rocksdb'], ['sqlite', '--store', 'sqlite']]) {
      const file = `${dir}.rsb`
      expect(ringspun('backup', file, '--dir', dir)).toMatchObject({ status: 0 })
      dir = `${dir}-${store}`
      expect(ringspun('restore', file, '--dir', dir, ...flags)).toMatchObject({ status: 0 })
      const cluster = await openCluster({ dir })
      expect(cluster.options.store).toBe(store)
      expect(await valuesIn(cluster)).toEqual(values)
      await cluster.close()
    }
  })

  test.each([
    ['header', (bytes: Buffer) => bytes.fill(0x55, 0, 100)],
    ['values', (bytes: Buffer) => Buffer.from(bytes.toString('latin1').replaceAll('0...', '0..!'), 'latin1')],
  ])('sets aside a store with corrupt %s, and refills it from the other nodes', async (_, spoil) => {
    const dir = await filledDirectory()
    writeFileSync(databaseOf(dir, 1), spoil(readFileSync(databaseOf(dir, 1))))
    const cluster = await openCluster({ dir })
    await cluster.verify()
    await until('node 1 has a new, complete store', () => {
      const node = cluster.status().nodes[0]
      return existsSync(join(dir, 'node-1', 'objects.damaged-1')) && node?.state === 'up' && node.complete
    })
    await expect.poll(async () => (await cluster.verify()).equal).toBe(true)
    expect(await valuesIn(cluster)).toEqual(values)
  })

  test('opens and serves every key, whichever page of one store is corrupt', {
    timeout: 180_000,
  }, async () => {
    const intact = temporary()
    const first = await openCluster({ dir: intact, store: 'sqlite' })
    await first.bucket('things').putMany(
      keys.map((key) => [key, key]),
      patient,
    )
    await first.close()
    const bytes = readFileSync(databaseOf(intact, 1))
    for (let page = 4_096; page < bytes.length; page += 4_096) {
      const dir = temporary()
      cpSync(intact, dir, { recursive: true })
      // The first byte of a page is its type.
      writeFileSync(databaseOf(dir, 1), Buffer.from(bytes).fill(0x55, page, page + 1))
      const cluster = await Cluster.open({ ...quick, dir })
      const found = await valuesIn(cluster)
      // A node that first meets the corruption while it is closing reports that.
      await cluster.close().catch((error) => expect(error).toMatchObject({ code: 'storage-failed' }))
      expect(found).toEqual(keys)
    }
  })

  test('is refused and left alone if the stores of all nodes are corrupt', async () => {
    const dir = await filledDirectory()
    for (const node of [1, 2, 3]) writeFileSync(databaseOf(dir, node), Buffer.alloc(8_192, 'text'))
    expect(await refusalOf({ dir })).toMatchObject({
      code: 'storage-unavailable',
      message: expect.stringContaining('corrupt'),
    })
    expect(readdirSync(dir, { recursive: true }).filter((name) => name.includes('damaged'))).toEqual([])
  })
})
