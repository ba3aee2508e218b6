// Tests the verdict of whole runs against a mock server. Every planted fault fails the run, whether or not
// the server also evicts, and a correct server always passes.

import { describe, expect, test } from 'vitest'
import { runLoad, type WorkloadKind } from '../../../dist/lab/load/index.js'
import { runByTurns } from '../../../dist/lab/load/load.js'
import { workloads } from '../../../dist/lab/load/workload-source.js'
import { type Behavior, startMock } from './mock-server.js'

const short = { keys: 50, requests: 3000, inFlight: 4 }

function mixed(marks: boolean): WorkloadKind {
  return {
    about: 'gets, puts and a few deletes',
    make: ({ random, keys }) => {
      const value = () => Buffer.alloc(64, String(random()))
      return {
        marks,
        initial: (index) => ({ key: `key${index}`, value: value() }),
        draw: () => {
          const [key, type] = [`key${Math.floor(random() * keys)}`, random()]
          return type < 0.3
            ? { type: 'put', key, value: value() }
            : { type: type < 0.33 ? 'delete' : 'get', key }
        },
      }
    },
  }
}

const storing = (change: (value: string, old: string) => string): Behavior => ({
  SET: ({ data, key, value, count }) =>
    data.set(key, count % 50 === 0 ? change(value, data.get(key) ?? value) : value),
})

/** Takes a snapshot at the 300th GET, and lets `use` interfere with the 600th to the 620th. */
function withSnapshot(
  use: (snapshot: Map<string, string>, data: Map<string, string>) => Map<string, string>,
): Behavior {
  let snapshot = new Map<string, string>()
  return {
    GET: ({ data, key, count }) => {
      if (count === 300) snapshot = new Map(data)
      return (count >= 600 && count <= 620 ? use(snapshot, data) : data).get(key)
    },
  }
}

const [older, corrupt, missing] = [/older than/, /never written|or corrupt/, /key\d+ (is|was) missing/]
const refusal = new Error('OOM not now')

const faults: [string, RegExp, Behavior][] = [
  ['drops every write', missing, { SET: () => {} }],
  ['drops every overwrite', older, { SET: ({ data, key, value }) => data.has(key) || data.set(key, value) }],
  ['drops one write in fifty', older, storing((_, old) => old)],
  ['drops deletes', older, { DEL: () => {} }],
  [
    'loses a window of writes',
    older,
    { SET: ({ data, key, value, count }) => (count > 200 && count < 230) || data.set(key, value) },
  ],
  ['briefly reads from a stale replica', older, withSnapshot((snapshot) => snapshot)],
  [
    'rolls back to a snapshot',
    older,
    withSnapshot((snapshot, data) => [...snapshot].reduce((all, entry) => all.set(...entry), data)),
  ],
  [
    'restarts empty',
    missing,
    { GET: ({ data, key, count }) => (count === 600 ? data.clear() : data.get(key)) },
  ],
  [
    'reports false misses',
    missing,
    { GET: ({ data, key, count }) => (count % 97 === 0 ? null : data.get(key)) },
  ],
  ['cuts off the start of values', corrupt, storing((value) => value.slice(-16))],
  ['cuts off the end of values', corrupt, storing((value) => value.slice(0, -1))],
  ['stores empty values', corrupt, storing(() => '')],
  ['pads values', corrupt, storing((value) => `${value}\0`)],
  ['changes one byte', corrupt, storing((value) => `${value.slice(0, 30)}x${value.slice(31)}`)],
  ['tears values', corrupt, storing((value, old) => old.slice(0, 32) + value.slice(32))],
  [
    'returns the value of another key once',
    corrupt,
    {
      GET: ({ data, key, count }) =>
        count === 500 ? [...data].find(([other]) => other !== key)?.[1] : data.get(key),
    },
  ],
  [
    'applies writes that it refuses',
    older,
    { SET: ({ data, key, value, count }) => data.set(key, value) && count % 60 === 0 && refusal },
  ],
  [
    'refuses all writes after the initial keys',
    /put operations failed/,
    { SET: ({ data, key, value, count }) => (count > 50 ? refusal : data.set(key, value)) },
  ],
  [
    'refuses half of the reads',
    /get operations failed/,
    { GET: ({ data, key, count }) => (count < 1800 && count % 2 === 0 ? refusal : data.get(key)) },
  ],
]

