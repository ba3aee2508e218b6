// Ranges, counts and scans while transactions create, move and delete their entries. A transaction runs
// between the requests of each read, whose result must match one state of a model.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { RangeReader } from '../../dist/client/bucket/range-reader.js'
import { readCursor } from '../../dist/client/bucket/scan.js'
import { transactionsOf } from '../../dist/client/transactions/ports.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { Attempt } from '../../dist/transactions/attempt.js'
import { seeds } from '../support/runs.js'
import { abandon } from './abandoned-transaction.js'
import { expectRefused, openShared } from './helpers.js'

type Entry = [key: string, rank: number]

const cluster = await openShared()
const { core } = cluster as LocalCluster
const { ports, snapshots } = transactionsOf(core)
const patient = { timeout: 60_000 }
const text = { ...patient, keyType: 'text' } as const
const keyOf = (at: number) => `key ${String(at).padStart(4, '0')}`
const byKey = (a: Entry, b: Entry) => (a[0] < b[0] ? -1 : 1)
const byRank = (a: Entry, b: Entry) => a[1] - b[1] || byKey(a, b)
const openSnapshots = () => core.activity.tables.snapshots().length
let buckets = 0

async function entriesIn(items): Promise<Entry[]> {
  const found: Entry[] = []
  for await (const { key, value } of items) found.push([key, value.rank])
  return found
}

async function filled(size: number) {
  const bucket = cluster.bucket(`b${++buckets}`, { exact: true, indexes: { rank: ['rank'] } })
  const model = new Map(Array.from({ length: size }, (_, at) => [keyOf(at), at]))
  await bucket.putMany(
    [...model].map(([key, rank]) => [key, { rank }]),
    patient,
  )
  /** An undefined rank deletes the key. */
  const write = async (...changes: [string, number | undefined][]) => {
    const keys = changes.map(([key]) => [bucket, key])
    const change = (_, { remove }) => changes.map(([, rank]) => (rank === undefined ? remove() : { rank }))
    await cluster.update(keys, change, patient)
    for (const [key, rank] of changes) rank === undefined ? model.delete(key) : model.set(key, rank)
  }
  return { bucket, model, write }
}

function spyOn(object, method: string) {
  const spy = vi.spyOn(object, method)
  onTestFinished(() => spy.mockRestore())
  return spy
}

/** Returns a bucket, and a function that checks a read of it while transactions run between its requests. */
async function disturbed(seed: number) {
  const random = seededRandom(seed)
  const size = [600, 10, 40, 20][seed % 4]
  const { bucket, model, write } = await filled(size)
  const below = (end: number) => randomBelow(random, end)
  let states: Entry[][] = []
  let writing = Promise.resolve()
  let writesLeft = 0
  /** The writes are counted only once this many snapshots have been opened. */
  let snapshotsDue = 0
  const shuffle = async () => {
    const keys = new Set(Array.from({ length: 6 }, () => keyOf(below(size))))
    await write(...[...keys].map((key) => [key, random() < 0.4 ? undefined : below(size)]))
    states.push([...model])
  }
  await shuffle()
  type Step = (this: unknown, ...given: unknown[]) => Promise<unknown>
  const writeAfter = (step: Step): Step =>
    async function (...given) {
      const result = await step.apply(this, given)
      if (opened.mock.calls.length < snapshotsDue || writesLeft-- > 0) writing = writing.then(shuffle)
      await writing
      return result
    }
  const opened = spyOn(snapshots, 'open')
  // A range that reads shared memory sends no request.
  for (const [owner, name] of [
    [core.current.requests, 'send'],
    [RangeReader.prototype, 'fetch'],
  ] as const) {
    const disturbedStep = writeAfter((owner as unknown as Record<string, Step>)[name])
    spyOn(owner, name).mockImplementation(disturbedStep)
  }
  // A count in shared memory has no step at which a transaction could run, so it is told that one has.
  let isCounting = false
  const { watch } = Object.getPrototypeOf(core.activity)
  spyOn(core.activity, 'watch').mockImplementation((...given) => {
    const isOutdated = watch.apply(core.activity, given)
    return () => isOutdated() || (isCounting && opened.mock.calls.length < snapshotsDue)
  })
  const check = async (
    read: () => Promise<unknown>,
    expected: (state: Entry[]) => unknown,
    counts = false,
  ) => {
    isCounting = counts
    // One transaction makes the read start over, and many make it use a snapshot.
    for (writesLeft of [1, 30]) {
      states = [[...model]]
      snapshotsDue = writesLeft === 1 ? 0 : opened.mock.calls.length + 1
      const found = await read()
      snapshotsDue = 0
      await writing
      expect(states.map(expected)).toContainEqual(found)
    }
  }

  return { bucket, size, below, check, opened }
}

