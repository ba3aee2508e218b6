// Tests `ringspun/sim` as an application would use it. A cart whose merge function keeps all items passes
// under every fault, and one that keeps only the longer cart does not. Also tests the reports and the
// determinism of runs.

import { describe, expect, it } from 'vitest'
import type { Application } from '../../../dist/lab/sim/application.js'
import { planOf } from '../../../dist/lab/sim/plan.js'
import { runPlan } from '../../../dist/lab/sim/run.js'
import { commandOf, indexesOf, rangesOf, shrink } from '../../../dist/lab/sim/shrink.js'
import { simulate } from '../../../dist/lab/sim/simulate.js'
import { runs, seeds } from '../../support/runs.js'

type Cart = readonly string[]

const cart: Application<Cart, string> = {
  merge: (a, b) => [...new Set([...a, ...b])].sort(),
  draw: (_random, index) => `item-${index}`,
  apply: (items = [], item) => [...items, item].sort(),
  check(items = [], acknowledged, perhaps) {
    const missing = acknowledged.filter((item) => !items.includes(item))
    const strange = items.filter((item) => !acknowledged.includes(item) && !perhaps.includes(item))
    if (missing.length > 0) return `lost ${missing.join(' ')}`
    return strange.length > 0 ? `unexpected ${strange.join(' ')}` : undefined
  },
}

const careless: Application<Cart, string> = {
  ...cart,
  merge: (a, b) => (b.length > a.length ? b : a),
}

/** More seeds when coverage is measured (npm run coverage). */
const firstSeeds = Number(process.env['RINGSPUN_SEEDS'] ?? runs(60))

describe('an application in the simulated world', () => {
  it('loses nothing with a merge function that keeps everything', () => {
    const count = runs(25)
    const report = simulate({ seeds: count, application: cart, bucket: { r: 2, w: 2, dw: 1 } })
    expect(report.failures).toEqual([])
    expect(report.outcomes.ok).toBeGreaterThan(40 * count)
    // Each run has at least three kinds.
    expect(Object.keys(report.faults).length).toBeGreaterThan(Math.min(15, 3 * count))
  })

  it('is shown the items that a careless merge function loses', () => {
    // Not every seed has concurrent changes to one cart.
    const { failures } = simulate({
      seeds: Math.max(3, runs(10)),
      application: careless,
      bucket: { r: 2, w: 2, dw: 1 },
    })
    const checks = failures.flatMap(({ violations }) => violations.map(({ check }) => check))
    expect(checks).toContain('the application says so')
    // The cluster kept its promises: the merge function lost the item.
    expect(new Set(checks).size).toBe(1)
  })

  it('is shown that last-write-wins loses concurrent changes', () => {
    const { failures } = simulate({
      seeds: 2,
      application: cart,
      bucket: { conflicts: 'last-write-wins' },
    })
    expect(failures.length).toBeGreaterThan(0)
  })
})

