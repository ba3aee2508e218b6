// Narrow listings come from the sorted key list once they are repeated, and return what a scan would.

import { afterEach, expect, test, vi } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { NarrowListing } from '../../../dist/client/bucket/narrow-listing.js'
import { RingspunError } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { all, openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { seeds } from '../../support/runs.js'
import { ListingModel } from './listing-model.js'

const patient = { timeout: 60_000 }
const named = { ...patient, keyType: 'text' } as const
const latest = { conflicts: 'last-write-wins' } as const
const rows = (count: number) =>
  Array.from({ length: count }, (_, at) => [`user:${at % 100}:${at}`, 1] as const)

type Step = (this: NarrowListing, ...given: unknown[]) => Promise<object | undefined>
const steps = NarrowListing.prototype as unknown as Record<'propose' | 'read', Step>
const { propose, read } = steps

afterEach(() => void vi.restoreAllMocks())

/** Repeats a call until the list serves it, from shared memory or else with one request. */
async function untilServed(cluster: LocalCluster, call: () => Promise<unknown>, result: unknown) {
  const send = vi.spyOn(cluster.core.current.requests, 'send')
  const results: unknown[] = []
  const requests = async () => {
    send.mockClear()
    results.push(await call())
    return send.mock.calls.map(([{ type }]) => type)
  }
  const expected = cluster.core.current.shared ? [] : ['try-range']
  await expect.poll(requests, { timeout: 30_000, interval: 5 }).toEqual(expected)
  for (const each of results) expect(each).toEqual(result)
}

test('repeated narrow listings build and use a list, but single and wide listings do not', async () => {
  const cluster = await openCluster({ threads: 0, ...latest })
  const [large, small] = [cluster.bucket('large'), cluster.bucket('small')]
  await large.putMany(rows(1_000), { ...patient, w: 3 })
  await small.putMany(rows(10), { ...patient, w: 3 })
  const user = { ...patient, prefix: 'user:7:' }
  const send = vi.spyOn(cluster.core.current.requests, 'send')
  expect(await large.count(user)).toBe(10)
  for (let round = 0; round < 5; round++) {
    expect(await all(large.keys(patient))).toHaveLength(1_000)
    expect(await large.count({ ...patient, prefix: 'user:' })).toBe(1_000)
    await large.scan({ ...patient, prefix: 'user:' })
  }
  expect(send.mock.calls.flat()).not.toContainEqual(expect.objectContaining({ ifMissing: 'build' }))
  await untilServed(cluster, async () => (await large.scan(user)).entries.length, 10)
  await untilServed(cluster, async () => (await all(large.entries(user))).length, 10)
  await untilServed(cluster, async () => (await all(large.keys(user))).length, 10)
  await untilServed(cluster, () => large.count(user), 10)
  await untilServed(cluster, async () => (await all(small.entries(patient))).length, 10)
  await until('the status shows both lists', () =>
    cluster.status().nodes.every(({ listsAutomatic }) => listsAutomatic === 2),
  )
  expect([await large.clear(user), await large.count(patient)]).toEqual([10, 990])
})

test('a listing that needs many gets by message scans for the rest, and returns each key once', async () => {
  const cluster = await openCluster({ threads: 0, routing: 'server', ...latest })
  const bucket = cluster.bucket('b')
  await bucket.putMany(rows(600), patient)
  await untilServed(cluster, () => bucket.count({ ...patient, prefix: 'user:7:' }), 6)
  const reads = vi.spyOn(steps, 'read')
  const found = await all(bucket.entries({ ...named, prefix: 'user:' }))
  expect(found.map(({ key }) => key).sort()).toEqual(
    rows(600)
      .map(([key]) => key)
      .sort(),
  )
  expect(reads.mock.calls.length).toBeLessThanOrEqual(1)
})

test.each(['propose', 'read'] as const)(
  'a loop does not show a transaction that commits before the step %s',
  async (name) => {
    const cluster = await openCluster({ threads: 0, dir: temporary() })
    const bucket = cluster.bucket<number>('b', { exact: true })
    await bucket.putMany(
      [
        ['a1', 1],
        ['a2', 2],
        ['a3', 3],
      ],
      patient,
    )
    const list = async () =>
      (await all(bucket.entries({ ...named, prefix: 'a', limit: 1 })))
        .map(({ key, value }) => `${key}=${value}`)
        .sort()
    await untilServed(cluster, list, ['a1=1', 'a2=2', 'a3=3'])
    const step = steps[name]
    vi.spyOn(steps, name).mockImplementationOnce(async function (this: NarrowListing, ...given) {
      await cluster.update(
        [
          [bucket, 'a2'],
          [bucket, 'a3'],
          [bucket, 'a4'],
        ],
        (_, { remove }) => [1, remove(), 4],
        patient,
      )
      return step.apply(this, given)
    })
    expect(await list()).toEqual(['a1=1', 'a2=2', 'a3=3'])
    expect(await list()).toEqual(['a1=1', 'a2=1', 'a4=4'])
  },
)

/** Returns how many pages the lists served, and how many listings had to scan after their first page. */
async function runModel(seed: number, hasFaults: boolean): Promise<{ pages: number; fallbacks: number }> {
  const [random, failures] = [seededRandom(seed, 1), seededRandom(seed, 2)]
  const cluster = await openCluster({ threads: 0, dir: temporary(), nodes: 3 + (seed % 2) })
  const names = ['last-write-wins', 'siblings'] as const
  const models = names.map((conflicts) => new ListingModel(cluster.bucket(conflicts, { conflicts }), random))
  const seen = { pages: 0, fallbacks: 0 }
  vi.spyOn(steps, 'read').mockImplementation(async function (this: NarrowListing, ...given) {
    const fails = this.last !== undefined && failures() < 0.15
    seen[fails ? 'fallbacks' : 'pages']++
    if (fails) throw new RingspunError('unavailable', 'the test has failed this page')
    return read.apply(this, given)
  })
  let n = 3
  const changeN = async () => {
    n = 5 - n
    for (const name of names) await cluster.setBucket(name, { n })
  }
  const kill = async () => void (await cluster.faults.kill(1 + randomBelow(random, 3)))
  const join = async () => {
    cluster.admin.plan({ join: 1 })
    await cluster.admin.commit()
  }
  const faults = hasFaults ? [changeN, changeN, kill, kill, join] : []
  const isUp = () => cluster.status().nodes.every(({ state, complete }) => state === 'up' && complete)
  for (let phase = 0; phase < 7; phase++) {
    await until('all nodes are up', isUp, 60_000)
    for (const model of models) {
      await model.clear(randomBelow(random, 3))
      await model.write()
    }
    const fault = phase === 0 ? undefined : faults.splice(randomBelow(random, faults.length), 1)[0]?.()
    for (let round = 0; round < 8; round++) for (const model of models) await model.compare()
    await fault
  }
  return seen
}

test.each(seeds(1, 20))(
  'both paths agree with a Map during writes, clears, kills, joins and changes of n (seed %i)',
  async (seed) => {
    const { pages, fallbacks } = await runModel(seed, true)
    expect(pages).toBeGreaterThan(20)
    expect(fallbacks).toBeGreaterThan(0)
  },
)

test('the model finds a planted fallback that repeats keys', async () => {
  vi.spyOn(NarrowListing.prototype, 'remainderOf').mockImplementation((page) => page)
  await expect(runModel(2, false)).rejects.toThrow(/wrong listing/)
})

test('the model finds a planted proposal that omits the keys that end in 0xff', async () => {
  vi.spyOn(steps, 'propose').mockImplementation(async function (this: NarrowListing, ...given) {
    const proposal = (await propose.apply(this, given)) as { keys: string[] } | undefined
    return proposal && { ...proposal, keys: proposal.keys.filter((key) => !key.endsWith('\xff')) }
  })
  await expect(runModel(2, false)).rejects.toThrow(/wrong listing/)
})

test.each(['keys', 'entries'] as const)('an abort ends %s in the middle of its only page', async (method) => {
  const cluster = await openCluster({ threads: 0, partitions: 8 })
  const bucket = cluster.bucket('users', latest)
  await bucket.putMany(rows(500), patient)
  await bucket.range(patient)
  const controller = new AbortController()
  const listing = bucket[method]({ ...patient, prefix: 'user:1:', signal: controller.signal })
  await listing.next()
  controller.abort()
  await expect(listing.next()).rejects.toMatchObject({ code: 'aborted' })
})
