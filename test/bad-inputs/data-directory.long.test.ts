// The sixty bad inputs (README.md) in the data directory. A directory that cannot be opened is refused with
// its error code and left byte-for-byte unchanged. Full and read-only disks are real tmpfs mounts, if this
// process is allowed to mount.

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Cluster, type ClusterOptions } from '../../dist/index.js'
import { openCluster, quick, refusalOf, temporary, until } from '../runtime/threads/cluster-helpers.js'
import { replaceFile } from '../storage/replace-file.js'

let template: string
let stranger: string

async function make(dir: string): Promise<void> {
  const cluster = await Cluster.open({ ...quick, dir })
  await cluster.bucket('inputs').put('kept', 'before')
  await cluster.close()
}

beforeAll(async () => {
  const dir = spawnSync('mktemp', ['-d'], { encoding: 'utf8' }).stdout.trim()
  ;[template, stranger] = [join(dir, 'ours'), join(dir, 'theirs')]
  await make(template)
  await make(stranger)
})
afterAll(() => rmSync(join(template, '..'), { recursive: true }))

/** Creates the directory of a closed cluster that holds one key. */
function made(): string {
  const dir = join(temporary(), 'data')
  cpSync(template, dir, { recursive: true })
  return dir
}

/** Returns the contents of every file except the lock. */
function contents(dir: string): Record<string, string> {
  if (!statSync(dir).isDirectory()) return { [dir]: readFileSync(dir, 'latin1') }
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  return Object.fromEntries(
    files
      .map((entry) => join(entry.parentPath, entry.name))
      .filter((path) => !path.endsWith('LOCK'))
      .map((path) => [path, readFileSync(path, 'latin1')]),
  )
}

async function expectServes(dir: string, options: ClusterOptions = {}): Promise<void> {
  const cluster = await Cluster.open({ ...quick, ...options, dir })
  expect((await cluster.bucket('inputs').get('kept', { r: 3 })).values).toEqual(['before'])
  await cluster.bucket('probe').put('k', 'v', { w: 3 })
  expect((await cluster.bucket('probe').get('k', { r: 3 })).value).toBe('v')
  await cluster.close()
}

const rewrite = (dir: string, file: string, change: (text: string) => string) =>
  replaceFile(join(dir, file), change(readFileSync(join(dir, file), 'utf8')))

describe('#56 a directory is refused and left unchanged', () => {
  type Spoil = (dir: string) => void
  type Row = readonly [title: string, code: string, sentence: RegExp, spoil: Spoil]
  const table: readonly Row[] = [
    [
      '#56 a newer format',
      'data-dir-format',
      /has format 5/,
      (dir) => rewrite(dir, 'ringspun.json', (json) => json.replace('"format": 4', '"format": 5')),
    ],
    [
      '#56 a feature of a later version',
      'data-dir-format',
      /needs tomorrow, which ringspun/,
      (dir) => rewrite(dir, 'ringspun.json', (json) => json.replace('"needs": []', '"needs": ["tomorrow"]')),
    ],
    [
      '#56 the ring of another cluster',
      'data-dir-invalid',
      /ring.json belongs to another cluster/,
      (dir) => replaceFile(join(dir, 'ring.json'), readFileSync(join(stranger, 'ring.json'))),
    ],
    [
      '#56 the node of another cluster',
      'data-dir-invalid',
      /has a folder node-2 that belongs to node 2 of the cluster [0-9a-f]{32}/,
      (dir) => {
        rmSync(join(dir, 'node-2'), { recursive: true })
        cpSync(join(stranger, 'node-2'), join(dir, 'node-2'), { recursive: true })
      },
    ],
    [
      '#56 two swapped node folders',
      'data-dir-invalid',
      /has a folder node-1 that belongs to node 2 of this cluster/,
      (dir) => {
        renameSync(join(dir, 'node-1'), join(dir, 'aside'))
        renameSync(join(dir, 'node-2'), join(dir, 'node-1'))
        renameSync(join(dir, 'aside'), join(dir, 'node-2'))
      },
    ],
    [
      '#56 a corrupt owner.json',
      'data-dir-invalid',
      /corrupt node-3\/owner\.json/,
      (dir) => replaceFile(join(dir, 'node-3', 'owner.json'), '[]'),
    ],
    [
      '#56 node folders without ringspun.json',
      'data-dir-invalid',
      /has lost ringspun\.json\. Restore this file from a backup, and keep all others/,
      (dir) => {
        for (const file of ['ringspun.json', 'ringspun.json.new']) rmSync(join(dir, file))
      },
    ],
    [
      '#39 an identity of 10^6 brackets',
      'data-dir-invalid',
      /corrupt ringspun\.json/,
      (dir) => replaceFile(join(dir, 'ringspun.json'), '['.repeat(1e6)),
    ],
    [
      '#39 1e400 nodes',
      'data-dir-invalid',
      /corrupt ringspun\.json/,
      (dir) => rewrite(dir, 'ringspun.json', (json) => json.replace('"nodes": 3', '"nodes": 1e400')),
    ],
    [
      '#54 a bucket with an unknown option',
      'data-dir-invalid',
      /corrupt buckets\.json/,
      (dir) => replaceFile(join(dir, 'buckets.json'), '{"inputs": {"copies": 3}}'),
    ],
    [
      '#37 a bucket called __proto__ with a prototype',
      'data-dir-invalid',
      /corrupt buckets\.json/,
      (dir) => replaceFile(join(dir, 'buckets.json'), '{"__proto__": {"polluted": 1}}'),
    ],
  ]

  test.each(table)('%s', async (_title, code, sentence, spoil) => {
    const dir = made()
    spoil(dir)
    const before = contents(dir)
    const error = await refusalOf({ dir })
    expect({ code: error.code, outcome: error.outcome }).toEqual({ code, outcome: 'refused' })
    expect(error.message).toMatch(sentence)
    expect(error.message).toContain(dir)
    expect(contents(dir)).toEqual(before)
    expect(({} as { polluted?: unknown }).polluted).toBeUndefined()
  })

  test('#56 different settings', async () => {
    const dir = made()
    const before = contents(dir)
    const error = await refusalOf({ dir, nodes: 4 })
    expect(error).toMatchObject({ code: 'data-dir-layout', outcome: 'refused' })
    expect(error.message).toBe(`${dir} was created with 3 nodes; it cannot be opened with 4`)
    expect(contents(dir)).toEqual(before)
  })

  test('#56 a file instead of a directory', async () => {
    const file = join(temporary(), 'file')
    writeFileSync(file, 'precious')
    expect(await refusalOf({ dir: file })).toMatchObject({ code: 'data-dir-invalid' })
    expect(readFileSync(file, 'utf8')).toBe('precious')
  })

  test('#56 a directory that is locked by an open cluster', async () => {
    const dir = made()
    const cluster = await openCluster({ dir })
    expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-locked' })
    expect((await cluster.bucket('inputs').get('kept', { r: 3 })).values).toEqual(['before'])
  })
})

