// The checks of a cache's results, loads and tier accept legal histories, and reject those that break a
// guarantee. processes-checks.test.ts covers the order of plain reads and writes.

import { describe, expect, it } from 'vitest'
import { History } from '../../../build/simulation/processes/history.js'
import { createFacts, loaderFailure } from '../../../build/simulation/processes/workloads/cache/facts.js'
import { KeyLayout } from '../../../build/simulation/processes/workloads/cache/key-layout.js'
import { oversizedBytes } from '../../../build/simulation/processes/workloads/cache/recorder.js'
import { SimulatedTier } from '../../../build/simulation/processes/workloads/cache/simulated-tier.js'
import { checkCache } from '../../../build/simulation/processes/workloads/cache-checks.js'
import { createValue } from '../../../build/simulation/processes/workloads/workload.js'

const key = 'key-0'
const [ann, bob] = [0, 1].map(() => ({ thread: {} }))

function call(client, name, start, end, more = {}) {
  const times = { start, end, startedAt: start, endedAt: end }
  return { client, space: 'cache', name, key, outcome: 'ok', ...times, ...more }
}
const set = (id, start, end, more = {}) => call(ann, 'set', start, end, { writes: id, ...more })
const remove = (existed, start, end, more = {}) =>
  call(ann, 'delete', start, end, { writes: 0, existed, ...more })
const invalidate = (name, start, end, more = {}) =>
  call(ann, name, start, end, { writes: 0, key: 'tag-0', ...more })
const read = (name, id, start, more = {}) => call(bob, name, start, start + 1, { found: [id], ...more })

/** Returns a call that has returned the value of its own loader, and the run of that loader. */
function loaded(client, id, calledAt, loadedAt, returnedAt, { name = 'getOrSet', ...more } = {}) {
  const caller = call(client, name, calledAt, returnedAt + 1, { found: [id] })
  const load = { caller, returnedAt, isStored: true, isAborted: false, ...more }
  return [caller, call(client, 'load', loadedAt, loadedAt + 0.1, { writes: id, load })]
}

/** `tier` gives the tier's writes as [ID, sent at, answered at], and the ID that it ends up with. */
function broken(calls, { settings = {}, features = {}, faults = [], bytes = 8, tier = undefined } = {}) {
  const history = new History(() => {})
  history.calls.push(...calls.toSorted((a, b) => a.start - b.start))
  history.disturbances.push(...faults)
  const profile = { getMs: 1, setMs: 1, removeMs: 1, behindMs: tier?.behindMs }
  const store = tier && new SimulatedTier(profile, history, 'cache', () => 0)
  for (const [id, sentAt, answeredAt] of tier?.writes ?? [])
    store.writes.push({ client: ann, key, id, sentAt, answeredAt })
  if (tier?.final) store.store(key, { value: createValue(tier.final, 1) })
  const facts = createFacts({ roomBytes: 1e5, settings, layout: new KeyLayout(1, features), tier: store })
  for (const each of calls) {
    if (each.writes) facts.bytes.set(each.writes, bytes)
    if (each.ttl) facts.ttls.set(each.writes, each.ttl)
    if (each.load) facts.loads.set(each, each.load)
    if (each.stats) facts.stats.set(each, each.stats)
    if (each.existed !== undefined) facts.existed.set(each, each.existed)
    if (each.isFresh) facts.freshPeeks.add(each)
  }
  const checks = new Set()
  checkCache({ history, space: 'cache', fail: (check) => void checks.add(check) }, facts)
  return [...checks]
}

const lost = ['a cache loses an entry without a reason']
const old = ['a read is older than a write']
const crash = { kind: 'kill-node', from: 0, until: 0, isMild: false }

