// `check` predicts what the other tools do with a corrupt directory: whether `Cluster.open` accepts it, and
// which keys `salvage` and `accept-loss` keep.

import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { restoreTo } from '../../../dist/cli/recovery/restore.js'
import { Cluster, type ClusterOptions } from '../../../dist/index.js'
import { acceptLosses } from '../../../dist/owner/operator/accept-losses.js'
import { salvageDirectory } from '../../../dist/owner/operator/salvage/salvage.js'
import { openDataDirectory } from '../../../dist/storage/data-directory.js'
import { copyFolder } from '../../../scripts/chaos/file-faults.mjs'
import { corruptNodes } from '../../../scripts/chaos/several-stores/faults.mjs'
import { ringspun } from '../../cli/helpers.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { seeds } from '../../support/runs.js'
import { availableStores } from '../../support/stores.js'
import { aged, flip, keys, missingIn, patient, storeOf, untilRepaired } from './damaged-directory.js'
import { bucketNames, writeRound } from './verdict-writer.mjs'

const small = { partitions: 4, threads: 0, memory: 4 << 20, reapAfterMs: 0, log: () => {} }
const writer = fileURLToPath(new URL('./verdict-writer.mjs', import.meta.url))
const check = async (dir: string) => (await salvageDirectory(dir, {})).report

function copyOf(from: string, to = temporary()): string {
  copyFolder(from, to)
  return to
}

function crashAfterRound(options: ClusterOptions, round: number): void {
  expect(
    spawnSync(process.execPath, [writer, JSON.stringify([options, round])], { encoding: 'utf8' }),
  ).toMatchObject({ signal: 'SIGKILL' })
}

function lastFile(store: string, pattern: RegExp): string {
  return join(
    store,
    readdirSync(store)
      .filter((name) => pattern.test(name))
      .sort()
      .at(-1) as string,
  )
}

/** Makes the next start repair a store, all of whose rows stay readable. */
function breakHead(store: string): void {
  if (existsSync(join(store, 'CURRENT'))) rmSync(join(store, 'CURRENT'))
  else writeFileSync(join(store, 'rows.sqlite'), 'broken', { flag: 'r+' })
}

async function opens(dir: string): Promise<boolean> {
  const cluster = await Cluster.open({ ...small, dir }).catch((error: Error) => {
    expect(error.message).toContain('every store is corrupt')
  })
  // A close fails if its last flush meets corruption that was hidden so far.
  await cluster?.close().catch(() => {})
  return cluster !== undefined
}

async function keysIn(dir: string): Promise<string[]> {
  const cluster = await Cluster.open({ ...small, dir })
  const found: string[] = []
  try {
    for (const name of bucketNames)
      for await (const { key } of cluster.bucket(name).entries({ ...patient, keyType: 'text' }))
        found.push(`${name}/${key}`)
  } finally {
    await cluster.close()
  }
  return found.sort()
}

describe.each(availableStores)('with %s', (store) => {
  let root: string
  afterAll(() => rmSync(root, { recursive: true }))
  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
    for (const nodes of [1, 3]) {
      const options = { ...small, store, nodes, dir: join(root, `repaired-${nodes}`) }
      const keep = (state: string) => copyOf(options.dir, join(root, `${state}-${nodes}`))
      await (await writeRound(options, 0)).close()
      keep('older')
      crashAfterRound(options, 1)
      keep('crashed')
      await (await writeRound(options, 2)).close()
      keep('closed')
      for (let node = 1; node <= nodes; node++) breakHead(storeOf(options.dir, node))
      await acceptLosses(options)
      await (await writeRound(options, 3)).close()
    }
  }, 240_000)

  test.each(seeds(1, 200))('check predicts the open, salvage and accept-loss for seed %i', async (seed) => {
    const random = seededRandom(seed)
    const nodes = seed % 2 === 0 ? 1 : 3
    const state = ['crashed', 'closed', 'repaired'][randomBelow(random, 3)]
    const dir = copyOf(join(root, `${state}-${nodes}`))
    const title = `${state}, ${corruptNodes(dir, join(root, `older-${nodes}`), random).join('; ')}`
    const saved: string[] = []
    const { report } = await salvageDirectory(dir, {
      onObject: (bucket, key) => saved.push(`${bucket}/${key}`),
    })
    expect(saved, title).toHaveLength(report.keys)
    expect(await opens(copyOf(dir)), title).toBe(report.opens)
    const lostPartitions = new Set(
      report.losses.flatMap(({ ranges }) => ranges.map(({ partition }) => partition)),
    )
    expect(await acceptLosses({ ...small, dir }), title).toBe(lostPartitions.size)
    expect(await check(dir), title).toMatchObject({ verdict: 'intact', keys: report.keys })
    expect(await keysIn(dir), title).toEqual(saved.sort())
  })

  test('a drained store supplies the key that the current store has lost', async () => {
    const options = await aged({ store, nodes: 1 })
    breakHead(storeOf(options.dir, 1))
    await acceptLosses({ ...small, ...options })
    await (await openCluster(options)).close()
    flip(options.dir, 1, 'k20')
    expect(await check(options.dir)).toMatchObject({ opens: true, keys: keys.length })
    const cluster = await openCluster(options)
    await expect.poll(() => missingIn(cluster), patient).toEqual({})
  })
})

