// A cluster's data directory keeps the acknowledged writes and the options it was created with, and only one
// process can have it open. A refusal to open it gives the reason and leaves the directory unchanged.

import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { hintKey, hostsOwner } from '../../../dist/core/protocol/hint.js'
import { Cluster } from '../../../dist/index.js'
import { closeStore } from '../../../dist/runtime/threads/open-store.js'
import { openRocksStore } from '../../../dist/storage/rocksdb/rocksdb-store.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  all,
  openCluster,
  quick,
  refusalOf,
  temporary,
  textOf,
  until,
} from '../../runtime/threads/cluster-helpers.js'
import { replaceFile } from '../../storage/replace-file.js'
import { some } from '../../support/runs.js'

/** Returns the name, size and modification time of each file, which a refusal must not change. */
function pictureOf(dir: string): string[] {
  return readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'LOCK')
    .map((entry) => {
      const { size, mtimeMs } = statSync(join(entry.parentPath, entry.name))
      return `${join(entry.parentPath, entry.name)} ${size} ${mtimeMs}`
    })
    .sort()
}

/**
 * Returns the directory of a closed cluster with one key. It is copied from a template, which is cheaper than
 * creating it.
 */
function made(): string {
  const dir = temporary()
  cpSync(template, dir, { recursive: true })
  return dir
}

let template: string

beforeAll(async () => {
  template = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
  const cluster = await Cluster.open({ ...quick, dir: template })
  await cluster.bucket('kept').put('k', 'v')
  await cluster.setBucket('kept', { r: 1 })
  await cluster.setBucket('set', { n: 2, conflicts: 'last-write-wins', durability: 'os' })
  cluster.bucket('made', { w: 3, r: 1 })
  cluster.bucket('plain')
  await cluster.close()
})
afterAll(() => rmSync(template, { recursive: true }))

describe('a reopened cluster', () => {
  test('has all its data, and knows that it was shut down gracefully', async () => {
    const dir = temporary()
    const lines: string[] = []
    const first = await Cluster.open({ ...quick, dir })
    const bucket = first.bucket<unknown>('kept')
    await bucket.putMany(Array.from({ length: 500 }, (_, i) => [`k${i}`, { i }] as const))
    await bucket.delete('k1', { context: (await bucket.get('k1')).context as string })
    const { context } = await bucket.put('siblings', 'base')
    await bucket.put('siblings', 'left', { context })
    await bucket.put('siblings', 'right', { context })
    await first.bucket('kept').put('expiring', 'v', { expiresAt: Date.now() + 3_600_000 })
    const { context: earlier } = await first.bucket('kept').put('k0', 'old', {
      context: (await bucket.get('k0')).context as string,
    })
    const { id } = first.status()
    await first.close()

    const log = (_level: string, text: string) => lines.push(text)
    const second = await openCluster({ dir, log })
    expect(lines.filter((line) => line.includes(': was shut down gracefully'))).toHaveLength(3)
    expect(second.status()).toMatchObject({ id, partitions: 16 })
    expect(second.status().nodes.map(({ complete, generation }) => [complete, generation])).toEqual([
      [true, 1],
      [true, 1],
      [true, 1],
    ])
    const again = second.bucket<unknown>('kept')
    expect(await again.count()).toBe(501)
    for (const r of [1, 2, 3]) expect((await again.get('k7', { r })).value).toEqual({ i: 7 })
    expect((await again.get('k1', { r: 1 })).values).toEqual([])
    expect([...(await again.get('siblings')).values].sort()).toEqual(['left', 'right'])
    expect((await again.get('expiring')).expiresAt).toBeGreaterThan(Date.now())
    // An earlier context is still valid.
    await again.put('k0', 'new', { context: earlier })
    expect((await again.get('k0')).values).toEqual(['new'])
  })

  test('keeps the bucket properties that were set explicitly, and only those', async () => {
    const cluster = await openCluster({ dir: made(), dw: 0, w: 1 })
    expect(cluster.bucket('set').properties).toMatchObject({
      n: 2,
      conflicts: 'last-write-wins',
      durability: 'os',
    })
    expect(cluster.bucket('made').properties).toMatchObject({ w: 3, r: 1, dw: 0 })
    expect(cluster.bucket('plain').properties).toMatchObject({ w: 1, dw: 0 })
  })

  test('has the keys of all earlier runs, three times in a row', async () => {
    const dir = temporary()
    for (let life = 1; life <= 3; life++) {
      const cluster = await Cluster.open({ ...quick, dir })
      const bucket = cluster.bucket<number>('lives', { conflicts: 'last-write-wins' })
      expect((await all(bucket.keys())).map(textOf).sort()).toEqual(
        Array.from({ length: life - 1 }, (_, i) => `life ${i + 1}`),
      )
      await bucket.put(`life ${life}`, life)
      await cluster.close()
    }
  })

  test('uses the options it was created with, if none are given', async () => {
    const dir = temporary()
    const first = await Cluster.open({ ...quick, dir, nodes: 4, partitions: 24, hash: 'md5' })
    await first.bucket('kept').put('k', 'v')
    await first.close()
    const cluster = await Cluster.open({ conflicts: 'siblings', dir, log: () => {} })
    expect(cluster.options).toMatchObject({ nodes: 4, partitions: 24, hash: 'md5' })
    expect((await cluster.bucket('kept').get('k')).value).toBe('v')
    await cluster.close()
  })
})

