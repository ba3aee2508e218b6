// Tests the operations that the built-in workloads draw for a given seed and settings.

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { seededRandom } from '../../../dist/base/random.js'
import type { Moment, Operation, Workload, WorkloadKind } from '../../../dist/lab/load/workload.js'
import { workloads } from '../../../dist/lab/load/workload-source.js'

const keys = 1000

async function make(name: string, parameters: Record<string, string | number> = {}, client = 0, clients = 2) {
  const random = seededRandom(9, client)
  return (workloads[name] as WorkloadKind).make({ random, keys, client, clients, parameters })
}

/** Draws evenly over a run of 1000 milliseconds, one request at a time. */
function drawn(workload: Workload, count: number): Operation[] {
  return Array.from({ length: count }, (_, i) => {
    const operation = workload.draw({ elapsedMs: (i * 1000) / count, durationMs: 1000 })
    workload.ended?.(operation)
    return operation
  })
}

const keyOf = (operation: Operation) => ('key' in operation ? operation.key : '')

function shareOf(operations: readonly Operation[], is: (operation: Operation) => boolean): number {
  return operations.filter(is).length / operations.length
}

describe.each(Object.keys(workloads))('%s', (name) => {
  it('draws the same operations from the same seed, with keys and values within the limits', async () => {
    const [once, again] = [drawn(await make(name), 2000), drawn(await make(name), 2000)]
    expect(once.map(({ type }) => type)).toEqual(again.map(({ type }) => type))
    expect(once.map(keyOf)).toEqual(again.map(keyOf))
    for (const operation of once) {
      if (operation.type === 'scan') continue
      assert(operation.key.length > 0 && operation.key.length < 250, operation.key)
      if ('value' in operation) assert(operation.value.length <= limits.valueBytesMaxDefault, operation.key)
    }
  })

  it('takes the share of reads, the key distribution and the value sizes as parameters', async () => {
    const quiet = { catalogue: { refreshes: 0 }, 'hot-key': { share: 0 } }[name]
    const drawnWith = async (keys: string) =>
      drawn(await make(name, { ...quiet, reads: 0.25, keys, exponent: 3, size: '300:3/400..410' }), 3000)
    const [even, skewed] = [await drawnWith('uniform'), await drawnWith('zipf')]
    expect(shareOf(even, ({ type }) => type === 'put' || type === 'get-put')).toBeCloseTo(0.75, 1)
    const sizes = even.flatMap((each) =>
      each.type === 'put' ? each.value.length : each.type === 'get-put' ? each.change([]).length : [],
    )
    expect(sizes.filter((size) => size === 300).length / sizes.length).toBeCloseTo(0.75, 1)
    expect([new Set(sizes).size, Math.max(...sizes)]).toEqual([12, 410])
    // Scans and inserts choose no existing key.
    if (name !== 'ycsb-e')
      expect(new Set(skewed.map(keyOf)).size).toBeLessThan(new Set(even.map(keyOf)).size - 200)
  })

  it('gives each initial key a distinct name', async () => {
    const { initial } = await make(name)
    if (initial === undefined) return
    expect(new Set(Array.from({ length: keys }, (_, index) => initial(index).key)).size).toBe(keys)
  })
})

it('a seed gives the same operations however late the responses are, except in cart and ycsb-d', async () => {
  const drawnWith = async (name: string, open: number) => {
    const workload = await make(name)
    workload.initial?.(0)
    const waiting: Operation[] = []
    return Array.from({ length: 3000 }, (_, i) => {
      const operation = workload.draw({ elapsedMs: i, durationMs: 3000 })
      if (waiting.push(operation) > open) {
        const first = waiting.shift() as Operation
        if (first.type === 'get-put') first.change([])
        workload.ended?.(first)
      }
      return `${operation.type} ${keyOf(operation)}`
    }).join()
  }
  const differing: string[] = []
  for (const name of Object.keys(workloads)) {
    if ((await drawnWith(name, 0)) !== (await drawnWith(name, 60))) differing.push(name)
  }
  // docs/guides/load.md names these exceptions.
  expect(differing.sort()).toEqual(['cart', 'ycsb-d'])
})

describe('invalid parameters', () => {
  it.each([
    ['cart', { robot: 1 }, 'workload cart has no parameter "robot": did you mean robots?'],
    ['cart', { robots: 'many' }, 'robots of workload cart must be a number from 0 to 1, got "many"'],
    ['cart', { robots: '' }, 'robots of workload cart must be a number from 0 to 1, got ""'],
    ['cart', { writers: '2.5' }, 'writers of workload cart must be an integer from 2 to 1000, got "2.5"'],
    ['ycsb-a', { size: '9..5' }, /^size of workload ycsb-a must be a size from 1 to/],
    ['session', { reads: 1, writes: 1 }, /give only one of them/],
    ['session', { keys: 'zip' }, /^keys of workload session must be one of scrambled-zipf, zipf, /],
  ])('are refused: %s %j', async (name, parameters, message) => {
    await expect(make(name, parameters as Record<string, string>)).rejects.toThrow(message)
  })
})