describe('a single node that has crashed', () => {
  function crashed(): string {
    const dir = temporary()
    for (const round of [0, 1]) crashAfterRound({ ...small, nodes: 1, dir }, round)
    return dir
  }

  test('is intact if an unsynced log record ends in zeros', async () => {
    const dir = crashed()
    const before = await check(dir)
    appendFileSync(
      lastFile(storeOf(dir, 1), /\.log$/),
      Buffer.concat([Buffer.of(1, 2, 3, 4, 50, 0, 1, 9)], 57),
    )
    expect(await check(dir)).toEqual({ ...before, verdict: 'intact' })
    expect(await keysIn(dir)).toHaveLength(before.keys)
  })

  test('keeps the table that a truncated manifest no longer lists', async () => {
    const dir = crashed()
    const before = await keysIn(copyOf(dir))
    const manifest = lastFile(storeOf(dir, 1), /^MANIFEST/)
    truncateSync(manifest, statSync(manifest).size - 60)
    expect([(await check(dir)).opens, await opens(dir)]).toEqual([false, false])
    await acceptLosses({ ...small, dir })
    expect(await keysIn(dir)).toEqual(before)
  })
})

test('check accepts a directory whose first open was interrupted', async () => {
  const dir = temporary()
  openDataDirectory(dir, { nodes: 3, partitions: 4, hash: undefined }, '0.3.0').close()
  expect(await check(dir)).toMatchObject({ verdict: 'intact', opens: true, keys: 0 })
})

describe('without either copy of ring.json', () => {
  function withoutRing(dir: string): string {
    for (const name of ['ring.json', 'ring.json.new']) rmSync(join(dir, name))
    return dir
  }

  test('check and the open find every key if no partition has moved', async () => {
    const dir = temporary()
    await (await writeRound({ ...small, nodes: 3, dir }, 0)).close()
    expect(await check(withoutRing(dir))).toMatchObject({ opens: true, keys: 60 })
    expect(await keysIn(dir)).toHaveLength(60)
  })

  test('check and the open refuse a directory whose members have changed', async () => {
    const dir = temporary()
    const cluster = await writeRound({ ...small, nodes: 3, dir }, 0)
    cluster.admin.plan({ join: 1 })
    await cluster.admin.commit()
    await until('the transfers end', () => !cluster.admin.transfers().isChanging, 60_000)
    await cluster.close()
    const refusal = { code: 'data-dir-invalid', message: expect.stringContaining('partitions have moved') }
    await expect(check(withoutRing(dir))).rejects.toMatchObject(refusal)
    await expect(Cluster.open({ ...small, dir })).rejects.toMatchObject(refusal)
  })
})

test('check tells the operator to unpack a copy into an empty directory', async () => {
  const options = await aged({ nodes: 1 })
  const copy = copyOf(options.dir)
  await (await openCluster(options)).close()
  const { status, stdout } = ringspun('check', '--dir', copyOf(copy, options.dir))
  expect([status, stdout]).toEqual([2, expect.stringMatching(/older copy.*does not open.*empty directory/s)])
})