describe('a flush', () => {
  test('writes the row of every acknowledged write on all nodes, including those that are restarting', async () => {
    const cluster = await openCluster({ dir: temporary() })
    const entries = Array.from({ length: 500 }, (_, i) => [`k${i}`, i] as const)
    await cluster.bucket<number>('loaded').putMany(entries, { dw: 0 })
    const unflushed = () => cluster.status().nodes.reduce((sum, { dirtyBytes }) => sum + dirtyBytes, 0)
    await until('nodes tell what they have', () => unflushed() > 0)
    for (const node of [1, 2, 3]) cluster.faults.kill(node)
    await cluster.admin.flush()
    const restarted = { generation: 2, state: expect.stringMatching(/^(up|slow)$/) }
    expect(cluster.status().nodes).toMatchObject([restarted, restarted, restarted])
    // The periodic flush would only start ten seconds after the last one.
    await until('nothing is unflushed', () => unflushed() === 0, 5_000)
  })

  test('that is in progress completes before close returns', async () => {
    const cluster = await openCluster({ dir: temporary() })
    await cluster.bucket('loaded').put('k', 'v', { dw: 0 })
    const flushed = cluster.admin.flush()
    await cluster.close()
    await flushed
    await expect(cluster.admin.flush()).rejects.toMatchObject({ code: 'closed' })
  })
})