describe("the result of a cache's delete", () => {
  it('must report the value of an unawaited set of its thread', () => {
    const history = (existed) => [set(1, 1, 5), remove(existed, 2, 6), remove(false, 3, 7)]
    expect(broken(history(true))).toEqual([])
    expect(broken(history(false))).toEqual(['a delete does not report the value'])
    expect(broken(history(false), { faults: [crash] })).toEqual([])
  })

  it('may report no value beside the delete of another thread', () => {
    expect(broken([set(1, 1, 2), remove(false, 3, 6), remove(true, 4, 5, { client: bob })])).toEqual([])
  })

  it('must not report a value that an earlier delete has removed, or a later set stores', () => {
    const calls = [set(1, 1, 5), remove(true, 2, 6), remove(true, 3, 7)]
    const check = ['a cache reports a value that it cannot have']
    expect(broken([...calls, set(2, 4, 8)])).toEqual(check)
    expect(broken([...calls, set(2, 4, 8, { client: bob })])).toEqual([])
  })
})

describe('an invalidated or expired value', () => {
  const marked = [set(1, 1, 4), invalidate('markStale', 2, 3)]

  it('must be served within stale, and need not be afterwards', () => {
    const settings = { stale: 2_000 }
    expect(broken([...marked, read('get', 1, 10)], { settings })).toEqual([])
    expect(broken([...marked, read('get', 0, 10)], { settings })).toEqual(lost)
    expect(broken([...marked, read('get', 0, 2_010)], { settings })).toEqual([])
  })

  it('must hide a failing loader within grace, but must not reach get', () => {
    const settings = { grace: 2_000 }
    const calls = [set(1, 1, 2, { ttl: 200 })]
    const fails = (at) =>
      call(bob, 'getOrSet', at, at + 1, { outcome: 'indeterminate', error: new Error(loaderFailure) })
    expect(broken([...calls, read('getOrSet', 1, 1_000), fails(3_000)], { settings })).toEqual([])
    expect(broken([...calls, fails(1_000)], { settings })).toEqual(lost)
    expect(broken([...calls, read('get', 1, 1_000)], { settings })).toEqual([
      'a cache returns an expired value',
    ])
  })

  it('must not be reported as fresh', () => {
    const calls = (isFresh) => [set(1, 1, 2), invalidate('markStale', 3, 4), read('peek', 1, 5, { isFresh })]
    expect(broken(calls(false), { settings: { stale: 2_000 } })).toEqual([])
    expect(broken(calls(true), { settings: { stale: 2_000 } })).toEqual(old)
  })

  it('must stay if the invalidation was refused', () => {
    const calls = (outcome) => [set(1, 1, 2), invalidate('invalidate', 3, 4, { outcome }), read('get', 0, 5)]
    expect(broken(calls('indeterminate'))).toEqual([])
    expect(broken(calls('refused'))).toEqual(lost)
  })

  it('must be in the namespace that was cleared, or in one below it', () => {
    const options = { features: { hasNamespaces: true } }
    const inner = { key: 'key-2' }
    const calls = (group, id) => [
      set(1, 1, 2, inner),
      invalidate('clear', 3, 4, { key: group }),
      read('get', id, 5, inner),
    ]
    for (const group of ['*', 'a/*', 'a/b/*']) expect(broken(calls(group, 1), options)).toEqual(old)
    expect(broken(calls('b/*', 1), options)).toEqual([])
    expect(broken(calls('b/*', 0), options)).toEqual(lost)
  })
})

