// Damage to several stores, or to the only one. A key with an intact copy keeps its value, and a key without
// one fails with `data-lost` until an operator accepts the loss.

import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import type { ClusterOptions } from '../../../dist/index.js'
import { closeStore, openStore, readMeta } from '../../../dist/runtime/threads/open-store.js'
import { encodeMeta, type Meta, metaRow } from '../../../dist/storage/meta.js'
import { ringspun } from '../../cli/helpers.js'
import { openCluster, quick, refusalOf, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { runs } from '../../support/runs.js'
import { availableStores } from '../../support/stores.js'
import { aged, flip, keys, logged, missingIn, patient, storeOf, untilRepaired } from './damaged-directory.js'

const soon = { timeout: 50_000 }
const needsOf = (dir: string) => JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8')).needs

function copyOf(folder: string): string {
  const copy = temporary()
  cpSync(folder, copy, { recursive: true })
  return copy
}

function replaceFolder(folder: string, copy: string): void {
  rmSync(folder, { recursive: true })
  cpSync(copy, folder, { recursive: true })
}

describe.each(availableStores)('with %s', (store) => {
  test('three stores with flipped bits at different keys repair each other', async () => {
    const options = await aged({ store })
    for (const node of [1, 2, 3]) flip(options.dir, node, `k${node}5`)
    const cluster = await openCluster(options)
    await expect.poll(async () => (await cluster.verify()).equal, soon).toBe(true)
    await untilRepaired(cluster)
    expect(await missingIn(cluster)).toEqual({})
    expect(needsOf(options.dir)).not.toContain('repair')
  })

  test('a key without an intact copy is an error, also after a restart, until the loss is accepted', async () => {
    const options = await aged({ store, nodes: 1 })
    flip(options.dir, 1, 'k20')
    const first = await openCluster(options)
    await expect.poll(() => missingIn(first), soon).toEqual({ k20: 'data-lost' })
    await first.close()
    expect(needsOf(options.dir)).toContain('repair')

    const cluster = await openCluster(options)
    const users = cluster.bucket('users')
    expect(await missingIn(cluster)).toEqual({ k20: 'data-lost' })
    for (const call of [
      () => users.put('k20', 1, { condition: 'absent' }),
      () => users.scan(),
      () => users.count(),
      async () => await users.range({}),
      () => cluster.admin.backup(join(temporary(), 'backup')),
    ])
      await expect(call(), String(call)).rejects.toMatchObject({ code: 'data-lost' })
    expect((await users.get('never written')).values).toEqual([])
    expect(cluster.status().lostPartitions).toBe(1)
    expect(await cluster.verify()).toMatchObject({ equal: false, lost: 1 })
    await cluster.close()

    expect(ringspun('accept-loss', '--dir', options.dir)).toMatchObject({ status: 0 })
    expect(needsOf(options.dir)).not.toContain('repair')
    expect(await missingIn(await openCluster(options))).toEqual({ k20: 'absent' })
  })

  test('a directory without stores is refused, and one store that is put back restores all keys', async () => {
    const options = await aged({ store })
    for (const node of [1, 2, 3]) renameSync(storeOf(options.dir, node), `${storeOf(options.dir, node)}.away`)
    expect(await refusalOf(options)).toMatchObject({ code: 'storage-unavailable' })
    renameSync(`${storeOf(options.dir, 2)}.away`, storeOf(options.dir, 2))
    expect(await missingIn(await openCluster(options))).toEqual({})
  })
})

test('a lost key can be written again, and clearing its bucket ends the loss', async () => {
  const options = await aged({ nodes: 1 })
  flip(options.dir, 1, 'k20')
  const cluster = await openCluster(options)
  await expect.poll(() => missingIn(cluster), soon).toEqual({ k20: 'data-lost' })
  const users = cluster.bucket('users')
  await users.put('k20', 'again', patient)
  expect((await users.get('k20', patient)).value).toBe('again')
  await users.clear()
  await until('the loss has ended', () => cluster.status().lostPartitions === 0)
})

test('the values behind a flipped bit in the only write-ahead log are recovered', async () => {
  const options = await logged({ nodes: 1 })
  flip(options.dir, 1, 'k20')
  expect((await refusalOf(options)).remedy).toContain('accept-loss')
  expect(ringspun('accept-loss', '--dir', options.dir).stdout).toContain('in 1 of the partitions')
  expect(await missingIn(await openCluster(options))).toEqual({ k20: 'absent' })
})

test('a directory that holds only caches opens without any of its stores', async () => {
  const options = { dir: temporary(), threads: 0 }
  const first = await openCluster(options)
  await first.cache('pages', { keep: 'restart' }).set('home', 'old')
  await first.close()
  for (const node of [1, 2, 3]) rmSync(storeOf(options.dir, node), { recursive: true })
  const cluster = await openCluster(options)
  expect(await cluster.cache('pages', { keep: 'restart' }).getOrSet('home', () => 'new')).toBe('new')
  expect(cluster.status().lostPartitions).toBe(0)
})

test('old folders bring back no reaped key, but supply the key that the current store cannot read', async () => {
  const options = await aged({ reapAfterMs: 1_000 })
  const folders = [1, 2].map((node) => join(options.dir, `node-${node}`)) as [string, string]
  const copies = folders.map(copyOf) as [string, string]
  const first = await openCluster(options)
  await first.bucket('users').delete('k40', patient)
  await expect
    .poll(async () => (await first.verify()).listed, { ...soon, interval: 500 })
    .toBe(2 * (keys.length - 1))
  await first.close()
  await (await openCluster(options)).close()
  replaceFolder(folders[0], copies[0])
  cpSync(copies[1], folders[1], { recursive: true })
  flip(options.dir, 3, 'k20')
  const cluster = await openCluster(options)
  await untilRepaired(cluster)
  expect(await missingIn(cluster)).toEqual({ k40: 'absent' })
})

test('a newer directory that was copied over an older one needs no repair', async () => {
  const options = await logged({ nodes: 1 })
  const dir = copyOf(options.dir)
  for (let round = 0; round < 2; round++) await (await openCluster(options)).close()
  cpSync(options.dir, dir, { recursive: true })
  expect(await missingIn(await openCluster({ ...options, dir }))).toEqual({})
  expect(existsSync(join(dir, 'damage.json'))).toBe(false)
})

test('a store that an earlier release was still refilling vouches for nothing', async () => {
  const options = await aged({ nodes: 2 })
  const { store } = await openStore(join(options.dir, 'node-1'), { kind: 'rocksdb' })
  const { purgedUntil: _, ...meta } = (await readMeta(store)) as Meta
  const row = { row: metaRow, value: encodeMeta({ ...meta, lacksSince: 0 }) }
  await new Promise((resolve) => store.commit([row], 'disk', resolve))
  await closeStore(store)
  rmSync(storeOf(options.dir, 2), { recursive: true })
  expect((await openCluster(options)).status().lostPartitions).toBe(1)
})

test('a node deletes its oldest drained store, but never one that was not drained', async () => {
  const options = await aged({})
  const store = storeOf(options.dir, 1)
  mkdirSync(`${store}.damaged-1`)
  for (let round = 0; round < 4; round++) {
    rmSync(join(store, 'CURRENT'))
    const cluster = await openCluster(options)
    await untilRepaired(cluster)
    await cluster.close()
  }
  expect([1, 2, 3, 4, 5].filter((number) => existsSync(`${store}.damaged-${number}`))).toEqual([1, 3, 4, 5])
})

test('a transfer does not finish while an object is too large for the receiver', async () => {
  const options = { dir: temporary(), nodes: 1, partitions: 2, threads: 0 }
  const first = await openCluster({ ...options, memory: 256 << 20, valueBytesMax: 10 << 20 })
  await first.bucket('files').put('large', Buffer.alloc(8.5 * 2 ** 20), patient)
  await first.close()
  const cluster = await openCluster(options)
  cluster.admin.plan({ replace: [{ node: 1 }] })
  await cluster.admin.commit()
  const decisions = () => JSON.stringify(cluster.status({ verbose: true }).decisions)
  await expect.poll(decisions, soon).toContain('cannot copy an object that is too large')
  expect(cluster.admin.transfers().isChanging).toBe(true)
})

describe('a repair of two stores that need each other', () => {
  const program = fileURLToPath(new URL('./interrupted-repair.mjs', import.meta.url))
  const repair = (options: ClusterOptions, step: number | 'full') =>
    spawnSync(process.execPath, [program, JSON.stringify({ options: { ...quick, ...options }, step })], {
      encoding: 'utf8',
    })

  async function damaged() {
    const options = await aged({ nodes: 2 })
    for (const node of [1, 2]) flip(options.dir, node, `k${node}5`)
    rmSync(join(storeOf(options.dir, 1), 'CURRENT'))
    return options
  }

  test('loses nothing if the process is killed at any step', { timeout: 900_000 }, async () => {
    const original = await damaged()
    const steps = Number(repair({ ...original, dir: copyOf(original.dir) }, 0).stdout)
    expect(steps).toBeGreaterThan(20)
    const stride = Math.ceil(steps / runs(32))
    for (let step = stride; step <= steps; step += stride) {
      const options = { ...original, dir: copyOf(original.dir) }
      repair(options, step)
      const cluster = await openCluster(options)
      expect(Object.values(await missingIn(cluster)), `step ${step}`).not.toContain('absent')
      await expect.poll(() => missingIn(cluster), soon).toEqual({})
      await untilRepaired(cluster)
      await cluster.close()
    }
  })

  test('does not start on a nearly full disk, and succeeds once there is space', async () => {
    const options = await damaged()
    const files = readdirSync(storeOf(options.dir, 1))
    expect(repair(options, 'full').stderr).toMatch(/the repair needs \d+ MiB more free space/)
    expect(readdirSync(storeOf(options.dir, 1))).toEqual(files)
    const cluster = await openCluster(options)
    await expect.poll(() => missingIn(cluster), soon).toEqual({})
  })
})