describe.each([
  ['never evicts', undefined],
  ['evicts', 40],
])('a server that %s', (_, evictEvery) => {
  test.each(faults)('fails the run if it %s', async (_, reason, behavior) => {
    for (const marks of [true, false]) {
      const { target } = await startMock(behavior, evictEvery)
      const { verdict, problems } = await runLoad({ ...short, target, workload: mixed(marks) })
      expect([verdict, problems.join()]).toEqual(['failed', expect.stringMatching(reason)])
    }
  })

  test.each([1, 21, 41, 61, 81])('passes the 20 seeds from %i if it is correct', async (first) => {
    const kinds = [mixed(true), mixed(false), workloads['ycsb-f'], workloads['etc'], workloads['cart']]
    for (let seed = first; seed < first + 20; seed++) {
      const { target } = await startMock({}, evictEvery)
      const options = { seed, workload: kinds[seed % kinds.length], inFlight: 2 * seed, requests: 1500 }
      const report = await runLoad({
        ...short,
        ...options,
        target: `${target}?connections=${1 + (seed % 3)}`,
      })
      expect(report, `seed ${seed}`).toMatchObject({ verdict: 'passed', problems: [], operations: 1500 })
      expect(report.check.evictions > 0).toBe(evictEvery !== undefined)
    }
  })
})

test('the reads of a scan are checked', async () => {
  const { target } = await startMock({
    GET: ({ data, key, count }) => data.get(key)?.slice(count === 5 ? 1 : 0),
  })
  const report = await runLoad({ ...short, target, requests: 10, workload: workloads['ycsb-e'] })
  expect(report).toMatchObject({ verdict: 'failed', check: { corruptReads: 1 } })
})

test.each([
  ['every value is evicted', 1, { workload: workloads['ycsb-a'] }, /no read returned a written value/],
  [
    'nothing is written',
    undefined,
    { workload: { draw: () => ({ type: 'get', key: 'a' }) } },
    /nothing to check/,
  ],
  ['verification is off', undefined, { workload: mixed(true), verify: false }, /turned off/],
])('a run is not verified if %s', async (_, evictEvery, options, reason) => {
  const { target } = await startMock({}, evictEvery)
  expect(await runLoad({ ...short, ...options, target })).toMatchObject({
    verdict: 'not-verified',
    problems: [expect.stringMatching(reason)],
  })
})

test('a write that a proxy reports as timed out may take effect', async () => {
  const timeout = new Error('ERR Connection timed out')
  const { target } = await startMock({
    SET: ({ data, key, value, count }) => data.set(key, value) && count % 60 === 0 && timeout,
  })
  const report = await runLoad({ ...short, target, workload: mixed(true) })
  expect(report).toMatchObject({ verdict: 'passed', errors: { ERR: expect.any(Number) } })
})

