// `cluster.update` on real threads: its results and errors, and what every other request does with a key that
// a transaction has locked. The simulator checks the protocol (test/lab/sim/transactions.slow.test.ts).

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { RangeReader } from '../../dist/client/bucket/range-reader.js'
import { transactionsOf } from '../../dist/client/transactions/ports.js'
import type { Bucket } from '../../dist/index.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { Activity } from '../../dist/transactions/activity.js'
import { Sweeper } from '../../dist/transactions/sweeper.js'
import { currentView } from '../../dist/transactions/view.js'
import { abandon } from './abandoned-transaction.js'
import { errorOf, expectRefused, openShared, openSmall } from './helpers.js'

const cluster = await openShared()
const patient = { timeout: 30_000 }
let buckets = 0
const fresh = <T>(options = {}) => cluster.bucket<T>(`b${++buckets}`, { exact: true, ...options })
const keysOf = <T>(bucket: Bucket<T>, ...keys: string[]) => keys.map((key) => [bucket, key] as const)

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

describe('a transaction', () => {
  it('that times out because its function writes one of its keys says so in the remedy', async () => {
    const bucket = fresh<number>()
    let calls = 0
    const change = async () => {
      await bucket.put('a', ++calls, patient)
      return [0]
    }
    // A busy machine needs more time to get through two conflicts.
    let error: unknown
    for (let timeout = 500; calls < 3 && timeout < 60_000; timeout *= 2) {
      calls = 0
      error = await errorOf(() => cluster.update(keysOf(bucket, 'a'), change, { timeout }))
    }
    expect(error).toMatchObject({
      code: 'expired',
      remedy: expect.stringContaining('write these keys itself'),
    })
  })

  it('writes, deletes, sets an expiry and leaves a key unchanged, across buckets', async () => {
    const [numbers, texts] = [fresh<number>(), fresh<string>()]
    await numbers.putMany([
      ['a', 1],
      ['gone', 2],
      ['kept', 3, { ttl: 60_000 }],
    ])
    const { expiresAt } = await numbers.get('kept')
    const result = await cluster.update(
      [
        [numbers, 'a'],
        [numbers, 'gone'],
        [numbers, 'kept'],
        [texts, 'new'],
      ],
      ([a = 0], { remove, expiring }) => [a + 1, remove(), undefined, expiring('text', { ttl: 5_000_000 })],
    )
    expect(result).toEqual({ written: true, replayed: false, values: [2, undefined, 3, 'text'], tries: 1 })
    expect((await numbers.getMany(['a', 'gone', 'kept'])).map(({ value }) => value)).toEqual([
      2,
      undefined,
      3,
    ])
    expect((await numbers.get('kept')).expiresAt).toBe(expiresAt)
    expect((await texts.get('new')).expiresAt).toBeGreaterThan(Date.now() + 4_000_000)
    const { context } = await numbers.get('a')
    await numbers.put('a', 5, { context, condition: 'unchanged' })
  })

  it('writes nothing if its function declines or throws', async () => {
    const bucket = fresh<number>()
    await bucket.put('a', 1)
    const keys = keysOf(bucket, 'a', 'b')
    expect(await cluster.update(keys, () => undefined)).toMatchObject({
      written: false,
      values: [1, undefined],
    })
    const failure = new Error('no')
    expect(await errorOf(() => cluster.update(keys, () => Promise.reject(failure)))).toBe(failure)
    await expectRefused(() => cluster.update(keys, () => new Promise(() => {}), { timeout: 30 }), 'expired')
    const signal = AbortSignal.timeout(10)
    await expectRefused(() => cluster.update(keys, () => new Promise(() => {}), { signal }), 'aborted')
    expect((await cluster.update(keys, () => undefined)).values).toEqual([1, undefined])
  })

  it('takes effect once for each ID', async () => {
    const keys = keysOf(fresh<number>(), 'a', 'b')
    const add = () =>
      cluster.update(keys, ([a = 0, b = 0]) => [a + 1, b + 1], { id: 'päyment 1', ...patient })
    const results = await Promise.all([add(), add(), add()])
    expect(results.map(({ replayed }) => replayed)).toEqual([false, true, true])
    expect(results[2]).toMatchObject({ written: true, values: [1, 1] })
  })

  it('loses no update beside single-key writers, and no batch, range or listing shows half of it', async () => {
    const bucket = fresh<number>()
    const sum = (items: readonly { value: number | undefined }[]) =>
      items.reduce((total, { value = 0 }) => total + value, 0)
    await cluster.update(keysOf(bucket, 'a', 'b'), () => [0, 0])
    const repeat = async (step: () => Promise<unknown>) => {
      for (let time = 0; time < 15; time++) await step()
    }
    const move = () => cluster.update(keysOf(bucket, 'a', 'b'), ([a = 0, b = 0]) => [a - 1, b + 1], patient)
    await Promise.all([
      repeat(move),
      repeat(move),
      repeat(() => bucket.update('a', (a) => a, { ...patient, tries: 10_000 })),
      repeat(async () => expect(sum(await bucket.getMany(['a', 'b'], patient))).toBe(0)),
      repeat(async () => expect(sum((await bucket.range(patient)).entries)).toBe(0)),
      repeat(async () => expect(sum(await all(bucket.entries(patient)))).toBe(0)),
    ])
    expect((await bucket.get('b')).value).toBe(30)
  }, 120_000)

  it('is seen whole by a batch of any size, which leaves the contexts valid beside a busy key', async () => {
    const bucket = fresh<number>()
    const names = Array.from({ length: 600 }, (_, at) => `key ${at}`)
    const ends = keysOf(bucket, 'key 0', 'key 599')
    await cluster.update(ends, () => [0, 0], patient)
    await bucket.put('still', 1)
    let isOver = false
    const repeat = async (step: () => Promise<unknown>) => {
      while (!isOver) await step()
    }
    const writers = [
      repeat(() => cluster.update(ends, ([a = 0, b = 0]) => [a - 1, b + 1], patient)),
      repeat(() => bucket.counter('counter').add(1, patient)),
      repeat(() => bucket.put('busy', 1, patient)),
    ]
    try {
      for (let time = 0; time < 3; time++) {
        const [still, , , ...results] = await bucket.getMany(['still', 'counter', 'busy', ...names], patient)
        expect(results.reduce((total, { value = 0 }) => total + value, 0)).toBe(0)
        await bucket.put('still', 1, { ...patient, context: still.context, condition: 'unchanged' })
      }
    } finally {
      isOver = true
      await Promise.all(writers)
    }
  }, 120_000)

  it('is hidden from a listing that was in progress, even if it is the first one of its bucket', async () => {
    const bucket = fresh<number>()
    const names = Array.from({ length: 40 }, (_, at) => `key ${at}`)
    await bucket.putMany(names.map((key) => [key, 1]))
    const listing = bucket.entries({ keyType: 'text' })
    const { value: first } = await listing.next()
    const other = names.find((key) => key !== first.key) as string
    await abandon(cluster, bucket.name, { [first.key]: 0, [other]: 2 }, true, 60_000)
    expect((await all(listing)).map(({ value }) => value)).toEqual(new Array(39).fill(1))
    expect(await all(bucket.keys())).toHaveLength(40)
  })

  it('is seen whole by a page of a range that takes several steps to fill', async () => {
    const bucket = fresh<number>()
    await cluster.update(keysOf(bucket, 'a', 'c', 'd'), () => [0, 0, 0], patient)
    // The nodes propose the locked key b, which has no value, so the page needs a second step for c.
    await abandon(cluster, bucket.name, { b: 1 }, false, 60_000)
    const reader = RangeReader.prototype as unknown as { fetch(...given: unknown[]): Promise<unknown> }
    const { fetch } = reader
    let steps = 0
    const spy = vi.spyOn(reader, 'fetch').mockImplementation(async function (this: unknown, ...given) {
      if (++steps === 2) await cluster.update(keysOf(bucket, 'a', 'c'), () => [-1, 1], patient)
      return fetch.apply(this, given)
    })
    onTestFinished(() => spy.mockRestore())
    const { entries } = await bucket.range({ ...patient, limit: 2 })
    expect(steps).toBeGreaterThanOrEqual(2)
    expect(entries.map(({ value }) => value)).toEqual([-1, 1])
  })

  it('is seen whole by a short page of a range, however large the limit is', async () => {
    const bucket = fresh<number>()
    await cluster.update(keysOf(bucket, 'a', 'b'), () => [0, 0], patient)
    // The range reads a at once, and must ask the nodes for the locked key b.
    await expect.poll(() => bucket.getSync('a')?.value, patient).toBe(0)
    await abandon(cluster, bucket.name, { b: 5 }, false)
    const { resolver } = transactionsOf((cluster as LocalCluster).core)
    const { read } = resolver
    let moved: Promise<unknown> | undefined
    const spy = vi.spyOn(resolver, 'read').mockImplementation(async (key, deadline) => {
      if (key.endsWith('\0b')) {
        moved ??= cluster.update(keysOf(bucket, 'a', 'b'), () => [-1, 1], patient)
        await moved
      }
      return read.call(resolver, key, deadline)
    })
    onTestFinished(() => spy.mockRestore())
    const { entries } = await bucket.range({ ...patient, limit: 512 })
    expect(entries.map(({ value }) => value)).toEqual([-1, 1])
  })

  it('handles the largest number of keys', async () => {
    const keys = keysOf(fresh<number>(), ...Array.from({ length: 256 }, (_, at) => `key ${at}`))
    await cluster.update(keys, (values) => values.map((_, at) => at), patient)
    expect((await cluster.update(keys, () => undefined, patient)).values).toEqual(keys.map((_, at) => at))
  })

  it('gives one expiry to all keys with the same ttl', async () => {
    const bucket = fresh<string>({ ttl: 3_600_000 })
    const names = Array.from({ length: 100 }, (_, at) => `key ${at}`)
    // Encoding these values takes several milliseconds.
    const value = Array.from({ length: 500 }, (_, at) => ({ at }))
    await cluster.update(
      keysOf(bucket, ...names),
      (values, { expiring }) => values.map((_, at) => (at % 2 ? value : expiring(value, { ttl: 3_600_000 }))),
      patient,
    )
    const expiries = new Set((await bucket.getMany(names, patient)).map(({ expiresAt }) => expiresAt))
    expect([...expiries]).toEqual([expect.any(Number)])
  })

  it('starts again if its bucket is cleared', async () => {
    const bucket = fresh<number>()
    await bucket.put('a', 10)
    const { values } = await cluster.update(
      keysOf(bucket, 'a', 'b'),
      async ([a = 0]) => {
        if (a === 10) await bucket.clear()
        return [a + 1, 1]
      },
      patient,
    )
    expect(values).toEqual([1, 1])
  })

  it('explains its steps', async () => {
    const { explanation } = await cluster.update(keysOf(fresh(), 'a', 'b'), () => [1, 2], { explain: true })
    expect(String(explanation)).toContain('the commit record is stored, with 2 writes')
  })

  it('refuses invalid calls', async () => {
    const bucket = fresh()
    const update =
      (keys: unknown, change: unknown = () => undefined, options = {}) =>
      () =>
        cluster.update(keys as never, change as never, options)
    const many = Array.from({ length: 257 }, (_, at) => [bucket, `key ${at}`])
    const large = Buffer.alloc(600 * 1024)
    await bucket.counter('counter').add(1)
    for (const keys of [
      [],
      'a',
      [bucket],
      [['name', 'a']],
      [[cluster.bucket('plain'), 'a']],
      keysOf(bucket, 'a', 'a'),
    ])
      await expectRefused(update(keys), 'option-invalid')
    await expectRefused(update(keysOf(bucket, '')), 'key-empty')
    await expectRefused(update(keysOf(bucket, 'a'), null), 'option-invalid')
    await expectRefused(update(keysOf(bucket, 'a'), undefined, { id: 7 }), 'option-invalid')
    await expectRefused(update(keysOf(bucket, 'a'), undefined, { ttl: 7 }), 'option-unknown')
    await expectRefused(
      update(keysOf(bucket, 'a', 'b'), () => [1]),
      'value-invalid',
    )
    await expectRefused(
      update(keysOf(bucket, 'a'), (_, { expiring }) => [{ hold: expiring('ann', { ttl: 100 }) }]),
      'value-invalid',
    )
    await expectRefused(update(keysOf(bucket, 'a', 'counter')), 'type-mismatch')
    await expectRefused(update(many), 'transaction-too-large')
    await expectRefused(update(keysOf(bucket, 'a'.repeat(65_000))), 'transaction-too-large')
    await expectRefused(
      update(keysOf(bucket, 'a', 'b'), () => [large, large]),
      'transaction-too-large',
    )
    expect(await bucket.has('a')).toBe(false)
  })
})

