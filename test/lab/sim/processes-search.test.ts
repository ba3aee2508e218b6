// What a search with the simulation of processes adds to the checks of single seeds: known faults, named
// conditions, and the comparison of two builds.

import { describe, expect, it } from 'vitest'
import { renderSearch, searchReportOf } from '../../../build/simulation/cli/search.js'
import { countCallConditions } from '../../../build/simulation/processes/call-conditions.js'
import { compare, figuresOf } from '../../../build/simulation/processes/compare.js'
import { conditionsOf, declareConditions } from '../../../build/simulation/processes/conditions.js'
import { History } from '../../../build/simulation/processes/history.js'
import { knownFaultsOf } from '../../../build/simulation/processes/known-faults.js'
import { Violations } from '../../../build/simulation/processes/violations.js'
import { seededRandom } from '../../../dist/base/random.js'

function call(name, more = {}) {
  const client = { thread: { name: 'socket-101' }, usesSocket: true, leftAt: Number.POSITIVE_INFINITY }
  return {
    client,
    space: 'cache',
    name,
    key: 'k',
    outcome: 'ok',
    startedAt: 0,
    endedAt: 10,
    pausedMs: 0,
    ...more,
  }
}

function historyOf(...calls) {
  const history = new History(() => {})
  history.calls.push(...calls)
  return history
}

describe('a known fault', () => {
  const fault = {
    name: 'Sets are late.',
    seed: 1,
    checks: ['late'],
    matches: ({ calls }) => calls[0].name === 'set',
  }

  function report(...failures) {
    const violations = new Violations([fault], historyOf(), {}, () => 100)
    for (const [check, name] of failures) violations.fail(check, call(name))
    return {
      checks: violations.unexplained.map(({ check }) => check),
      excused: [...violations.excused.keys()],
    }
  }

  it('excuses only violations of its checks that have its signature', () => {
    expect(report(['late', 'set'])).toEqual({ checks: [], excused: [fault.name] })
    expect(report(['late', 'get'])).toEqual({ checks: ['late'], excused: [] })
    expect(report(['lost', 'set'])).toEqual({ checks: ['lost'], excused: [] })
  })

  it('does not hide a later violation of the same check', () => {
    expect(report(['late', 'set'], ['late', 'get'], ['late', 'get'])).toEqual({
      checks: ['late'],
      excused: [fault.name],
    })
  })

  it('excuses nothing in another build', () => {
    expect(knownFaultsOf('/another/dist')).toEqual([])
  })
})

describe('a named condition', () => {
  const shed = 'a request was shed'

  it('is counted for each call that meets it, and is reported even if none does', () => {
    const refused = call('put', { outcome: 'refused', error: { code: 'overloaded' } })
    const history = historyOf(refused, refused, call('put'))
    countCallConditions(history)
    expect([...conditionsOf(history)].filter(([, times]) => times > 0)).toEqual([[shed, 2]])
    expect(conditionsOf(historyOf()).get(shed)).toBe(0)
  })

  it('cannot be declared twice', () => {
    expect(() => declareConditions(shed)).toThrow(shed)
  })

  it('fails a search that requires it, unless some seed reaches it', () => {
    const search = (requiresConditions, ...counts) =>
      searchReportOf(
        counts.map((times) => ({ conditions: new Map([[shed, times]]), excused: [] })),
        { requiresConditions },
      )
    expect(search(true, 0, 3, 4)).toMatchObject({ conditions: [{ seeds: 2, times: 7 }], problems: [] })
    expect(search(true, 0, 0).problems).toEqual([`no seed reached the condition "${shed}"`])
    expect(search(false, 0, 0).problems).toEqual([])
  })
})

describe('the comparison of two builds', () => {
  const wait = 'longest wait of cache'
  const pairsOf = (count, valuesOf) =>
    Array.from({ length: count }, (_, seed) => {
      const [tested, base] = valuesOf(seed).map((value) => new Map([[wait, value]]))
      return { seed, tested, base }
    })

  it('measures waits without the pauses of the thread, and counts failures, misses and loader runs', () => {
    const figures = figuresOf(
      historyOf(
        call('set', { endedAt: 900, pausedMs: 600, outcome: 'indeterminate' }),
        call('set', { endedAt: Number.POSITIVE_INFINITY, outcome: 'open' }),
        call('get', { found: [0] }),
        call('get', { found: [7] }),
        call('load', { writes: 7 }),
      ),
    )
    expect(Object.fromEntries(figures)).toMatchObject({
      [wait]: 300,
      'longest wait of cache.get via socket': 10,
      'failures of cache.set via socket': 1,
      'failures of cache.get via socket': 0,
      'misses of cache.get via socket': 1,
      'loader runs of cache': 1,
    })
  })

  it('reports a figure that is worse in clearly more seeds, with the seed that differs most', () => {
    const pairs = pairsOf(100, (seed) => (seed < 12 ? [2_000 + seed, 1_000] : [50, 50]))
    expect(compare(pairs, [])).toEqual([
      {
        figure: wait,
        isWorse: true,
        seeds: 12,
        oppositeSeeds: 0,
        example: { seed: 11, tested: 2_011, base: 1_000 },
      },
    ])
  })

  it('reports neither a few seeds, nor small differences, nor noise', () => {
    const random = seededRandom(1, 1)
    expect(
      compare(
        pairsOf(5, () => [9_000, 10]),
        [],
      ),
    ).toEqual([])
    expect(
      compare(
        pairsOf(100, () => [1_200, 1_000]),
        [],
      ),
    ).toEqual([])
    expect(
      compare(
        pairsOf(5_000, () => [random() * 5_000, random() * 5_000]),
        [],
      ),
    ).toEqual([])
  })

  it('gives the reason for an intended difference, and for no other', () => {
    const reasonFor = (figures) =>
      compare(
        pairsOf(20, () => [900, 10]),
        [{ figures, reason: 'why' }],
      )[0].reason
    expect(reasonFor(/^longest wait of cache$/)).toBe('why')
    expect(reasonFor(/^failures/)).toBeUndefined()
  })

  it('fails a search if the tested build is worse, or if nothing could be compared', () => {
    const search = (pairs) =>
      searchReportOf(
        pairs.map((pair) => ({ conditions: new Map(), excused: [], pair })),
        { build: '/tested/dist', against: '/base/dist' },
      )
    const worse = search(pairsOf(20, () => [900, 10]))
    expect(worse.problems).toEqual([`the tested build is worse in the ${wait}`])
    expect(renderSearch(worse)).toContain(
      `  ${wait}: worse in 20 seeds and better in 0; seed 0 has 900 instead of 10`,
    )
    expect(search(pairsOf(20, () => [10, 900])).problems).toEqual([])
    const stopped = { seed: 1, tested: new Map([[wait, 1]]), base: new Map() }
    expect(search([stopped]).problems).toEqual(['no seed ran to its end on both builds'])
  })
})