it.each(seeds(1, 16))('ranges and counts match one state of the bucket (seed %i)', async (seed) => {
  const { bucket, size, below, check, opened } = await disturbed(seed)
  for (const isByRank of [true, false]) {
    const [from, to] = [below(size / 4), size - below(size / 4)]
    const bounds = isByRank ? { index: 'rank', from, to } : { from: keyOf(from), to: keyOf(to) }
    const query = {
      ...text,
      ...bounds,
      reverse: below(2) === 0,
      offset: below(3),
      limit: 1 + below(size / 2),
    }
    const within = (state: Entry[]) =>
      state.filter((entry) => entry[+isByRank] >= bounds.from && entry[+isByRank] < bounds.to)
    const ordered = (state: Entry[]) => {
      const sorted = within(state).sort(isByRank ? byRank : byKey)
      return (query.reverse ? sorted.reverse() : sorted).slice(query.offset)
    }
    const page = async () => entriesIn((await bucket.range(query)).entries)
    await check(page, (state) => ordered(state).slice(0, query.limit))
    await check(() => entriesIn(bucket.range(query)), ordered)
    await check(
      () => bucket.count({ ...patient, ...bounds }),
      (state) => within(state).length,
      true,
    )
  }
  expect(opened.mock.calls.length).toBeGreaterThanOrEqual(6)
})

it.each(seeds(1, 16))('scans and listings match one state of the bucket (seed %i)', async (seed) => {
  const { bucket, size, below, check, opened } = await disturbed(seed)
  const isAfter = (cursor: string | undefined, [key]: Entry) => {
    const { partition, after } = readCursor(cursor, bucket.prefix, core.current.partitions)
    const own = ports.partitionOf(bucket.prefix + key)
    return own === partition ? bucket.prefix + key > after : own > partition
  }
  const { cursor: second } = await bucket.scan({ ...patient, limit: 1 })
  for (const cursor of [undefined, second]) {
    let next: string | undefined
    const scan = async () => {
      const page = await bucket.scan({ ...text, cursor, limit: 1 + below(size / 2) })
      next = page.cursor
      return (await entriesIn(page.entries)).sort(byKey)
    }
    const rest = (state: Entry[]) => state.filter((entry) => isAfter(cursor, entry)).sort(byKey)
    await check(scan, (state) => rest(state).filter((entry) => next === undefined || !isAfter(next, entry)))
    await check(async () => (await entriesIn(bucket.entries({ ...text, cursor }))).sort(byKey), rest)
  }
  expect(opened.mock.calls.length).toBeGreaterThanOrEqual(6)
})

it('an iteration over an index includes a transaction that was about to commit when it started', async () => {
  const { bucket, model, write } = await filled(4)
  const { commit } = Attempt.prototype
  const { open } = snapshots
  let isOpen = false
  spyOn(snapshots, 'open').mockImplementation((...given) =>
    open.apply(snapshots, given).finally(() => (isOpen = true)),
  )
  const committing = spyOn(Attempt.prototype, 'commit').mockImplementation(async function (...given) {
    await expect.poll(() => isOpen).toBe(true)
    return commit.apply(this, given)
  })
  const before = [...model]
  const moved = write([keyOf(3), undefined], ['new', -1])
  await expect.poll(() => committing.mock.calls.length).toBeGreaterThan(0)
  const found = await entriesIn(bucket.range({ ...text, index: 'rank', limit: 1 }))
  await moved
  // On a stalled machine, the reader aborts the attempt, and the next attempt follows the snapshot.
  expect([before, [...model].sort(byRank)]).toContainEqual(found)
})

const loops = {
  'an index': (bucket, options) => bucket.range({ ...text, ...options, index: 'rank', limit: 4 }),
  'the key order': (bucket, options) => bucket.range({ ...text, ...options, limit: 4 }),
  'a listing': (bucket, options) => bucket.entries({ ...text, ...options, limit: 2 }),
}