describe('opening is refused', () => {
  test('while the directory is open in this or another process', async () => {
    const dir = made()
    const cluster = await openCluster({ dir })
    expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-locked', outcome: 'refused' })
    const script = fileURLToPath(new URL('./open-directory.mjs', import.meta.url))
    const other = spawnSync(process.execPath, [script, dir], { encoding: 'utf8' })
    expect(other.stdout).toBe('data-dir-locked refused\n')
    expect(other.status).toBe(0)
    await cluster.bucket('kept').put('serving', 'on')
    expect((await cluster.bucket('kept').get('serving')).value).toBe('on')
    await cluster.close()
    const after = spawnSync(process.execPath, [script, dir], { encoding: 'utf8' })
    expect(after.stdout).toBe('opened\n')
  })

  const layouts = [
    [{ nodes: 4 }, 'was created with 3 nodes; it cannot be opened with 4'],
    [{ nodes: 2, n: 2 }, 'was created with 3 nodes; it cannot be opened with 2'],
    [{ partitions: 32 }, 'was created with 16 partitions; it cannot be opened with 32'],
    [{ hash: 'md5' }, 'was created with the hash halfsip; it cannot be opened with md5'],
  ] as const

  test.each(some(layouts, 2))(
    'with %j, which differs from the layout of the directory',
    async (options, sentence) => {
      const dir = made()
      const before = pictureOf(dir)
      const error = await refusalOf({ dir, ...options })
      expect(error.code).toBe('data-dir-layout')
      expect(error.message).toBe(`${dir} ${sentence}`)
      expect(pictureOf(dir)).toEqual(before)
    },
  )

  test('for a directory in a newer format', async () => {
    const dir = made()
    const file = join(dir, 'ringspun.json')
    const identity = JSON.parse(readFileSync(file, 'utf8'))
    replaceFile(file, JSON.stringify({ ...identity, format: 5, createdBy: '9.9.9' }))
    const before = pictureOf(dir)
    const error = await refusalOf({ dir })
    expect(error.code).toBe('data-dir-format')
    expect(error.message).toMatch(/^\S+ has format 5, written by ringspun 9\.9\.9; .* knows formats 1 to 4$/)
    expect(pictureOf(dir)).toEqual(before)
  })

  test('for a store that holds writes for other hosts, and those writes are kept', async () => {
    const dir = made()
    const key = hintKey(hostsOwner, 'kept\0k' as Key)
    const openRows = () =>
      new Promise<Store>((resolve, reject) => {
        const path = join(dir, 'node-2', 'objects')
        openRocksStore(path, {}, (error, store) => (store ? resolve(store) : reject(error)))
      })
    const write = await openRows()
    const row = { row: objectRow(3, key), value: Buffer.from('owed') }
    await new Promise((resolve) => write.commit([row], 'disk', resolve))
    await closeStore(write)

    const error = await refusalOf({ dir })
    expect(error.code).toBe('data-dir-format')
    expect(error.message).toBe(
      `${join(dir, 'node-2')} contains hints for other hosts, which this version of ringspun does not support`,
    )
    const read = await openRows()
    const found = new Promise((resolve) => read.read([row.row], (_error, values) => resolve(values)))
    expect(await found).toEqual([row.value])
    await closeStore(read)
  })

  const damages: readonly (readonly [string, string])[] = [
    ['empty', ''],
    ['not JSON', '{'],
    ['a list', '[]'],
    ['null', 'null'],
    ['without a format', '{}'],
    ['without the rest', '{"format": 1}'],
    ['with a strange hash', '{"format":1,"id":"a","partitions":16,"nodes":3,"hash":"x","seed":[1,2]}'],
    ['with 0 nodes', '{"format":1,"id":"a","partitions":16,"nodes":0,"hash":"md5","seed":[1,2]}'],
    ['with half a seed', '{"format":1,"id":"a","partitions":16,"nodes":3,"hash":"md5","seed":[1]}'],
  ]

  test.each(some(damages, 3))('for an identity file that is %s', async (_name, text) => {
    const dir = made()
    replaceFile(join(dir, 'ringspun.json'), text)
    const before = pictureOf(dir)
    const error = await refusalOf({ dir })
    expect(error.code).toBe('data-dir-invalid')
    expect(error.message).toContain('has a corrupt ringspun.json')
    expect(pictureOf(dir)).toEqual(before)
  })

  test.each(some(['{', '[1]', '7', '{"kept": null}', '{"kept": []}', '{"a b": {}}'], 2))(
    'for a buckets.json that contains %s',
    async (text) => {
      const dir = made()
      replaceFile(join(dir, 'buckets.json'), text)
      const error = await refusalOf({ dir })
      expect(error.outcome).toBe('refused')
      expect(error.code).toBe('data-dir-invalid')
      expect(error.message).toContain('corrupt buckets.json')
    },
  )

  test('if a stored bucket quorum does not fit the new defaults, which is not reported as corruption', async () => {
    const error = await refusalOf({ dir: made(), n: 2 })
    expect(error.code).toBe('quorum-invalid')
    expect(error.message).toMatch(/bucket made: .*buckets\.json/)
  })

  test('for a directory that holds unrelated files', async () => {
    const dir = temporary()
    writeFileSync(join(dir, 'thesis.txt'), 'years of work')
    const error = await refusalOf({ dir })
    expect(error.code).toBe('data-dir-invalid')
    expect(error.message).toBe(`${dir} holds "thesis.txt" and no cluster: use an empty directory`)
    expect(readdirSync(dir)).toEqual(['thesis.txt'])
  })

  test('for a file, and for a path below a file', async () => {
    const dir = temporary()
    const file = join(dir, 'file')
    writeFileSync(file, 'x')
    for (const path of [file, join(file, 'below')]) {
      const error = await refusalOf({ dir: path })
      expect(error.code).toBe('data-dir-invalid')
    }
    expect(readFileSync(file, 'utf8')).toBe('x')
  })
})

