// `clear` starts a bucket's next generation. Afterwards no thread finds an earlier value, not even after a
// restart.

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openDataDirectory } from '../../../dist/storage/data-directory.js'
import {
  all,
  openCluster,
  refusalOf,
  temporary,
  textOf,
  until,
} from '../../runtime/threads/cluster-helpers.js'
import { replaceFile } from '../../storage/replace-file.js'
import { some } from '../../support/runs.js'
import { attachedWorkers, type CommandWorker } from '../application/attached-workers.js'

const numbers = (count: number) => Array.from({ length: count }, (_, i) => [`k${i}`, i] as const)

test.each(some(['halfsip', 'md5'] as const, 1))(
  'a cleared bucket is empty, and can be written immediately: %s',
  async (hash) => {
    const cluster = await openCluster({ hash })
    const bucket = cluster.bucket<number>('carts')
    const other = cluster.bucket<number>('other')
    await Promise.all([bucket.putMany(numbers(200)), other.putMany(numbers(20))])
    const { context } = await bucket.get('k1')
    expect(await bucket.clear()).toBe(200)
    expect([await bucket.count(), await other.count(), (await bucket.get('k1')).values]).toEqual([0, 20, []])
    expect(bucket.getSync('k2')?.values ?? []).toEqual([])
    // A context from before the clear is still valid.
    await bucket.put('k1', 7, { context })
    expect((await bucket.getMany(['k1', 'k2'])).map(({ value }) => value)).toEqual([7, undefined])
    expect((await all(bucket.keys())).map(textOf)).toEqual(['k1'])
    expect([await bucket.clear(), await bucket.clear(), await bucket.count()]).toEqual([1, 0, 0])
    const objects = () => cluster.status().nodes.map(({ objects }) => objects)
    await until('the nodes have dropped all cleared keys', () => objects().every((count) => count <= 20))
    expect(await cluster.verify()).toMatchObject({ equal: true })
  },
)

test('a clear by any thread is visible in all threads once it returns', async () => {
  const { cluster, hands } = await attachedWorkers(2, { dir: temporary() })
  const [one, two] = hands as [CommandWorker, CommandWorker]
  const bucket = cluster.bucket<string>('default')
  for (let round = 0; round < 5; round++) {
    await one.do('put', { key: 'k', value: 'old', options: { w: 3 } })
    expect([await two.do('get', { key: 'k' }), (await bucket.get('k')).value]).toEqual(['old', 'old'])
    expect(await one.do('clear')).toBe(1)
    expect([await two.do('get', { key: 'k' }), (await bucket.get('k')).value]).toEqual([undefined, undefined])
    await two.do('put', { key: 'k', value: 'new' })
    expect([await one.do('get', { key: 'k' }), await bucket.clear()]).toEqual(['new', 1])
    expect([await one.do('count'), await two.do('getSync', { key: 'k' })]).toEqual([0, undefined])
  }
})

test('a clear works while nodes are unreachable, and also removes the keys that it could not count', async () => {
  const cluster = await openCluster({ nodes: 3 })
  const bucket = cluster.bucket<number>('carts')
  await bucket.putMany(numbers(200), { w: 3 })
  for (const node of [1, 2]) cluster.faults.isolate(node)
  expect(await bucket.clear({ timeout: 300 })).toBeLessThanOrEqual(200)
  cluster.faults.heal()
  await until('the nodes answer again', () => bucket.getSync('k1') !== undefined)
  expect([await bucket.count(), (await bucket.get('k1')).values]).toEqual([0, []])
})

interface Span {
  readonly begun: number
  readonly ended: number
}

interface Recorded {
  readonly puts: readonly (Span & { readonly value: string })[]
  readonly reads: readonly (Span & {
    readonly put: Span & { readonly value: string }
    readonly values: string[]
  })[]
}

