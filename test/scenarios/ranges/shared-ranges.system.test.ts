// Ranges, listings and counts read the lists of real node threads, from this thread and from other processes.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { ClusterBase } from '../../../dist/client/cluster/cluster-base.js'
import { type BucketOptions, Cluster } from '../../../dist/index.js'

const indexes = { by: ['at'] }
const rows = (count: number, padding = '') =>
  Array.from({ length: count }, (_, at) => [`k${at % 10}:${at}${padding}`, { at }] as const)

async function open(options: object = {}): Promise<Cluster> {
  const cluster = await Cluster.open({ nodes: 3, partitions: 8, timeout: 60_000, log: () => {}, ...options })
  onTestFinished(() => cluster.close())
  return cluster
}

async function lengthOf(items: AsyncIterable<unknown>): Promise<number> {
  let length = 0
  for await (const _ of items) length++
  return length
}

test.each<[string, BucketOptions<unknown>]>([
  ['an exact', {}],
  ['a last-write-wins', { conflicts: 'last-write-wins' }],
  ['a memory-only', { conflicts: 'last-write-wins', durability: 'memory', r: 1, w: 1 }],
])('reads of %s bucket send no request, and are metered', async (_name, options) => {
  const cluster = await open()
  const bucket = cluster.bucket('rows', { ...options, indexes })
  await bucket.putMany(rows(100))
  const { requests, meter } = (cluster as unknown as ClusterBase).core.current
  const [send, metered] = [vi.spyOn(requests, 'send'), vi.spyOn(meter, 'countSharedRange')]
  const readAll = async () => {
    send.mockClear()
    metered.mockClear()
    expect([
      await lengthOf(bucket.range({ from: 'k1:', to: 'k2:' })),
      await lengthOf(bucket.range({ index: 'by', from: 90 })),
      await lengthOf(bucket.entries({ prefix: 'k3:' })),
      await lengthOf(bucket.keys({ prefix: 'k4:' })),
      await bucket.count({ index: 'by', to: 10 }),
    ]).toEqual([10, 10, 10, 10, 10])
    return [send.mock.calls.length, metered.mock.calls.length]
  }
  await expect.poll(readAll).toEqual([0, 5])
  await bucket.range({ explain: true })
  expect(send).toHaveBeenCalledTimes(1)
  await bucket.clear()
  expect([await bucket.count({ from: 'k' }), await lengthOf(bucket.keys({ prefix: 'k4:' }))]).toEqual([0, 0])
})

test('no entry is missing while entries move, a node is killed, and another one joins', async () => {
  const cluster = await open()
  const bucket = cluster.bucket('rows', { conflicts: 'last-write-wins', indexes })
  const keys = rows(20).map(([key]) => key)
  const moveAll = () => Promise.all(keys.map((key) => bucket.put(key, { at: Math.random() })))
  await moveAll()
  const readDuring = async (event: Promise<unknown>) => {
    let isOver = false
    const ended = event.finally(() => {
      isOver = true
    })
    for (let round = 0; round < 30 || !isOver; round++) {
      const moves = moveAll()
      for (let read = 0; read < 10; read++) {
        const { entries } = await bucket.range({ index: 'by', keyType: 'text' })
        expect(entries.map(({ key }) => key).sort()).toEqual(keys.toSorted())
      }
      await moves
    }
    await ended
  }
  await readDuring(sleep(5).then(() => cluster.faults.kill(1)))
  await expect.poll(() => cluster.status().nodes.every(({ state }) => state === 'up')).toBe(true)
  cluster.admin.plan({ join: 1 })
  await readDuring(cluster.admin.commit())
})

test.each([2, 1])('with r = %i, a key that is moving is listed and counted once', async (r) => {
  const cluster = await open({ nodes: 5 })
  const bucket = cluster.bucket('rows', { conflicts: 'last-write-wins', indexes, r, w: 4 - r })
  const moveAll = () => Promise.all(rows(20).map(([key]) => bucket.put(key, { at: Math.random() })))
  await moveAll()
  for (let round = 0; round < 100; round++) {
    const moves = moveAll()
    for (let read = 0; read < 5; read++) {
      for (const values of [true, false])
        expect((await bucket.range({ index: 'by', values, limit: 20 })).entries).toHaveLength(20)
      expect(await bucket.count({ index: 'by' })).toBe(20)
    }
    await moves
  }
})

test.runIf(process.platform === 'linux')(
  'another process reads the lists, even after they have grown',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'ringspun-ranges-'))
    onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 20 }))
    const cluster = await open({ dir, shared: true })
    const bucket = cluster.bucket('rows', { indexes })
    await bucket.putMany(rows(10))
    const reader = fork(new URL('./shared-ranges.mjs', import.meta.url), [dir])
    onTestFinished(async () => {
      reader.disconnect()
      await once(reader, 'exit')
    })
    await once(reader, 'message')
    const read = async () => {
      reader.send({ index: 'by', limit: 1_000 })
      return (await once(reader, 'message'))[0]
    }
    await expect.poll(read).toEqual({ entries: 10, sent: 0 })
    await bucket.putMany(rows(300, '.'.repeat(1_000)))
    await expect.poll(read).toEqual({ entries: 310, sent: 0 })
  },
)

test('indexes far larger than their bucket fit a small memory, and are collected after the close', async () => {
  const memory = 4 * 1024 * 1024
  const cluster = await open({ nodes: 1, threads: 0, memory })
  const fields = [...'abcdefgh']
  const rotations = fields.map((_, at) => [...fields.slice(at), ...fields.slice(0, at)])
  const orders = rotations.flatMap((order) => [order, order.toReversed()])
  const wide = Object.fromEntries(orders.map((order) => [order.join(''), order]))
  const bucket = cluster.bucket('rows', { conflicts: 'last-write-wins', indexes: wide })
  const value = Object.fromEntries(fields.map((field) => [field, field.repeat(1_000)]))
  for (const index of Object.keys(wide)) await bucket.count({ index })
  await bucket.putMany(rows(300).map(([key]) => [key, value]))
  for (const index of Object.keys(wide)) expect(await bucket.count({ index }), index).toBe(300)

  // A collection is prompted with an ordinary buffer that is as large as the nodes' `memory`.
  const construct = vi.fn((target: ArrayBufferConstructor, args: unknown[]) =>
    Reflect.construct(target, args),
  )
  vi.stubGlobal('ArrayBuffer', new Proxy(ArrayBuffer, { construct }))
  onTestFinished(() => void vi.unstubAllGlobals())
  await cluster.close()
  await expect
    .poll(() => construct.mock.calls.map(([, [bytes]]) => bytes), { timeout: 5_000 })
    .toContain(memory)
})
