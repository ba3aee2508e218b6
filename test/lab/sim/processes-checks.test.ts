// The checks of the simulation of processes accept legal histories, and reject those that break a guarantee.

import { describe, expect, it } from 'vitest'
import { checkCalls } from '../../../build/simulation/processes/check-calls.js'
import { History } from '../../../build/simulation/processes/history.js'
import { createFacts } from '../../../build/simulation/processes/workloads/cache/facts.js'
import { KeyLayout } from '../../../build/simulation/processes/workloads/cache/key-layout.js'
import { checkCache } from '../../../build/simulation/processes/workloads/cache-checks.js'
import { KeyFences } from '../../../dist/client/cache/store/key-fences.js'

const [ann, bob] = [0, 1].map(() => ({ thread: { isDead: false }, leftAt: Number.POSITIVE_INFINITY }))

function call(client, name, start, end, more = {}) {
  const times = { start, end, startedAt: start, endedAt: end, pausedMs: 0 }
  return { client, space: 'cache', name, key: 'k', outcome: 'ok', ...times, ...more }
}
const set = (client, id, start, end, more = {}) => call(client, 'set', start, end, { writes: id, ...more })
const get = (id, start) => call(bob, 'get', start, start + 1, { found: [id] })
const failure = (code) => ({ outcome: 'refused', error: Object.assign(new Error(code), { code }) })
const fault = (kind, from, until, isMild = false) => ({ kind, from, until, isMild })

function broken(calls, disturbances = [], options = {}, tierCalls = []) {
  const history = new History(() => {})
  history.calls.push(...calls)
  history.disturbances.push(...disturbances)
  history.tierCalls.push(...tierCalls)
  const checks = new Set()
  const fail = (check) => void checks.add(check)
  const facts = createFacts({ roomBytes: 1e6, settings: {}, layout: new KeyLayout(0) })
  checkCalls(history, { options }, fail)
  checkCache({ history, space: 'cache', fail }, facts)
  return [...checks]
}

describe('a read', () => {
  it('may return either of two concurrent writes of different threads', () => {
    for (const id of [1, 2]) expect(broken([set(ann, 1, 1, 4), set(bob, 2, 2, 3), get(id, 5)])).toEqual([])
  })

  it('must not return a value that a completed write has replaced', () => {
    const writes = [set(ann, 1, 1, 2), set(bob, 2, 3, 6)]
    expect(broken([...writes, get(1, 4)])).toEqual([])
    expect(broken([...writes, get(1, 7)])).toEqual(['a read is older than a write'])
  })

  it('must not return the first of two unawaited writes of one thread', () => {
    const calls = [set(ann, 1, 1, 4), set(ann, 2, 2, 3), get(1, 5)]
    expect(broken(calls)).toEqual(['writes take effect out of call order'])
  })

  it('may return an indeterminate write at any later time, but never a refused one', () => {
    const history = (outcome) => [
      set(ann, 1, 1, 2, { ...failure('deadline'), outcome }),
      set(ann, 2, 3, 4),
      get(1, 5),
    ]
    const faults = [fault('kill-node', 0, 0)]
    expect(broken(history('indeterminate'), faults)).toEqual([])
    expect(broken(history('refused'), faults)).toEqual(['a refused write is seen'])
  })

  it('may wait for seconds only beside a fault', () => {
    const calls = [call(bob, 'getOrSet', 0, 5_000, { found: [0], boundMs: 10_000 })]
    expect(broken(calls, [fault('kill-client', 0, 100)])).toEqual([])
    expect(broken(calls)).toEqual(['a read of a cache waits without a reason'])
  })

  it('may miss beside a fault, but not after the recovery', () => {
    const faults = [fault('pause-node', 100, 2_000)]
    expect(broken([set(ann, 1, 1, 2), get(0, 500)], faults)).toEqual([])
    expect(broken([set(ann, 1, 1, 2), get(0, 9_000)], faults)).toEqual([
      'a cache loses an entry without a reason',
    ])
  })

  it('may miss after a change beside a fault only if both keys have the same slot', () => {
    const fences = new KeyFences('cache')
    let twin = 0
    while (fences.slotOf(`${twin}`) !== fences.slotOf('k')) twin++
    const faults = [fault('pause-node', 100, 2_000)]
    const history = (key, start) => [set(ann, 1, 1, 2), set(bob, 2, start, start + 1, { key }), get(0, 9_000)]
    expect(broken(history(`${twin}`, 500), faults)).toEqual([])
    for (const calls of [history('other', 500), history(`${twin}`, 8_000)])
      expect(broken(calls, faults)).toEqual(['a cache loses an entry without a reason'])
  })
})