describe('a new data directory', () => {
  test('is created with any missing parents, accessible only to its owner', async () => {
    const dir = join(temporary(), 'a', 'b')
    const cluster = await openCluster({ dir })
    await cluster.bucket('kept').put('k', 'v')
    expect(statSync(dir).mode & 0o777).toBe(0o700)
    expect(readdirSync(dir).sort()).toEqual([
      'LOCK',
      'buckets.json',
      'buckets.json.new',
      'node-1',
      'node-2',
      'node-3',
      'options.json',
      'processes',
      'ring.json',
      'ring.json.new',
      'ringspun.json',
      'ringspun.json.new',
    ])
  })

  test('can be created through a symbolic link', async () => {
    const parent = temporary()
    mkdirSync(join(parent, 'real'))
    symlinkSync(join(parent, 'real'), join(parent, 'link'))
    const cluster = await openCluster({ dir: join(parent, 'link') })
    await cluster.bucket('kept').put('k', 'v')
    expect(readdirSync(join(parent, 'real'))).toContain('ringspun.json')
    expect((await refusalOf({ dir: join(parent, 'real') })).code).toBe('data-dir-locked')
  })

  test('in place of a removed one holds a different, empty cluster', async () => {
    const dir = made()
    const before = readFileSync(join(dir, 'ringspun.json'), 'utf8')
    rmSync(dir, { recursive: true })
    const cluster = await openCluster({ dir })
    expect((await cluster.bucket('kept').get('k')).values).toEqual([])
    expect(cluster.status().id).not.toBe(JSON.parse(before).id)
  })
})

describe('a directory that disappears while in use', () => {
  test('makes requests fail with storage-unavailable, and reopens under its new name with every acknowledged write', async () => {
    const dir = made()
    const moved = `${temporary()}/moved`
    const log: string[] = []
    const cluster = await openCluster({ dir, log: (_level, text) => log.push(text) })
    const bucket = cluster.bucket('kept')
    await bucket.put('last', 'before')
    renameSync(dir, moved)
    const gone = { code: 'storage-unavailable', outcome: 'refused' }
    await until('the log names the directory', () =>
      log.some((text) => text.startsWith(`${dir} was deleted`)),
    )
    await expect(bucket.put('k', 'later')).rejects.toMatchObject(gone)
    await expect(bucket.get('k')).rejects.toMatchObject(gone)
    await cluster.close()
    expect(existsSync(dir)).toBe(false)
    const again = await openCluster({ dir: moved })
    expect((await again.bucket('kept').get('last', { r: 3 })).values).toEqual(['before'])
    expect((await again.bucket('kept').get('k', { r: 3 })).values).toEqual(['v'])
  })

  test('restarts only the affected node if it is the folder of one node, and the peers refill it', async () => {
    const dir = made()
    const log: string[] = []
    const cluster = await openCluster({ dir, log: (_level, text) => log.push(text) })
    rmSync(join(dir, 'node-2'), { recursive: true })
    await until('node 2 is back', () => log.some((text) => text.startsWith('node 2 is up (start 2)')))
    expect(log.join()).toContain(`node 2 ended: ${join(dir, 'node-2')} was deleted`)
    await expect
      .poll(async () => (await cluster.verify({ deep: true })).equal, { timeout: 30_000 })
      .toBe(true)
    await cluster.close()
    const again = await openCluster({ dir })
    expect((await again.bucket('kept').get('k', { r: 3 })).values).toEqual(['v'])
  })
})
