// Results belong to the caller. Byte arrays in a value, at any depth, are copies aligned to 8 bytes.
// Modifying or transferring them affects no replica and no other value.

import { once } from 'node:events'
import { MessageChannel, Worker } from 'node:worker_threads'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Bucket, Cluster, type GetResult } from '../../dist/index.js'
import { conflicts, toAllReplicas } from '../support/conflict-modes.js'
import { small } from './helpers.js'

interface Photo {
  readonly who: string
  readonly pixels: Uint8Array
}

let cluster: Cluster
let photos: Bucket<Photo>
let raw: Bucket<Uint8Array>
/** A range of lengths, so that the surrounding data has varied offsets too. */
const lengths = [0, 1, 8, 31, 100, 1000, 1537, 3000, 20_000]
const bytesOf = (length: number) => Buffer.from(Array.from({ length }, (_, i) => (i * 7 + length) & 0xff))

beforeAll(async () => {
  cluster = await Cluster.open({ ...small, conflicts, memory: 64 * 1024 * 1024 })
  photos = cluster.bucket('photos', { conflicts })
  raw = cluster.bucket('raw', { conflicts })
  for (const length of lengths) {
    // The keys also vary in length. Some values expire, because those take a different read path.
    const ttl = length % 2 === 0 ? {} : { ttl: 600_000 }
    await photos.put(`${length}`, { who: 'ann', pixels: bytesOf(length) }, { ...toAllReplicas, ...ttl })
    await raw.put(`${length}`, bytesOf(length), { ...toAllReplicas, ...ttl })
  }
})
afterAll(() => cluster.close())

type Read = <T>(bucket: Bucket<T>, key: string) => Promise<readonly T[] | undefined>
const valuesOf = <T>(result: GetResult<T> | undefined) => result?.values

const reads: readonly (readonly [string, Read])[] = [
  ['get', async (bucket, key) => valuesOf(await bucket.get(key))],
  ['get by messages', async (bucket, key) => valuesOf(await bucket.get(key, { pr: 2 }))],
  ['getSync', async (bucket, key) => valuesOf(bucket.getSync(key))],
  ['getMany', async (bucket, key) => valuesOf((await bucket.getMany(['other', key]))[1])],
  [
    'scan',
    async (bucket, key) => (await bucket.scan()).entries.find((each) => String(each.key) === key)?.values,
  ],
  [
    'entries',
    async (bucket, key) => {
      for await (const each of bucket.entries()) if (String(each.key) === key) return each.values
      return undefined
    },
  ],
  [
    'previous',
    async (bucket, key) =>
      (await bucket.expire(key, Date.now() + 600_000, { returnPrevious: true, ...toAllReplicas })).previous,
  ],
]

describe.each(reads)('bytes returned by %s', (_name, read) => {
  test('are aligned copies', async () => {
    for (const length of lengths) {
      const [[photo], [bytes]] = [await read(photos, `${length}`), await read(raw, `${length}`)] as [
        Photo[],
        Uint8Array[],
      ]
      for (const found of [photo?.pixels, bytes] as Uint8Array[]) {
        expect(found.byteOffset % 8).toBe(0)
        expect(bytesOf(length).equals(found)).toBe(true)
        found.fill(0xee)
      }
      for (const bucketOfAll of [photos, raw] as Bucket<Photo | Uint8Array>[]) {
        const [again] = (await bucketOfAll.get(`${length}`, { r: 3 })).values as [Photo | Uint8Array]
        expect(bytesOf(length).equals('pixels' in again ? again.pixels : again)).toBe(true)
      }
    }
  })
})

test('a context that is read after the caller modified the value is still correct', async () => {
  const siblings = cluster.bucket<Uint8Array>('siblings', { conflicts: 'siblings' })
  for (const length of lengths) {
    await siblings.put('k', bytesOf(length), { context: (await siblings.get('k')).context })
    const result = siblings.getSync('k') ?? (await siblings.get('k'))
    result.value?.fill(0xee)
    await siblings.put('k', bytesOf(5), { context: result.context })
    expect((await siblings.get('k')).values).toEqual([bytesOf(5)])
  }
})

test('a merge function may modify its arguments', async () => {
  const merged = cluster.bucket<Photo>('merged', {
    conflicts: 'siblings',
    merge: (a, b) => {
      a.pixels.fill(0xee)
      b.pixels.fill(0xee)
      return a
    },
  })
  await merged.put('k', { who: 'ann', pixels: bytesOf(9) })
  await merged.put('k', { who: 'bob', pixels: bytesOf(10) })
  await merged.get('k')
  const plain = cluster.bucket<Photo>('merged')
  const { values } = await plain.get('k', { r: 3 })
  const found = values.map(({ pixels }) => pixels).sort((a, b) => a.length - b.length)
  expect(found).toEqual([bytesOf(9), bytesOf(10)])
})

test('bytes are copies in an attached thread too', async () => {
  const code = `
    const { parentPort, workerData: { url, handle } } = require('node:worker_threads')
    import(url).then(async ({ Cluster }) => {
      const cluster = await Cluster.attach(handle)
      const photos = cluster.bucket('photos')
      const values = []
      for (let i = 0; i < 2; i++) values.push((await photos.get('100')).value.pixels, photos.getSync('100')?.value.pixels)
      const starts = values.filter(Boolean).map((bytes) => bytes.fill(0xee).byteOffset % 8)
      await cluster.close()
      parentPort.postMessage(starts)
    })`
  const url = new URL('../../dist/ringspun.js', import.meta.url).href
  const worker = new Worker(code, { eval: true, workerData: { url, handle: cluster.handle() } })
  const [starts] = (await once(worker, 'message')) as [number[]]
  await worker.terminate()
  expect(new Set(starts)).toEqual(new Set([0]))
  expect((await photos.get('100', { r: 3 })).value?.pixels).toEqual(bytesOf(100))
})

test('transferring a buffer that several values share leaves the other values intact', async () => {
  const [first, second] = [raw.getSync('100'), raw.getSync('31')].map((result) => result?.value as Uint8Array)
  const { port1, port2 } = new MessageChannel()
  try {
    port1.postMessage(first, [(first as Uint8Array).buffer as ArrayBuffer])
  } catch (error) {
    // Newer versions of Node throw, and older ones copy the buffer.
    expect(error).toMatchObject({ name: 'DataCloneError' })
  }
  port2.close()
  expect(bytesOf(31).equals(second as Uint8Array)).toBe(true)
  expect(raw.getSync('8')?.value).toEqual(bytesOf(8))
})