test('while all threads write and read, no read sees a value from before the last clear', async () => {
  const { cluster, hands } = await attachedWorkers(3, { dir: temporary() })
  const all: Recorded[] = []
  const clears: Span[] = []
  const clock = () => Number(process.hrtime.bigint())
  // A busy machine may need more than one round for four clears.
  for (let round = 0; clears.length < 4; round++) {
    const until = Date.now() + 4_000
    const recording = hands.map((hand, at) => hand.do('record', { name: `t${at}.${round}`, until }))
    while (Date.now() < until) {
      const begun = clock()
      await cluster.bucket('default').clear()
      clears.push({ begun, ended: clock() })
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    all.push(...((await Promise.all(recording)) as Recorded[]))
  }
  const putOf = new Map(all.flatMap(({ puts }) => puts).map((put) => [put.value, put]))
  for (const read of all.flatMap(({ reads }) => reads)) {
    for (const value of read.values) {
      const put = putOf.get(value) as Span
      const cleared = clears.find(({ begun, ended }) => put.ended < begun && ended < read.begun)
      expect(cleared, `${value} was cleared before the read began`).toBeUndefined()
    }
    // A put that started after the last clear must survive.
    const mayBeGone = clears.some(({ begun, ended }) => ended > read.put.begun && begun < read.ended)
    if (!mayBeGone) expect(read.values).toContain(read.put.value)
  }
})

test('a listing that is open while its bucket is cleared continues with the new keys', async () => {
  const bucket = (await openCluster()).bucket<number>('carts')
  await bucket.putMany(numbers(300))
  const page = await bucket.scan({ limit: 50 })
  const found: string[] = []
  for await (const key of bucket.keys({ limit: 10 })) {
    if (found.length === 50) {
      await bucket.clear()
      await bucket.put('new', 1)
    }
    found.push(textOf(key))
  }
  // Pages that were requested before the clear may still arrive.
  expect(found.length).toBeLessThan(300)
  const rest = await all(bucket.keys({ cursor: page.cursor }))
  expect(rest.map(textOf).filter((key) => key !== 'new')).toEqual([])
})

test('cleared values stay deleted after a restart, and an older version refuses the directory', async () => {
  const dir = temporary()
  let cluster = await openCluster({ dir })
  await cluster.bucket('carts').putMany(numbers(100))
  await cluster.bucket('untouched').putMany(numbers(10))
  await cluster.bucket('carts').clear()
  await cluster.bucket('carts').put('new', 1)
  await cluster.close()
  cluster = await openCluster({ dir })
  expect((await all(cluster.bucket('carts').keys())).map(textOf)).toEqual(['new'])
  expect(await cluster.bucket('untouched').count()).toBe(10)
  await cluster.close()
  const asked = { partitions: undefined, nodes: undefined, hash: undefined }
  expect(() => openDataDirectory(dir, asked, '0.1.0', 3, [])).toThrow('needs generations')
  const file = join(dir, 'buckets.json')
  const stored = readFileSync(file, 'utf8')
  for (const lost of [file, `${file}.new`]) rmSync(lost)
  expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-invalid' })
  replaceFile(file, stored.replace('"generation": 1', '"generation": "1"'))
  expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-invalid' })
})

test('a memory-only bucket is cleared without disk writes, and keeps its later durable writes', async () => {
  const dir = temporary()
  const file = () => readFileSync(join(dir, 'buckets.json.new'), 'utf8')
  let cluster = await openCluster({ dir })
  const cache = cluster.bucket<number>('cache', { durability: 'memory' })
  await cache.clear()
  const first = file()
  for (let i = 0; i < 5; i++) {
    await cache.put('k', i)
    expect(await cache.clear()).toBe(1)
  }
  expect(file()).toBe(first)
  await cluster.setBucket('cache', { durability: 'disk', dw: 1 })
  await cache.put('durable', 1)
  await cluster.close()
  cluster = await openCluster({ dir })
  expect((await cluster.bucket('cache').get('durable')).value).toBe(1)
  await cluster.close()
})
