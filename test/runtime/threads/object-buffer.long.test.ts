// The object buffer between real threads: readers race with a writer that overwrites, removes and evicts
// continuously, and writers are terminated at any moment, one after the other on the same memory.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { hashOf, isWhole, keyOf, makeValue, versionOf } from '../../storage/buffer/values.js'
import { type Built, build } from './compile-helpers.js'

let built: Built
let urls: Record<string, string>

beforeAll(() => {
  built = build(['test/storage/buffer/values.ts'])
  urls = {
    reader: built.url('dist/storage/buffer/reader.js'),
    copy: built.url('dist/storage/buffer/object-copy.js'),
    buffer: built.url('dist/storage/buffer/object-buffer.js'),
    values: built.url('test/storage/buffer/values.js'),
    random: built.url('dist/base/random.js'),
  }
})

afterAll(() => {
  built.remove()
})

function start(name: string, workerData: object): Worker {
  return new Worker(new URL(name, import.meta.url), { workerData: { ...workerData, urls } })
}

interface Report {
  readonly reads: number
  readonly found: number
  readonly torn: number
  readonly stale: number
}

test('readers in other threads never see a torn value, or one older than they saw before', async () => {
  const keys = 150
  const memory = createObjectBuffer(128 * 1024)
  const controls = [1, 2].map(() => new SharedArrayBuffer(8))
  const buffer = new ObjectBuffer(memory)
  const readers = controls.map((control, i) =>
    start('./object-buffer-reader.mjs', { memory, control, keys, seed: i + 1 }),
  )
  await Promise.all(readers.map((reader) => once(reader, 'message')))

  const found = () => controls.map((control) => Atomics.load(new Int32Array(control), 1))
  const random = seededRandom(11)
  let version = 0
  // Runs until both sides have done enough; on a busy machine the readers may start late.
  while (version < 120_000 || Math.min(...found()) < 15_000) {
    const number = Math.floor(random() ** 3 * keys)
    const choice = random()
    if (choice < 0.1) buffer.remove(keyOf(number), hashOf(number))
    else {
      const length = choice < 0.11 ? randomBelow(random, 20_000) : randomBelow(random, 1200)
      const value = makeValue(number, ++version, length)
      expect(buffer.put(keyOf(number), hashOf(number), value, 'volatile')).toBe(true)
    }
  }

  const reports = readers.map(async (reader) => (await once(reader, 'message'))[0] as Report)
  for (const control of controls) Atomics.store(new Int32Array(control), 0, 1)
  for (const report of await Promise.all(reports)) {
    expect(report).toMatchObject({ torn: 0, stale: 0 })
    expect(report.found).toBeGreaterThanOrEqual(15_000)
  }
  await Promise.all(readers.map((reader) => reader.terminate()))
  expect(buffer.evictions).toBeGreaterThan(10_000)
})

test('writers that are terminated at any moment lose nothing', async () => {
  const keys = 150
  const memory = createObjectBuffer(128 * 1024)
  const progress = new SharedArrayBuffer(4)
  const acknowledged = new SharedArrayBuffer(keys * 4)
  const stored = new SharedArrayBuffer(keys * 4)
  const control = new SharedArrayBuffer(8)
  const reader = start('./object-buffer-reader.mjs', { memory, control, keys, seed: 1 })
  await once(reader, 'message')
  const random = seededRandom(4)
  const done = new Int32Array(progress)

  for (let life = 1; life <= 15; life++) {
    const writer = start('./object-buffer-writer.mjs', {
      memory,
      progress,
      acknowledged,
      stored,
      keys,
      seed: life,
    })
    const [adoption] = await once(writer, 'message')
    expect(adoption.dropped).toBe(0)
    const enough = Atomics.load(done, 0) + 500 + randomBelow(random, 3000)
    while (Atomics.load(done, 0) < enough) await new Promise((resolve) => setImmediate(resolve))
    await writer.terminate()
    checkNothingLost(memory, new Int32Array(acknowledged), new Int32Array(stored))
  }

  const report = once(reader, 'message')
  Atomics.store(new Int32Array(control), 0, 1)
  expect((await report)[0]).toMatchObject({ torn: 0, stale: 0 })
  await reader.terminate()
})

/** Checks a copy, so that the next writer gets the memory as the last one left it. */
function checkNothingLost(memory: SharedArrayBuffer, acknowledged: Int32Array, stored: Int32Array): void {
  const copy = new SharedArrayBuffer(memory.byteLength)
  new Uint8Array(copy).set(new Uint8Array(memory))
  const buffer = new ObjectBuffer(copy)
  const { dropped, objects, unflushed: dirty } = buffer.adopt(isWhole)
  expect(dropped).toBe(0)
  expect(objects).toBeGreaterThan(20)
  const unflushed = new Set<number>()
  expect(buffer.handOutNext(1e6, 1e9, (key) => unflushed.add(Number(key.slice(2, 8))))).toBe(dirty)
  for (let number = 0; number < acknowledged.length; number++) {
    const promised = acknowledged[number] as number
    const value = buffer.get(keyOf(number), hashOf(number))
    const version = value === undefined ? 0 : versionOf(number, value)
    expect(Math.max(version, stored[number] as number)).toBeGreaterThanOrEqual(promised)
    // One put may have taken effect without an acknowledgement.
    expect(version).toBeLessThanOrEqual(promised + 2)
    if (promised > (stored[number] as number)) expect(unflushed.has(number)).toBe(true)
  }
}