describe('#56 a directory is opened', () => {
  test('#56 a missing directory is created, accessible only to its owner', async () => {
    const dir = join(temporary(), 'not', 'there')
    await make(dir)
    expect(statSync(dir).mode & 0o777).toBe(0o700)
    await expectServes(dir)
  })

  test('#56 a symbolic link is followed', async () => {
    const link = join(temporary(), 'link')
    symlinkSync(made(), link)
    await expectServes(link)
  })

  test('#56 a missing node folder is recreated, and the node catches up from its peers', async () => {
    const dir = made()
    rmSync(join(dir, 'node-2'), { recursive: true })
    await expectServes(dir)
    expect(existsSync(join(dir, 'node-2', 'owner.json'))).toBe(true)
  })

  const open: readonly (readonly [string, (dir: string) => void, RegExp])[] = [
    ['#56 mode 0777', (dir) => chmodSync(dir, 0o777), /can be written by others \(mode 777\): chmod 700 it$/],
    [
      '#56 a different owner',
      (dir) => chownSync(dir, 4321, 4321),
      /belongs to user 4321, this process is user 0$/,
    ],
  ]

  test.skipIf(process.getuid?.() !== 0).each(open)('%s logs a warning', async (_title, change, sentence) => {
    const dir = made()
    change(dir)
    const lines: string[] = []
    await expectServes(dir, { log: (level, text) => lines.push(`${level}: ${text}`) })
    expect(lines.filter((line) => sentence.test(line))).toHaveLength(1)
    expect(lines.find((line) => sentence.test(line))).toMatch(/^warn: /)
  })
})