describe.each([
  {
    commits: true,
    expected: { changed: { rank: 9 }, created: { rank: 5 }, other: { rank: 7 }, second: { rank: 6 } },
  },
  { commits: false, expected: { changed: { rank: 1 }, deleted: { rank: 2 }, other: { rank: 7 } } },
])('after a client has died with its keys locked (committed: $commits)', ({ commits, expected }) => {
  type Ranked = { rank: number }
  const state = expected as Record<string, Ranked | undefined>
  const names = Object.keys(state)
  const byRank = names.toSorted((a, b) => (state[a]?.rank ?? 0) - (state[b]?.rank ?? 0))
  const touched = ['changed', 'created', 'deleted']
  const text = { keyType: 'text' } as const
  const objectOf = (entries: readonly { key: string; value: unknown }[]) =>
    Object.fromEntries(entries.map(({ key, value }) => [key, value]))
  const keysIn = ({ entries }: { entries: readonly { key: string }[] }) => entries.map(({ key }) => key)

  // A periodic sweep could otherwise unlock the keys before the request under test meets them.
  beforeAll(() => {
    const sweep = vi.spyOn(Sweeper.prototype, 'sweepRecord').mockResolvedValue(undefined)
    return () => sweep.mockRestore()
  })

  const readers: Record<string, (bucket: Bucket<Ranked>) => Promise<unknown>> = {
    async get(bucket) {
      for (const key of touched) {
        expect(bucket.getSync(key)).toBeUndefined()
        expect((await bucket.get(key)).value).toEqual(state[key])
      }
    },
    getMany: async (bucket) =>
      expect((await bucket.getMany(touched)).map(({ value }) => value)).toEqual(
        touched.map((key) => state[key]),
      ),
    scan: async (bucket) => expect(objectOf((await bucket.scan(text)).entries)).toEqual(state),
    'scan of keys': async (bucket) =>
      expect(keysIn(await bucket.scan({ ...text, values: false })).sort()).toEqual(names),
    entries: async (bucket) => expect(objectOf(await all(bucket.entries(text)))).toEqual(state),
    keys: async (bucket) => expect((await all(bucket.keys(text))).sort()).toEqual(names),
    count: async (bucket) => expect(await bucket.count()).toBe(names.length),
    'count of a range': async (bucket) => expect(await bucket.count({ from: 'a' })).toBe(names.length),
    'range with an offset': async (bucket) =>
      expect(keysIn(await bucket.range({ ...text, offset: 2 }))).toEqual(names.slice(2)),
    index: async (bucket) => expect(keysIn(await bucket.range({ ...text, index: 'rank' }))).toEqual(byRank),
    async put(bucket) {
      const { previous } = await bucket.put('changed', { rank: 0 }, { returnPrevious: true })
      expect(previous).toEqual([state['changed']])
      expect((await bucket.delete('created')).existed).toBe(commits)
    },
    update: async (bucket) =>
      expect((await bucket.update('changed', (old) => ({ rank: (old?.rank ?? 0) + 1 }))).value).toEqual({
        rank: commits ? 10 : 2,
      }),
    async counter(bucket) {
      expect(await bucket.counter(commits ? 'deleted' : 'created').add(3)).toBe(3)
    },
    async clear(bucket) {
      expect(await bucket.clear()).toBe(names.length)
      expect((await bucket.get('changed')).value).toBeUndefined()
    },
  }

  it.concurrent.each(Object.keys(readers))('%s finds the committed values', async (name) => {
    const bucket = fresh<Ranked>({ indexes: { rank: ['rank'] } })
    await bucket.putMany([
      ['changed', { rank: 1 }],
      ['deleted', { rank: 2 }],
      ['other', { rank: 7 }],
    ])
    const changes = { changed: { rank: 9 }, created: { rank: 5 }, second: { rank: 6 }, deleted: undefined }
    await abandon(cluster, bucket.name, changes, commits)
    await readers[name]?.(bucket)
  })
})