describe('a call', () => {
  it('must keep a fixed timeout, apart from the pauses of its own thread', () => {
    const options = { timeout: 1_000 }
    expect(broken([set(ann, 1, 0, 3_000)], [], options)).toEqual(['a call exceeds its bound'])
    expect(broken([set(ann, 1, 0, 3_000, { pausedMs: 2_500 })], [], options)).toEqual([])
  })

  it('may exceed its timeout by the time that a tier takes to change its key', () => {
    const tier = (keys, from, until, client = ann) => ({ client, space: 'cache', keys, from, until })
    const isLate = (excludesTier, ...tierCalls) =>
      broken([set(ann, 1, 1_000, 5_000, { excludesTier })], [], { timeout: 1_000 }, tierCalls).length > 0
    expect(isLate('key', tier(['k'], 1_000, 2_000), tier(undefined, 3_000, Infinity))).toBe(false)
    expect(isLate('cache', tier(['other'], 1_000, 4_000))).toBe(false)
    expect(isLate('key', tier(['other'], 1_000, 4_000))).toBe(true)
    expect(isLate('key', tier(['k'], 1_000, 4_000, bob))).toBe(false)
    expect(isLate('key', tier(['k'], 0, 2_500), tier(['k'], 1_000, 2_500))).toBe(true)
    expect(isLate(undefined, tier(['k'], 1_000, 4_000))).toBe(true)
  })

  it("may also wait for the tier's calls of other keys, but only during an invalidation of its thread", () => {
    const other = { client: ann, space: 'cache', keys: ['other'], from: 1_000, until: 4_000 }
    const isLate = (client, until) => {
      const clear = set(client, 0, 900, until, { name: 'clear', key: '*', excludesTier: 'cache' })
      const late = set(ann, 1, 1_000, 5_000, { excludesTier: 'key' })
      return broken([{ ...clear, boundMs: 5_000 }, late], [], { timeout: 1_000 }, [other]).length > 0
    }
    expect([isLate(ann, 4_000), isLate(ann, 1_500), isLate(bob, 4_000)]).toEqual([false, true, true])
  })

  it('must use the whole timeout that it passes, and no more', () => {
    const failsAt = (end) => [set(ann, 1, 0, end, { ...failure('deadline'), timeoutMs: 20_000 })]
    const faults = [fault('pause-nodes', 0, 30_000)]
    expect(broken(failsAt(20_000), faults)).toEqual([])
    expect(broken(failsAt(100), faults)).toEqual(['a call gives up before its deadline'])
    expect(broken(failsAt(22_000), faults)).toEqual(['a call exceeds its bound'])
  })

  it('may outlast the default timeout only while its queue drains', () => {
    expect(broken([set(ann, 2, 1, 8_000)])).toEqual(['a call exceeds its bound'])
    expect(broken([set(ann, 1, 0, 4_000), set(ann, 2, 1, 8_000)])).toEqual([])
  })

  it('must not outlast hanging nodes, however busy its thread is', () => {
    const calls = [set(ann, 1, 0, 12_000, { pausedMs: 11_000 })]
    expect(broken(calls, [fault('pause-nodes', 0, 12_000)])).toEqual(['a call waits for nodes that hang'])
  })

  it('does not wait for hanging nodes once their process has been killed', () => {
    const calls = [set(ann, 1, 9_000, 21_000, { pausedMs: 11_000 })]
    const pause = fault('pause-holder', 1_000, 21_000)
    expect(broken(calls, [pause, fault('kill-holder', 2_000, 2_500)])).toEqual([])
    expect(broken(calls, [fault('kill-holder', 0, 500), pause])).toEqual(['a call waits for nodes that hang'])
  })

  it('gains no time from hits, or from calls that pass it', () => {
    const late = set(ann, 1, 1, 12_000)
    const every = (create) => Array.from({ length: 100 }, (_, at) => create(at * 100, at * 100 + 150, at))
    const hits = every((start, end) => call(ann, 'get', start, end, { key: 'other', boundMs: 2_000 }))
    const sets = every((start, end, at) => set(ann, 2 + at, start, end, { key: `other-${at}` }))
    const slowLoad = call(ann, 'getOrSet', 0, 9_000, { key: 'other', boundMs: 10_000 })
    for (const others of [
      hits,
      sets,
      [slowLoad],
      [set(bob, 2, 0, 9_000, { key: 'other', timeoutMs: 9_000 })],
    ])
      expect(broken([late, ...others], [fault('pause-node', 0, 12_000)])).toEqual([
        'a call exceeds its bound',
      ])
  })

  it('may wait for later calls that have entered its next queue first', () => {
    const put = (key, start, end) => call(ann, 'put', start, end, { space: 'b', key })
    expect(broken([put('k', 0, 4_000), put('k', 1, 12_000), put('other', 3_000, 8_000)])).toEqual([])
  })

  it('enters its next queue after a call ahead has failed, but gains no time from that failure', () => {
    const put = (key, start, end, more) => call(ann, 'put', start, end, { space: 'b', key, ...more })
    const calls = [
      put('k', 0, 4_000, { ...failure('expired'), mayFailWith: ['expired'] }),
      put('k', 1, 9_000),
    ]
    expect(broken([...calls, put('other', 3_000, 4_500)])).toEqual([])
    expect(broken(calls)).toEqual(['a call exceeds its bound'])
  })

  it('may wait beside hanging nodes only for earlier updates of its own key that write nothing', () => {
    const faults = [fault('pause-nodes', 0, 12_000)]
    const behind = (key, start, pausedMs) => [
      call(ann, 'readByUpdate', start, 6_000, { space: 'b', key }),
      set(ann, 1, 1, 11_000, { space: 'b', pausedMs }),
    ]
    for (const [pausedMs, check] of [
      [0, 'a call exceeds its bound'],
      [10_000, 'a call waits for nodes that hang'],
    ]) {
      expect(broken(behind('k', 0, pausedMs), faults)).toEqual([])
      expect(broken(behind('other', 0, pausedMs), faults)).toEqual([check])
      expect(broken(behind('k', 2, pausedMs), faults)).toEqual([check])
    }
  })

  it('gets no new timeout when the holder resumes while its nodes still hang', () => {
    const faults = [fault('pause-holder', 0, 6_000), fault('pause-nodes', 0, 12_000)]
    const change = set(ann, 1, 1, 11_000, { extraMs: 1_000, pausedMs: 10_000 })
    expect(broken([change], faults)).toEqual(['a call waits for nodes that hang'])
  })

  it('must not be shed because its key has steady arrivals, unless it has a fixed deadline', () => {
    const arrivals = [fault('overload', 0, 40_000)]
    const calls = [set(ann, 1, 10, 20, failure('overloaded'))]
    expect(broken(calls, arrivals)).toEqual(['a call fails without a reason'])
    expect(broken(calls, arrivals, { timeout: 2_000 })).toEqual([])
  })

  it('may fail beside a severe fault, but not beside a mild one', () => {
    const calls = [set(ann, 1, 10, 20, failure('overloaded'))]
    expect(broken(calls, [fault('pause-nodes', 0, 6_000)])).toEqual([])
    expect(broken(calls, [fault('hand-over', 0, 500, true)])).toEqual(['a call fails without a reason'])
  })
})