test('accept-loss reads a store that was set aside and never copied', async () => {
  const options = { ...small, nodes: 1, dir: temporary() }
  await (await writeRound(options, 0)).close()
  const later = copyOf(options.dir)
  await (await writeRound({ ...options, dir: later }, 5)).close()
  copyOf(storeOf(later, 1), `${storeOf(options.dir, 1)}.damaged-1`)
  const all = await keysIn(later)
  expect(await check(options.dir)).toMatchObject({ verdict: 'lost', opens: true, keys: all.length })
  await acceptLosses(options)
  expect([(await check(options.dir)).verdict, await keysIn(options.dir)]).toEqual(['intact', all])
})

test('salvage keeps the indexes, and takes no replaced value from a drained store', async () => {
  const options = { ...small, nodes: 1, dir: temporary() }
  const indexes = { byCity: ['city'] }
  for (let start = 0; start < 6; start++) {
    const cluster = await openCluster(options)
    await untilRepaired(cluster)
    await cluster
      .bucket('orders', { conflicts: 'last-write-wins', indexes })
      .put('o', { city: 'Oslo' }, patient)
    const carts = cluster.bucket('carts', { clockEntries: 2 })
    await carts.put('c', start, { ...patient, context: (await carts.get('c', patient)).context })
    await cluster.close()
    if (start === 0) breakHead(storeOf(options.dir, 1))
  }
  for (const status of [0, 2]) {
    if (status === 2) rmSync(lastFile(storeOf(options.dir, 1), /^MANIFEST/))
    const [file, dir] = [join(temporary(), 'saved.rsb'), temporary()]
    expect(ringspun('salvage', file, '--dir', options.dir).status).toBe(status)
    writeFileSync(join(dir, '.DS_Store'), '')
    await restoreTo(dir, file, { log() {} })
    const restored = await openCluster({ ...options, dir })
    expect(await restored.bucket('orders').count({ ...patient, index: 'byCity', equals: ['Oslo'] })).toBe(1)
    expect((await restored.bucket('carts').get('c', patient)).values).toEqual([5])
  }
})

test('a corrupt indexes.json keeps the directory from opening, but not from being salvaged', async () => {
  const { dir } = await aged({ nodes: 1 })
  writeFileSync(join(dir, 'indexes.json'), '{')
  expect(await check(dir)).toMatchObject({ opens: false, keys: keys.length, losses: [] })
})

describe('invalidated cache entries', () => {
  const options = () => ({ threads: 0, dir: temporary() })
  const pagesOf = (cluster: Cluster) => cluster.cache<string>('pages', { keep: 'restart' })

  async function expectGone(cluster: Cluster): Promise<void> {
    const found = await Promise.all(keys.map((key) => pagesOf(cluster).getOrSet(key, () => 'denied')))
    expect(found).not.toContain('allowed')
  }

  test('return neither through salvage nor after a repair', async () => {
    const given = options()
    const first = await openCluster(given)
    await Promise.all(keys.map((key) => pagesOf(first).set(key, 'allowed', { tags: [key] })))
    await pagesOf(first).invalidate(keys, 'gone')
    await first.close()
    expect((await check(given.dir)).keys).toBeGreaterThan(keys.length)
    rmSync(storeOf(given.dir, 2), { recursive: true })
    expect(await check(given.dir)).toMatchObject({ verdict: 'repairable', keys: 0 })
    await expectGone(await openCluster(given))
  })

  test('do not return if their loads were in flight while a node lost its store', async () => {
    const given = options()
    const first = await openCluster(given)
    const loads: ((value: string) => void)[] = []
    const load = () =>
      loads.length < keys.length ? new Promise<string>((resolve) => loads.push(resolve)) : 'denied'
    const calls = keys.map((key) => pagesOf(first).getOrSet(key, load, { tags: [key] }))
    await until('all loads have started', () => loads.length === keys.length)
    await pagesOf(first).invalidate(keys, 'gone')
    first.faults.wipe(2)
    await until('the wipe is recorded', () => existsSync(join(given.dir, 'damage.json')))
    await untilRepaired(first)
    for (const resolve of loads) resolve('allowed')
    await Promise.all(calls)
    await first.close()
    await expectGone(await openCluster(given))
  })
})