/** Mounts a disk of this size until the test finishes. Returns undefined if this process may not mount. */
function disk(bytes: number): string | undefined {
  const dir = temporary()
  if (process.platform !== 'linux') return undefined
  const mount = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes},mode=700`, 'tmpfs', dir])
  if (mount.status !== 0) return undefined
  onTestFinished(() => {
    spawnSync('umount', ['-l', dir])
  })
  return dir
}

const remount = (dir: string, options: string) =>
  expect(spawnSync('mount', ['-o', `remount,${options}`, dir]).status).toBe(0)

describe('#56 disks', () => {
  const MiB = 1024 * 1024

  test('#56 a read-only disk is refused, and served once it is writable again', async (context) => {
    const place = disk(256 * MiB)
    if (place === undefined) return context.skip('this process may not mount')
    const dir = join(place, 'data')
    cpSync(template, dir, { recursive: true })
    remount(place, 'ro')
    const error = await refusalOf({ dir })
    expect(error).toMatchObject({ code: 'data-dir-invalid', outcome: 'refused' })
    expect(error.message).toContain('EROFS')
    expect(await refusalOf({ dir: join(place, 'new') })).toMatchObject({ code: 'data-dir-invalid' })
    remount(place, 'rw')
    await expectServes(dir)
  })

  test.for([
    { size: 64, nodes: 3, least: 3.5 },
    { size: 96, nodes: 5, least: 3.5 },
    { size: 512, nodes: 3, least: 24 },
  ])('#56 $nodes nodes do not reserve all of a $size MiB disk', async ({ size, nodes, least }, context) => {
    const place = disk(size * MiB)
    if (place === undefined) return context.skip('this process may not mount')
    const dir = join(place, 'data')
    const cluster = await openCluster({ dir, nodes, store: 'rocksdb' })
    await cluster.bucket('first').put('k', 1)
    await cluster.close()
    // The reservations last only milliseconds, but each is 1.1 times the write buffer that RocksDB logs.
    const buffers = Array.from({ length: nodes }, (_, at) => {
      const log = readFileSync(join(dir, `node-${at + 1}`, 'objects', 'LOG'), 'utf8')
      return Number(/Options\.write_buffer_size: (\d+)/.exec(log)?.[1]) / MiB
    })
    expect(buffers.reduce((sum, each) => sum + each)).toBeLessThanOrEqual(size / 2)
    expect(Math.min(...buffers)).toBeGreaterThanOrEqual(least)
  })

  test('#56 a new cluster is refused on a full disk, and created once there is space', async (context) => {
    const place = disk(16 * 1024)
    if (place === undefined) return context.skip('this process may not mount')
    const dir = join(place, 'data')
    const error = await refusalOf({ dir })
    expect({ code: error.code, outcome: error.outcome }).toEqual({
      code: 'storage-unavailable',
      outcome: 'refused',
    })
    remount(place, `size=${256 * MiB}`)
    await make(dir)
    await expectServes(dir)
  })

  test('#56 an existing cluster on a full disk serves reads, and accepts writes once there is space', async (context) => {
    const place = disk(256 * MiB)
    if (place === undefined) return context.skip('this process may not mount')
    const dir = join(place, 'data')
    cpSync(template, dir, { recursive: true })
    fill(join(place, 'ballast'))
    const cluster = await openCluster({ dir })
    const bucket = cluster.bucket('inputs')
    const states = () => cluster.status().nodes.map(({ state }) => state)
    expect(states()).toEqual(['full', 'full', 'full'])
    expect((await bucket.get('kept', { r: 3 })).values).toEqual(['before'])
    await expect(bucket.put('k', 'v')).rejects.toMatchObject({ code: 'unavailable', outcome: 'refused' })
    rmSync(join(place, 'ballast'), { recursive: true })
    await until('all nodes take writes', () => states().every((state) => state === 'up'))
    await bucket.put('k', 'v', { w: 3 })
    await cluster.close()
    await expectServes(dir)
  })

  // Pages are 4 KiB. The status table that processes share takes four of them.
  test.for([0, 4])(
    '#56 processes can share a cluster on a disk with only %i free pages',
    async (pages, context) => {
      const place = disk(256 * MiB)
      if (place === undefined) return context.skip('this process may not mount')
      const dir = join(place, 'data')
      cpSync(template, dir, { recursive: true })
      writeFileSync(join(place, 'free'), Buffer.alloc(pages * 4096))
      fill(join(place, 'ballast'))
      rmSync(join(place, 'free'))
      const cluster = await Cluster.open({ ...quick, dir, shared: { lingerMs: 0 } })
      expect((await cluster.bucket('inputs').get('kept')).values).toEqual(['before'])
      await cluster.close()
    },
  )
})

/** Fills the rest of the disk. */
function fill(file: string): void {
  mkdirSync(file)
  for (const size of [1024 * 1024, 4096]) {
    for (let i = 0; ; i++) {
      try {
        writeFileSync(join(file, `${size}-${i}`), Buffer.alloc(size, 1))
      } catch {
        break
      }
    }
  }
}

test('#27 a context from before a restore does not replace versions that it has not seen', async () => {
  const dir = made()
  const backup = join(temporary(), 'backup')
  const begin = async () => {
    const cluster = await openCluster({ dir })
    return { cluster, bucket: cluster.bucket('inputs') }
  }
  cpSync(dir, backup, { recursive: true })
  const later = await begin()
  const read = await later.bucket.get('kept')
  const { context } = await later.bucket.put('kept', 'of the time that is gone', {
    context: read.context as string,
  })
  await later.cluster.close()
  rmSync(dir, { recursive: true })
  cpSync(backup, dir, { recursive: true })

  const again = await begin()
  expect((await again.bucket.get('kept', { r: 3 })).values).toEqual(['before'])
  // Make more writes than the restore discarded. The old context must not cover any of them.
  const { context: now } = await again.bucket.get('kept')
  await again.bucket.put('kept', 'new', { context: now as string })
  await again.bucket.put('kept', 'newer')
  await again.bucket.put('kept', 'by the old context', { context })
  const { values } = await again.bucket.get('kept', { r: 3 })
  expect([...values].sort()).toEqual(['by the old context', 'new', 'newer'])
})