describe('a run that reuses the keys of an earlier run', () => {
  const kept = { keys: 20, requests: 200, inFlight: 1, prefix: 'app:', workload: workloads['ycsb-a'] }
  const key = 'app:ringspun-load:user3'

  test.each([
    ['intact', 'passed', () => {}],
    ['corrupt', 'failed', (data) => data.set(key, data.get(key).slice(1))],
    ['missing', 'not-verified', (data) => data.delete(key)],
  ])('finds that a value is %s, and has the verdict %s', async (_, verdict, change) => {
    const { target, data } = await startMock()
    await runLoad({ ...kept, target, keep: true, verify: false })
    change(data)
    expect(await runLoad({ ...kept, target, reuse: true })).toMatchObject({ verdict })
  })

  test.each([true, false])('is refused for absent keys or another size, with verify %s', async (verify) => {
    const { target, data } = await startMock()
    const options = { ...kept, target, verify, reuse: true }
    await expect(runLoad(options)).rejects.toThrow(/none of the keys to reuse exists under app:/)
    await runLoad({ ...kept, target, keep: true })
    const larger = runLoad({ ...options, parameters: { size: 10_000 } })
    await expect(larger).rejects.toThrow(/mean size of 1,000 bytes, but the workload's have 10,000/)
    expect(data.size).toBe(20)
  })

  test('accepts random sizes that another seed has drawn', async () => {
    const { target } = await startMock()
    const options = { ...kept, target, keys: 500, workload: workloads.etc }
    await runLoad({ ...options, keep: true })
    expect(await runLoad({ ...options, reuse: true, seed: 2 })).toMatchObject({ verdict: 'passed' })
  })

  test('judges no service level if a key is missing', async () => {
    const { target, data } = await startMock()
    await runLoad({ ...kept, target, keep: true })
    data.delete(key)
    const { sla } = await runLoad({ ...kept, target, reuse: true, sla: ['p99=60s'] })
    expect(sla).toMatchObject([
      { holds: false, undecided: expect.stringContaining('1 of the 20 reused keys') },
    ])
  })

  test('accounts for every key that is deleted during the run', async () => {
    const { target, data } = await startMock()
    await runLoad({ ...kept, target, keep: true })
    const onPhase = (phase) => phase === 'read-back' && data.clear()
    const { problems } = await runLoad({ ...kept, target, reuse: true, requests: 10, onPhase })
    expect(problems).toHaveLength(2)
    expect(Number.parseInt(problems[0], 10) + Number.parseInt(problems[1], 10)).toBe(20)
  })

  test('warns that the same seed inflates the hit ratio of a cache', async () => {
    const { target } = await startMock()
    const { warnings } = await runLoad({
      ...kept,
      target,
      workload: workloads.cache,
      requests: 5,
      reuse: true,
    })
    expect(warnings.join()).toContain('give each run its own --seed')
  })

  test('fails if the server drops a write that repeats one of the earlier run', async () => {
    const behavior = {}
    const { target } = await startMock(behavior)
    const workload = { marks: true, draw: () => ({ type: 'put', key: 'a', value: Buffer.alloc(20) }) }
    const options = { ...kept, target, workload, requests: 1, reuse: true }
    expect((await runLoad(options)).verdict).toBe('passed')
    behavior.SET = () => {}
    expect((await runLoad(options)).problems).toEqual([expect.stringMatching(older)])
  })
})

test('compared runs may share a prefix or a database, but not both', async () => {
  const [{ target }, other] = [await startMock(), await startMock()]
  const compare = (second: string, prefix?: string) =>
    runByTurns(
      [target, second].map((target) => ({ ...short, requests: 100, workload: mixed(true), target, prefix })),
    )
  const passed = [{ verdict: 'passed' }, { verdict: 'passed' }]
  expect(await compare(target)).toMatchObject(passed)
  expect(await compare(other.target, 'app:')).toMatchObject(passed)
  await expect(compare(`${target}?connections=2`, 'app:')).rejects.toThrow(/same database.*--prefix/)
})

test('a service level is applied to its type, refused without one, and undecided after a stop', async () => {
  const { target, data } = await startMock()
  const options = { ...short, target, requests: 100, sla: ['get:p90=10m'] }
  await expect(runLoad({ ...options, workload: workloads['cache'] })).rejects.toThrow(
    /no get operations, only fill/,
  )
  expect(data.size).toBe(0)
  const templates = await runLoad({ ...options, commands: ['GET __key__'] })
  expect(templates).toMatchObject({ unfinished: false, sla: [{ holds: true }] })
  expect(templates.warnings.join()).toContain('100 of 100 replies to GET __key__ were misses')

  const stop = new AbortController()
  const workload = {
    initial: () => ({ key: 'a', value: Buffer.from('1') }),
    draw: () => ({ type: 'get', key: 'a' }),
    ended: () => stop.abort(),
  }
  const stopped = await runLoad({ ...options, workload, signal: stop.signal })
  expect(stopped).toMatchObject({ verdict: 'not-verified', unfinished: true, sla: [{ holds: false }] })
})

test('a counted run gives up on a server that is gone, whereas a timed run keeps its length', async () => {
  const runWith = async (limit: object) => {
    const { target, end } = await startMock()
    const onPhase = (phase: string) => phase === 'measure' && end()
    return runLoad({ target, keys: 10, inFlight: 2, warmUpSeconds: 0, onPhase, ...limit })
  }
  const [counted, timed] = await Promise.all([
    runWith({ requests: 1e9, threads: 2 }),
    runWith({ seconds: 32 }),
  ])
  expect(counted).toMatchObject({ verdict: 'failed', unfinished: true, targetGone: true })
  expect(counted.problems[0]).toMatch(/stopped early, because the target was unreachable .* for 30 s/)
  expect(counted.outages.longestMs).toBeGreaterThanOrEqual(30_000)
  expect(timed).toMatchObject({ verdict: 'failed', unfinished: false, targetGone: false })
}, 180_000)