describe('a loader', () => {
  const options = { bytes: oversizedBytes }
  const first = loaded(ann, 1, 1, 2, 300)

  it('must not run for a call that has waited for the previous one', () => {
    const stampede = ['a waiting call runs its loader after another']
    expect(broken([...first, ...loaded(bob, 2, 10, 305, 600)], options)).toEqual(stampede)
    expect(broken([...first, ...loaded(bob, 2, 299, 305, 600)], options)).toEqual([])
  })

  it('may run again after a delete, an abort or a fault', () => {
    const second = loaded(bob, 2, 10, 305, 600)
    expect(broken([...first, remove(false, 20, 21), ...second], options)).toEqual([])
    expect(broken([...loaded(ann, 1, 1, 2, 300, { isAborted: true }), ...second], options)).toEqual([])
    expect(broken([...first, ...second], { ...options, faults: [crash] })).toEqual([])
  })

  it('may run beside another one only if it bypasses the cache', () => {
    expect(broken([...first, ...loaded(bob, 2, 10, 11, 20)])).toEqual(['two loaders run for one key'])
    expect(broken([...first, ...loaded(bob, 2, 10, 11, 20, { name: 'bypass', isStored: false })])).toEqual([])
  })

  it('gives a value that is not to be stored only to the calls that wait for it', () => {
    const calls = loaded(ann, 1, 1, 2, 300, { isStored: false })
    expect(broken([...calls, call(bob, 'getOrSet', 10, 302, { found: [1] })])).toEqual([])
    expect(broken([...calls, read('get', 1, 310)])).toEqual([
      'a cache stores a value that is not to be stored',
    ])
  })
})

describe('the statistics of a cache', () => {
  it('must count each read once', () => {
    const zero = { staleHits: 0, hits: 0, joined: 0, loads: 0, loadFailures: 0, loadTimeouts: 0 }
    const calls = (misses) => [
      read('get', 0, 1),
      call(ann, 'stats', 5_000, 5_001, { stats: { ...zero, misses } }),
    ]
    expect(broken(calls(1))).toEqual([])
    for (const misses of [0, 2]) expect(broken(calls(misses))).toEqual(['the statistics miscount the reads'])
  })
})

describe('a tier', () => {
  const tierLoses = ['a tier loses a value']

  it('must not keep a set that its thread has since invalidated', () => {
    const calls = [set(1, 1, 700), invalidate('invalidate', 2, 600), read('readTier', 1, 701)]
    expect(broken(calls, { tier: { writes: [[1, 1, 700]] } })).toEqual([
      'writes take effect out of call order',
    ])
  })

  it('must not have the value of a slow set once a later delete has returned', () => {
    const tier = { writes: [[1, 1, 1_200]] }
    const calls = [set(1, 1, 1_300), remove(true, 2, 1_100), read('readTier', 1, 1_250)]
    expect(broken(calls, { tier })).toEqual(['writes take effect out of call order'])
  })

  it('must keep a set that its thread has called after an invalidation', () => {
    const calls = (client) => [invalidate('invalidate', 1, 4, { client }), set(1, 2, 3)]
    expect(broken(calls(ann), { tier: { final: 1 } })).toEqual([])
    expect(broken(calls(ann), { tier: {} })).toEqual(tierLoses)
    expect(broken(calls(bob), { tier: {} })).toEqual([])
  })

  it('must not receive a refused set', () => {
    const calls = (outcome) => [set(1, 1, 2, { outcome }), read('readTier', 1, 3)]
    expect(broken(calls('indeterminate'), { tier: {} })).toEqual([])
    expect(broken(calls('refused'), { tier: {} })).toEqual(['a refused write is seen'])
  })

  it('receives a buffered value in time, unless its process is killed', () => {
    const calls = (at) => [set(1, 1, 2), set(2, 3, 4), read('readTier', 1, at)]
    expect(broken(calls(100), { tier: { behindMs: 500, final: 2 } })).toEqual([])
    expect(broken(calls(2_000), { tier: { behindMs: 500, final: 2 } })).toEqual(tierLoses)
    const tier = { behindMs: 500, final: 1 }
    const close = call(ann, 'close', 200, 300, { space: 'cluster' })
    expect(broken([...calls(100), close], { tier })).toEqual(tierLoses)
    expect(broken(calls(100), { tier })).toEqual([])
  })

  it('must not hold up a set with the writes that follow its own', () => {
    const writes = [
      [1, 1, 1_200],
      [2, 2_000, 3_200],
    ]
    const calls = (end) => [set(1, 1, end), set(2, 2_000, 3_201)]
    expect(broken(calls(1_201), { tier: { writes, final: 2 } })).toEqual([])
    expect(broken(calls(3_202), { tier: { writes, final: 2 } })).toEqual(['a change waits for a later one'])
  })
})