it('a watch reports the writes of a transaction, but neither its locks nor an aborted one', async () => {
  const bucket = fresh<number>()
  await bucket.put('read', 1, { w: 2 })
  const watch = bucket.watch({ keyType: 'text' })
  await watch.next()
  await abandon(cluster, bucket.name, { aborted: 1 }, false)
  await cluster.update(keysOf(bucket, 'aborted', 'read', 'written'), () => [undefined, undefined, 2], patient)
  await cluster.update(keysOf(bucket, 'written', 'last'), () => [undefined, 3], patient)
  const puts = new Set<string>()
  for await (const event of watch) {
    if (event.type === 'put') puts.add(event.key)
    if (puts.has('last') && puts.has('written')) break
  }
  puts.delete('read')
  expect([...puts].sort()).toEqual(['last', 'written'])
})

it('a directory needs the feature from its first transaction, and completes a commit when it opens', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-transactions-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  const needs = () => JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8')).needs
  const first = await openSmall({ dir })
  await first.update(keysOf(first.bucket('bank', { exact: true }), 'a', 'b'), () => undefined)
  expect(needs()).not.toContain('transactions')
  await abandon(first, 'bank', { a: 1, b: 2 }, true)
  expect(needs()).toContain('transactions')
  await first.close()
  const second = await openSmall({ dir })
  const bank = second.bucket('bank')
  await expect.poll(() => [bank.getSync('a')?.value, bank.getSync('b')?.value], patient).toEqual([1, 2])
  expect(second.buckets().map(({ name }) => name)).not.toContain('@commits')
  await second.close()
}, 120_000)

it('a takeover of the nodes repeats a read only if its bucket has had a transaction', () => {
  const newTables = () => ({ stateOf: (bucket) => (bucket === 'bank' ? 1 : 0) })
  const activity = new Activity().use(newTables())
  const watches = ['bank', 'jobs'].map((bucket) => currentView(activity, bucket).isOutdated)
  activity.use(newTables())
  expect(watches.map((isOutdated) => isOutdated())).toEqual([true, false])
})