describe.each(Object.entries(loops))('a loop over %s', (_, loop) => {
  it.each([true, false])(
    'sees none of the transactions of its body (the first ones: %s)',
    async (areFirst) => {
      const { bucket, model, write } = await filled(30)
      if (!areFirst) await write([keyOf(0), 0])
      const before = [...model]
      const visited: Entry[] = []
      for await (const { key, value } of loop(bucket)) {
        await write([key, value.rank + 100], [keyOf(29 - value.rank), undefined], [`new ${key}`, 50])
        expect(visited.push([key, value.rank])).toBeLessThanOrEqual(30)
      }
      expect(visited.sort(byKey)).toEqual(before)
      await expect.poll(openSnapshots).toBe(0)
    },
  )

  it("does not see the bucket's first transaction if another client runs it", async () => {
    const { bucket, model } = await filled(30)
    const entries = loop(bucket)[Symbol.asyncIterator]()
    const { value: first } = await entries.next()
    const deletions = Object.fromEntries([...model.keys()].map((key) => [key, undefined]))
    await abandon(cluster, bucket.name, deletions, true, 60_000)
    expect([[first.key, first.value.rank], ...(await entriesIn(entries))].sort(byKey)).toEqual([...model])
  })

  it('sees nothing of a transaction that follows a clear', async () => {
    const { bucket, model, write } = await filled(30)
    await write([keyOf(0), 0])
    const entries = loop(bucket)[Symbol.asyncIterator]()
    await entries.next()
    await bucket.clear(patient)
    await write(...[...model.keys()].map((key) => [key, 100]))
    expect((await entriesIn(entries)).filter(([, rank]) => rank === 100)).toEqual([])
  })

  it('releases its snapshot when it is aborted', async () => {
    const { bucket, write } = await filled(30)
    await write([keyOf(0), 0])
    const controller = new AbortController()
    const entries = loop(bucket, { signal: controller.signal })[Symbol.asyncIterator]()
    await entries.next()
    expect(openSnapshots()).toBeGreaterThan(0)
    controller.abort()
    await expect.poll(openSnapshots).toBe(0)
    await expectRefused(() => entriesIn(entries), 'aborted')
  })
})

it('a page of a quiet bucket needs no snapshot, and concurrent iterations share one', async () => {
  const { bucket, model, write } = await filled(3)
  await write([keyOf(0), 0])
  await expect.poll(() => core.activity.tables.stateOf(bucket.name)).toBeGreaterThan(0)
  const opened = spyOn(snapshots, 'open')
  await bucket.range({ ...patient, index: 'rank' })
  await bucket.scan(patient)
  expect(opened).not.toHaveBeenCalled()
  const ranges = Array.from({ length: 160 }, () => bucket.range({ ...text, limit: 1 }))
  await Promise.all(ranges)
  const iterators = ranges.map((range) => range[Symbol.asyncIterator]())
  await Promise.all(iterators.map((each) => each.next()))
  expect(openSnapshots()).toBe(1)
  const expected = [...model].slice(1)
  await iterators.pop().return()
  await write([keyOf(1), 7], [keyOf(2), undefined])
  for (const found of await Promise.all(iterators.map(entriesIn))) expect(found).toEqual(expected)
})

it('a reader waits for a free snapshot until its timeout', async () => {
  const { bucket, write } = await filled(2)
  await write([keyOf(0), 0])
  const held = []
  onTestFinished(() => Promise.all(held.map((each) => each.close())))
  while (held.length < limits.snapshotsMax)
    held.push(await snapshots.open(`other${held.length}`, patient.timeout))
  const [hasty, waiting] = [300, patient.timeout].map((timeout) => entriesIn(bucket.entries({ timeout })))
  await expect(hasty).rejects.toMatchObject({ code: 'overloaded' })
  await held[0].close()
  expect(await waiting).toHaveLength(2)
})

it('an iteration returns the longest key, which no transaction can name', async () => {
  const { bucket, write } = await filled(1)
  await write([keyOf(0), 0])
  await bucket.put('z'.repeat(limits.keyBytesMax), { rank: 1 }, patient)
  expect(await entriesIn(bucket.range({ ...text, limit: 1 }))).toHaveLength(2)
})
