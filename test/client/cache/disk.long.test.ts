// Tests the limits of a kept cache on disk: its budget, and the reserve of free space.

import { fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { Cache } from '../../../dist/index.js'
import { mountDisk } from '../../life-cycle/small-disk.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { freshSeeds } from '../../support/rotation.js'
import { expectRefused, openSmall, small } from '../helpers.js'

const MiB = 1024 * 1024
const kept = { keep: 'restart', ttl: 86_400_000, memory: MiB } as const
const patient = { timeout: 60_000 }
const valueBytes = 32 * 1024

async function fill(cache: Cache, from: number, to: number): Promise<void> {
  for (let at = from; at < to; at += 8)
    await Promise.all(
      Array.from({ length: 8 }, (_, lane) => cache.set(`${at + lane}`, randomBytes(valueBytes))),
    )
}
const diskBytesOf = (cache: Cache) => expect.poll(() => cache.stats().diskBytes, patient)

test('a budget must be 0 or at least 1 MiB, and a cache in memory has no size on disk', async () => {
  const cluster = await openSmall()
  for (const disk of [-1, 5, MiB + 0.5, '1gb', Number.NaN])
    await expectRefused(() => cluster.cache('c', { disk: disk as number }), 'option-invalid')
  expect(cluster.cache('c', { disk: 0 }).stats().diskBytes).toBeUndefined()
})

test('without a budget all entries stay, and a later budget evicts the oldest but no invalidation', async () => {
  const dir = temporary()
  const first = await openSmall({ dir, ...patient })
  const unlimited = first.cache('kept', kept)
  await unlimited.invalidate('early', 'gone')
  await fill(unlimited, 0, 256)
  await unlimited.set('tagged', 1, { tags: ['late'] })
  await unlimited.invalidate('late', 'gone')
  await diskBytesOf(unlimited).toBeGreaterThan(8 * MiB)
  await first.close()

  const second = await openSmall({ dir, ...patient })
  const cache = second.cache('kept', kept)
  await diskBytesOf(cache).toBeGreaterThan(8 * MiB)
  await expect.poll(() => second.status().nodes.every((node) => node.cacheDiskBytes > MiB)).toBe(true)
  await expect.poll(() => cache.has('0'), patient).toBe(true)
  second.cache('kept', { disk: 4 * MiB })
  await diskBytesOf(cache).toBeLessThan(0.6 * 4 * MiB)
  await second.close()

  const last = (await openSmall({ dir, ...patient })).cache('kept', kept)
  await expect.poll(() => last.has('255'), patient).toBe(true)
  expect([await last.has('0'), await last.has('100'), await last.has('tagged')]).toEqual([
    false,
    false,
    false,
  ])
  await last.clear()
  await diskBytesOf(last).toBe(0)
}, 180_000)

test('a cache at its budget keeps its deletions while a node joins', async () => {
  const cluster = await openSmall({ dir: temporary(), ...patient })
  const cache = cluster.cache('kept', { ...kept, disk: 2 * MiB })
  await fill(cache, 0, 64)
  const deleted = Array.from({ length: 32 }, (_, at) => `${32 + at}`)
  cluster.admin.plan({ join: 1 })
  const joined = cluster.admin.commit()
  await Promise.all(deleted.map((key) => cache.delete(key)))
  await fill(cache, 64, 128)
  await joined
  await diskBytesOf(cache).toBeLessThan(2 * MiB)
  expect(await cache.getMany(deleted)).toEqual(deleted.map(() => undefined))
}, 180_000)

test.each([1, ...freshSeeds(1)])(
  'no replaced or removed value returns after SIGKILL, and the budget holds (seed %i)',
  async (seed) => {
    const [root, keys, disk] = [temporary(), 240, 2 * MiB]
    const log = join(root, 'changes')
    const options = { ...small, ...patient, dir: join(root, 'data') }
    writeFileSync(log, '')
    for (let round = 1; round <= 2; round++) {
      const settings = {
        cluster: options,
        cache: { ...kept, disk },
        log,
        seed: (seed % 1000) * 10 + round,
        keys,
      }
      const child = fork(new URL('./disk-writer.mjs', import.meta.url), [JSON.stringify(settings)], {
        execArgv: [],
      })
      onTestFinished(() => void child.kill('SIGKILL'))
      const sizes: number[] = []
      child.on(
        'message',
        (bytes: number) => sizes.push(bytes) === 600 + (seed % 100) && child.kill('SIGKILL'),
      )
      expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
      // A node that has not counted its entries yet may add a fifth of its budget.
      expect(Math.max(...sizes)).toBeLessThan((round === 1 ? 1.05 : 1.25) * disk)
    }
    const floors = new Map(
      readFileSync(log, 'latin1')
        .trim()
        .split('\n')
        .map((line) => line.split(' ') as [string, string]),
    )
    const cache = (await openSmall(options)).cache<{ version: number }>('kept', kept)
    await diskBytesOf(cache).toBeGreaterThan(disk / 8)
    const found = await cache.getMany([...floors.keys()])
    expect(found.filter((value) => value !== undefined).length).toBeGreaterThan(0)
    const revived = [...floors].filter(([, floor], at) => (found[at]?.version ?? Infinity) < Number(floor))
    expect(revived).toEqual([])
  },
  180_000,
)

test('a cache gives space back when other files fill the disk, and warns once', async ({ skip }) => {
  const root = temporary()
  const unmount = mountDisk(root)
  if (unmount === undefined) return skip()
  onTestFinished(unmount)
  const warnings: string[] = []
  const cluster = await openSmall({
    dir: join(root, 'data'),
    ...patient,
    log: (_, text) => warnings.push(text),
  })
  const cache = cluster.cache('kept', kept)
  const freeBytes = () => statfsSync(root).bavail * statfsSync(root).bsize
  const lowWarnings = () => warnings.filter((text) => text.includes('nearly full'))
  await fill(cache, 0, 640)
  await diskBytesOf(cache).toBeGreaterThan(20 * MiB)
  expect(lowWarnings()).toEqual([])

  writeFileSync(join(root, 'filler'), Buffer.alloc(freeBytes() - 45 * MiB))
  await cluster.bucket('orders').put('first', 1)
  await diskBytesOf(cache).toBe(0)
  await expect.poll(freeBytes, patient).toBeGreaterThan(60 * MiB)
  await expect.poll(lowWarnings, patient).not.toEqual([])
  await cache.set('new', 'in memory')
  await cluster.bucket('orders').put('second', 2)
  expect([await cache.get('new'), cache.stats().diskBytes]).toEqual(['in memory', 0])
  expect(lowWarnings()).toHaveLength(1)
}, 180_000)