describe('YCSB', () => {
  it('D reads the newest keys, once they are written', async () => {
    const workload = await make('ycsb-d', {}, 1, 2)
    const written = new Set<string>(Array.from({ length: keys }, (_, index) => `user${index}`))
    let newReads = 0
    const open: Operation[] = []
    for (let i = 0; i < 20_000; i++) {
      const operation = workload.draw({ elapsedMs: 0, durationMs: 1 })
      if (operation.type === 'get') {
        if (!written.has(operation.key)) throw new Error(`${operation.key} was not written yet`)
        if (Number(operation.key.slice(4)) >= keys) newReads++
      }
      open.push(operation)
      if (open.length < 10) continue
      // Responses arrive in any order.
      const [ended] = open.splice((i * 7) % 10, 1) as [Operation]
      if (ended.type === 'put') written.add(ended.key)
      workload.ended?.(ended)
    }
    expect(newReads).toBeGreaterThan(10_000)
  })

  it('threads share one sequential order', async () => {
    const threads = await Promise.all([0, 1].map((client) => make('ycsb-c', { keys: 'sequential' }, client)))
    expect(new Set(threads.flatMap((each) => drawn(each, keys / 2)).map(keyOf)).size).toBe(keys)
  })

  it.each(['scrambled-zipf', 'exponential'])(
    '%s reads inserted keys, once they exist',
    async (distribution) => {
      const inserted = new Set<string>()
      let newReads = 0
      for (const operation of drawn(await make('ycsb-d', { keys: distribution, reads: 0.5 }), 2000)) {
        const key = keyOf(operation)
        if (operation.type === 'put') inserted.add(key)
        else if (inserted.has(key)) newReads++
        else assert(Number(key.slice(4)) < keys, key)
      }
      expect(newReads).toBeGreaterThan(200)
    },
  )

  it('F replaces what it has read', async () => {
    const operations = drawn(await make('ycsb-f', { size: 64 }), 10_000)
    expect(shareOf(operations, ({ type }) => type === 'get-put')).toBeCloseTo(0.5, 1)
    const update = operations.find(({ type }) => type === 'get-put')
    if (update?.type === 'get-put') expect(update.change([]).length).toBe(64)
  })
})

describe('the caches of Facebook', () => {
  it('ETC: 30 reads for each write, keys of 36 bytes, tiny values and a few large ones', async () => {
    const workload = await make('etc')
    const entries = Array.from({ length: keys }, (_, index) =>
      (workload.initial as NonNullable<Workload['initial']>)(index),
    )
    const mean = (sizes: number[]) => sizes.reduce((sum, size) => sum + size, 0) / sizes.length
    expect(mean(entries.map(({ key }) => key.length))).toBeCloseTo(36, -1)
    expect(entries.filter(({ value }) => value.length < 15).length / keys).toBeCloseTo(0.44, 1)
    expect(mean(entries.map(({ value }) => value.length))).toBeGreaterThan(100)
    const operations = drawn(workload, 50_000)
    expect(shareOf(operations, ({ type }) => type === 'get')).toBeCloseTo(30 / 31, 2)
    const known = new Set(entries.map(({ key }) => key))
    expect(shareOf(operations, (operation) => known.has(keyOf(operation)))).toBeCloseTo(0.82, 1)
  })
})

describe('the catalogue', () => {
  it('writes every entry once in each refresh, by all clients together', async () => {
    const parameters = { refreshes: 2 }
    const puts = (await Promise.all([0, 1, 2].map((client) => make('catalogue', parameters, client, 3))))
      .flatMap((workload) => drawn(workload, 10_000))
      .filter(({ type }) => type === 'put')
      .map(keyOf)
    expect(puts.length).toBe(2 * keys)
    expect(new Set(puts).size).toBe(keys)
  })
})

describe('the hot-key storm', () => {
  it('occurs in the middle third of the run', async () => {
    const operations = drawn(await make('hot-key', { share: 0.9 }), 30_000)
    const [before, during, after] = [0, 1, 2].map((third) =>
      shareOf(
        operations.slice(third * 10_000 + 500, third * 10_000 + 9500),
        (each) => keyOf(each) === 'key0',
      ),
    )
    expect(during).toBeCloseTo(0.9, 1)
    expect(before).toBeLessThan(0.01)
    expect(after).toBeLessThan(0.01)
  })
})

describe('the diurnal workload', () => {
  const moment = (elapsedMs: number): Moment => ({ elapsedMs, durationMs: 1000 })

  it('has an eighth of its peak load at night, and fewer popular keys', async () => {
    const workload = await make('diurnal', {}, 0, 1)
    const load = (elapsedMs: number) => workload.load?.(moment(elapsedMs))
    expect([load(0), load(500), load(1000)]).toEqual([0.125, 1, 0.125])
    // 200 requests in a half hour at night, 1600 at noon.
    const popular = [100, 500].map((elapsedMs, i) => {
      for (const before of [-25, 0]) {
        const asked = Array.from({ length: [200, 1600][i] as number }, () =>
          keyOf(workload.draw(moment(elapsedMs + before))),
        )
        if (before === 0) return new Set(asked).size
      }
      return 0
    })
    expect(popular).toEqual([25, 200])
  })
})

describe('the cache workload', () => {
  it('requests the keys of a trace file, and wraps around at its end', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'ringspun-workload-'))
    const trace = join(folder, 'requests.csv')
    writeFileSync(trace, 'key,size,op\na,10,get\nb,2000000,set\nc,,get\nd,,del\n')
    const workload = await make('cache', { trace, size: 77, origin: 5 }, 0, 1)
    rmSync(folder, { recursive: true })
    const operations = drawn(workload, 5)
    expect(operations.map(keyOf)).toEqual(['a', 'b', 'c', 'd', 'a'])
    expect(operations).toMatchObject([
      { type: 'fill', value: { length: 10 }, originMs: 5 },
      { type: 'put', value: { length: limits.valueBytesMaxDefault } },
      { type: 'fill', value: { length: 77 } },
      { type: 'delete' },
      { type: 'fill' },
    ])
    expect(workload.note?.split('\n')).toEqual([
      expect.stringContaining('key column "key"'),
      '1 values are larger than 1048576 bytes, and are truncated to that size',
    ])
  })
})
