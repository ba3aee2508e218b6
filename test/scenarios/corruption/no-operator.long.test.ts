// Faults that must need no operator: a corrupt store on a nearly full disk, a power failure directly before
// an upgrade, and a wipe that is interrupted.

import fs, { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { openCluster, refusalOf, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { aged, flip, keys, logged, missingIn, patient, storeOf, untilRepaired } from './damaged-directory.js'

function restoreFileSystem(): void {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
}

function applyMocks(): void {
  syncBuiltinESMExports()
  onTestFinished(restoreFileSystem)
}

test('a cluster opens without space to repair one store, and repairs it once there is space', async () => {
  const options = await aged({ partitions: 4 })
  const first = await openCluster(options)
  for (const key of keys) await first.bucket('single', { n: 1 }).put(key, 'value', patient)
  await first.close()
  const store = storeOf(options.dir, 1)
  rmSync(join(store, 'CURRENT'))
  const files = readdirSync(store)
  const nearlyFull = { ...fs.statfsSync(store), bavail: 100 }
  vi.spyOn(fs, 'statfsSync').mockReturnValue(nearlyFull)
  applyMocks()
  await (await openCluster(options)).close()

  const cluster = await openCluster(options)
  const stateOfNode = () => cluster.status().nodes[0]?.state
  const read = (key: string) =>
    cluster
      .bucket('single')
      .get(key, patient)
      .then(
        ({ value }) => value,
        ({ code }) => code,
      )
  await until('node 1 has failed', () => stateOfNode() === 'failed', 5_000)
  expect(await missingIn(cluster)).toEqual({})
  expect(new Set(await Promise.all(keys.map(read)))).toEqual(new Set(['value', 'unavailable']))
  await cluster.bucket('users').put('new', 'value', { ...patient, w: 2 })
  expect(readdirSync(store)).toEqual(files)

  restoreFileSystem()
  await until('node 1 is up', () => stateOfNode() === 'up', 50_000)
  await untilRepaired(cluster)
  expect(await missingIn(cluster)).toEqual({})
  expect(new Set(await Promise.all(keys.map(read)))).toEqual(new Set(['value']))
})

describe('with a high-water file of version 0.1.0', () => {
  /** Rewrites the file of node 1 in the old format, and advances it by `ahead` batches. */
  function downgrade(dir: string, ahead = 0): void {
    const path = join(dir, 'node-1', 'high-water')
    const bytes = readFileSync(path)
    for (const slot of [bytes, bytes.subarray(4096)]) {
      slot.writeDoubleLE(slot.readDoubleLE(8) + ahead, 8)
      slot.writeUInt32LE(crc32(slot.subarray(0, 16)), 16)
      slot.fill(0, 20, 32)
    }
    writeFileSync(path, bytes)
  }

  test('batches that a power failure has lost are not corruption', async () => {
    const options = await logged({ nodes: 1 })
    downgrade(options.dir, 3)
    expect(await missingIn(await openCluster(options))).toEqual({})
    expect(existsSync(join(options.dir, 'damage.json'))).toBe(false)
  })

  test('a store from before the last start is out of date', async () => {
    const options = await logged({ nodes: 1 })
    const [store, copy] = [storeOf(options.dir, 1), temporary()]
    cpSync(store, copy, { recursive: true })
    await (await openCluster(options)).close()
    rmSync(store, { recursive: true })
    cpSync(copy, store, { recursive: true })
    downgrade(options.dir)
    expect((await refusalOf(options)).message).toContain('was fsynced')
  })

  test('a flipped bit in the write-ahead log is corruption', async () => {
    const options = await logged({ nodes: 1 })
    flip(options.dir, 1, 'k20')
    downgrade(options.dir)
    expect((await refusalOf(options)).remedy).toContain('accept-loss')
  })
})

test('a crash during or after the deletion of a wiped store causes no loss', async () => {
  const options = await aged({ nodes: 1 })
  const cluster = await openCluster(options)
  const crashed: string[] = []
  const copyAsCrashed = () => {
    const dir = temporary()
    cpSync(options.dir, dir, { recursive: true, filter: (path) => !path.endsWith('processes') })
    crashed.push(dir)
  }
  const remove = fs.rmSync
  vi.spyOn(fs, 'rmSync').mockImplementation((path, how) => {
    if (!String(path).endsWith('node-1')) return remove(path, how)
    for (const name of readdirSync(path, { recursive: true, encoding: 'utf8' }))
      if (name.endsWith('.sst')) remove(join(String(path), name))
    copyAsCrashed()
    remove(path, how)
    copyAsCrashed()
  })
  applyMocks()
  await cluster.faults.wipe(1)
  await until('the store is deleted', () => crashed.length === 2)
  restoreFileSystem()
  for (const dir of crashed) {
    const reopened = await openCluster({ ...options, dir })
    expect(await reopened.bucket('users').count(patient)).toBe(0)
    expect(reopened.status().lostPartitions).toBe(0)
    expect(existsSync(`${storeOf(dir, 1)}.wiped`)).toBe(false)
  }
})