describe('a run', () => {
  it.each(seeds(1, 8))('is deterministic (seed %i)', (seed) => {
    const [first, second] = [runPlan(planOf(seed)), runPlan(planOf(seed))]
    expect(second.digest).toBe(first.digest)
    expect(second.outcomes).toEqual(first.outcomes)
    expect(first.events).toBeGreaterThan(1_000)
  })

  it('is unchanged by tracing, which lists its events', () => {
    const plain = runPlan(planOf(7))
    const told = runPlan(planOf(7), { trace: true })
    expect(told.outcomes).toEqual(plain.outcomes)
    expect(told.events).toBe(plain.events)
    expect(told.lines.join('\n')).toMatch(/fault \d+: .* of node \d[\s\S]*all faults are over/)
  })

  it('keeps every fault and operation in its place when others are omitted', () => {
    const whole = planOf(17)
    const part = planOf(17, { faults: new Set([2, 3]), operations: new Set([5, 9, 11]) })
    expect(part.faults).toEqual(whole.faults.filter(({ index }) => index === 2 || index === 3))
    expect(part.operations).toEqual(whole.operations.filter(({ index }) => [5, 9, 11].includes(index)))
  })

  it('keeps its timed faults and its operations without triggers', () => {
    const [whole, timed] = [planOf(17), planOf(17, { triggers: false })]
    expect(timed.faults.length).toBeLessThan(whole.faults.length)
    expect(timed.faults).toEqual(whole.faults.filter(({ on }) => on === undefined))
    expect(timed.operations).toEqual(whole.operations)
  })

  it('starts a triggered fault once, at the instant of its event', () => {
    const plan = planOf(9, { kinds: [], style: 'register', seconds: 2 })
    const fault = {
      index: 0,
      at: 0,
      on: 'write-acknowledged',
      kind: 'power',
      node: 1,
      other: 0,
      ms: 0,
      amount: 0,
    } as const
    const { lines, faults, violations } = runPlan({ ...plan, faults: [fault] }, { trace: true })
    const acknowledgement = lines.find((line) => line.includes('client') && line.includes('put-answered'))
    expect(lines).toContain(`${acknowledgement?.split(' ')[0]} the power fails`)
    expect([...faults]).toEqual([['power', 1]])
    expect(violations).toEqual([])
  })

  it('finds no violation when rows are unreadable while cleared keys are dropped', () => {
    expect(runPlan(planOf(2809, { triggers: false })).violations).toEqual([])
  })

  it('finds no violation when a hint is delivered and replaced during a read of it', () => {
    expect(runPlan(planOf(9127059)).violations).toEqual([])
  })

  it('keeps no hint in memory that was delivered while its row was being read', () => {
    expect(runPlan(planOf(7370392)).violations).toEqual([])
  })

  it('finds no violation for the first seeds', () => {
    const { failures } = simulate({ seeds: firstSeeds })
    expect(failures.map(({ command, violations }) => `${command}: ${violations[0]?.text}`)).toEqual([])
  })

  it.each([
    [992_434_058, 'the only copy of a write is on a full disk after a power failure'],
    [6_000_659, 'the source of a transfer refuses its copy of a write whose fallback is the receiver'],
    [27_120_056, 'a put from before a clear is coordinated after a put of the new generation'],
  ])('finds no violation for seed %i, in which %s', (seed) => {
    expect(runPlan(planOf(seed)).violations).toEqual([])
  })
})

describe('a failing run', () => {
  it('is shrunk to the few operations and faults that cause the failure', () => {
    const given = { style: 'application', bucket: { r: 2, w: 2, dw: 1 } } as const
    const application = careless as unknown as Application
    // Seed 6 needs few attempts.
    const seed = Array.from({ length: 20 }, (_, index) => index + 6).find(
      (each) => runPlan(planOf(each, given), { application }).violations.length > 0,
    ) as number
    const shrunk = shrink(seed, given, { application })
    // Two concurrent additions to one cart, and a read of both, or the final check in its place.
    expect(shrunk?.plan.operations.length).toBeLessThanOrEqual(6)
    expect(shrunk?.plan.operations.length).toBeGreaterThanOrEqual(2)
    expect(shrunk?.plan.faults.length).toBeLessThanOrEqual(2)
    expect(runPlan((shrunk as NonNullable<typeof shrunk>).plan, { application }).violations[0]?.check).toBe(
      'the application says so',
    )
  })

  it('is shrunk only when something fails', () => {
    expect(shrink(1)).toBeUndefined()
  })

  it('can be repeated by a command', () => {
    const faults = new Set([7, 1, 2, 3])
    expect(commandOf(17, { nodes: 3, faults, operations: new Set() })).toBe(
      'ringspun sim --seeds 17 --nodes 3 --faults 1-3,7 --operations none',
    )
    expect(indexesOf(rangesOf(faults))).toEqual(faults)
    expect(indexesOf('none')).toEqual(new Set())
    expect(indexesOf('1-x')).toBeUndefined()
  })
})
