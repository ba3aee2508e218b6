// No public call starves the event loop. The tests spend the time budget themselves, so they do not depend on
// the speed of the machine.

import { readFileSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { pace, stepsPerReading } from '../../dist/client/requests/pace.js'
import type { Bucket, Cluster } from '../../dist/index.js'
import { openShared, openSmall } from './helpers.js'
import { directory, settingsOf, startHome } from './home/hosts.js'

const options = { nodes: 1, conflicts: 'last-write-wins' } as const
const shared = await openShared(options)
const { setImmediate } = globalThis

/** Returns whether the event loop turns before `call` settles. `prepare` starts with a fresh budget. */
async function turnsDuring(call: () => unknown, prepare = spendBudget): Promise<boolean> {
  await pace.nextTurn()
  let hasTurned = false
  setImmediate(() => {
    hasTurned = true
  })
  prepare()
  await Promise.allSettled([call()])
  return hasTurned
}

function spendBudget(): void {
  while (!pace.isSpent());
}

/** Lets the time of the budget pass, which only the next reading of the clock reveals. */
function overrunBudget(): void {
  void pace.nextTurn()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
}

/** The methods of a type that return a promise, according to the API reference. */
function methodsOf(type: string): string[] {
  // The reference leaves the methods of an adapter to its framework's manual.
  if (type === 'KeyvStore')
    return ['get', 'getMany', 'has', 'set', 'setMany', 'delete', 'deleteMany', 'clear']
  const reference = readFileSync(new URL('../../docs/reference/api.md', import.meta.url), 'utf8')
  const section = reference.split(/^### /m).find((each) => each.startsWith(`${type}\n`)) as string
  const methods = Array.from(
    section.matchAll(/^- `(\w+)[(<][^`]*\): (?:Promise|RangeResult)</gm),
    ([, name]) => name,
  )
  expect(methods, type).not.toEqual([])
  return methods.filter((name) => !['open', 'attach', 'close'].includes(name as string)) as string[]
}

const nothing = () => {}
/** Each method gets all of these, so its calls include hits, misses, empty batches and invalid arguments. */
const argumentLists = [
  [],
  ['k'],
  ['missing'],
  [['k']],
  [[]],
  ['k', {}],
  ['k', nothing],
  [['k'], nothing],
  [NaN, NaN],
]

async function objectsOf(cluster: Cluster, bucket: Bucket): Promise<Record<string, object>> {
  const cache = cluster.cache('c')
  await Promise.all([bucket.put('k', 1), cache.set('k', 1)])
  return {
    Bucket: bucket,
    Cache: cache,
    CachedFunction: cache.cached(() => 1, { name: 'f' }),
    Counter: bucket.counter('counter'),
    DataMap: bucket.map('map'),
    DataSet: bucket.set('set'),
    KeyvStore: keyvStore(bucket),
    Cluster: cluster,
    Admin: cluster.admin,
    Faults: cluster.faults,
  }
}

test.each(['open', 'closed', 'dropped bucket', 'refusing home'])(
  'every public promise waits for a turn once the budget is spent: %s',
  async (state) => {
    const home = state === 'refusing home' ? settingsOf(startHome(), 'one') : undefined
    const cluster = await openSmall({ ...options, ...(home && { home, dir: directory() }) })
    const bucket = cluster.bucket('b', home && { exact: true, home: 'all' })
    await cluster.ready()
    const objects = await objectsOf(cluster, bucket)
    if (home !== undefined) Object.assign(home.home, { checkAtomicPuts: undefined })
    if (state === 'dropped bucket') await cluster.admin.dropBucket('b')
    if (state === 'closed') await cluster.close()
    const starving: string[] = []
    for (const [type, object] of Object.entries(objects)) {
      for (const method of methodsOf(type)) {
        // A backup would take the strings for file names, and an adapter leaves validation to its framework.
        const adapterLists = [[method.endsWith('Many') ? [] : 'k']]
        for (const list of method === 'backup' ? [[]] : type === 'KeyvStore' ? adapterLists : argumentLists) {
          const call = () => Reflect.apply(Reflect.get(object, method), object, list)
          // A request may complete in a microtask once per turn.
          const twice = () => call().then(call, call)
          if (!(await turnsDuring(twice))) starving.push(`${type}.${method} ${JSON.stringify(list)}`)
        }
      }
    }
    expect(starving).toEqual([])
  },
)

test('a loop that retries a refused write lets the conversion of its bucket finish', async () => {
  const bucket = shared.bucket('converted')
  await bucket.put('k', 0)
  let isConverted = false
  const conversion = shared.admin.makeExact('converted').then(() => {
    isConverted = true
  })
  for (let tries = 0; tries < 500_000 && !isConverted; tries++) await bucket.put('k', tries).catch(nothing)
  expect(isConverted).toBe(true)
  await conversion
})

test('a loop of stale hits lets its own refresh finish, even under fake timers', async () => {
  const cache = shared.cache('stale', { stale: 600_000 })
  await cache.set('k', 'old', { tags: ['t'] })
  await cache.invalidate('t')
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const load = () => new Promise((resolve) => setImmediate(resolve, 'new'))
  let value: unknown
  for (let hits = 0; hits < 2_000_000 && value !== 'new'; hits++) value = await cache.getOrSet('k', load)
  expect(value).toBe('new')
})

const large = Array.from({ length: 2_000 }, (_, id) => ({ id, name: `item ${id}` }))

test('a single large value reads the clock, and small ones do so only now and then', async () => {
  const [bucket, cache] = [shared.bucket('sizes'), shared.cache('sizes')]
  await Promise.all([bucket.put('large', large), cache.set('large', large)])
  // Later rounds find the decoded value.
  for (let round = 0; round < 10; round++)
    for (const from of [bucket, cache])
      expect(await turnsDuring(() => from.get('large'), overrunBudget)).toBe(true)
  const results = (length: number) => () => Promise.all(Array.from({ length }, () => pace.resolve(1)))
  expect(await turnsDuring(results(1), overrunBudget)).toBe(false)
  expect(await turnsDuring(results(stepsPerReading + 1), overrunBudget)).toBe(true)
})

test('a getMany that has paused between large values does not see a later write', async () => {
  const bucket = shared.bucket<unknown[]>('paused')
  const keys = Array.from({ length: 70 }, (_, at) => `k${at}`)
  await bucket.putMany(keys.map((key) => [key, large]))
  await nextTurn()
  spendBudget()
  const [results] = await Promise.all([bucket.getMany(keys), bucket.put('k69', [])])
  expect(results.map(({ value }) => value?.length)).toEqual(keys.map(() => large.length))
  expect((await bucket.getMany(keys)).findIndex(({ value }) => value?.length !== large.length)).toBe(69)
})
