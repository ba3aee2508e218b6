// A node with a full disk serves reads, but accepts no writes until space is freed. Writes go to other nodes,
// or are refused before they have any effect. No acknowledged write is lost, then or later.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { internalKey, keyOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  answerOf,
  drainHints,
  glance,
  hintsOf,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  put,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { runs, seeds } from '../../support/runs.js'
import { byPlace, keys, place } from '../ranges/helpers.js'

const lastWins = { conflicts: 'last-write-wins' } as const

/** Wraps stores so that commits fail without effect once `isFull` returns true, until the node restarts. */
function disks(isFull: (node: number) => boolean): (node: number, store: Store) => Store {
  return (node, store) => {
    let failed = false
    return {
      commit: (writes, level, done) => {
        failed ||= isFull(node)
        if (failed) store.read([], () => done(new Error('ENOSPC: no space left on device, write')))
        else store.commit(writes, level, done)
      },
      read: (rows, done) => store.read(rows, done),
      walk: (after, before, limit, done, backwards) => store.walk(after, before, limit, done, backwards),
      deleteRange: (from, to, done) => store.deleteRange(from, to, done),
      close: (done) => store.close(done),
    }
  }
}

function untilKnown(world: World, nodes: readonly number[]): void {
  const isKnown = () =>
    nodes.every((node) => world.dispatcher.view?.nodes.find((each) => each.node === node)?.state === 'full')
  expect(world.runUntil(isKnown, 10_000)).toBe(true)
}

describe('a full disk', () => {
  it('on all nodes leaves reads working, and writes are refused without effect until space is freed', () => {
    let isFull = false
    const world = startWorld({ seed: 1, nodes: 3, wrapStore: disks(() => isFull) })
    for (let i = 0; i < 20; i++) mustPut(world, `k${i}`, 'before', lastWins)
    mustPut(world, 'exact', 'before', { ...lastWins, exact: true, w: 2, dw: 2, pw: 2 })
    drainHints(world)
    isFull = true
    expect(put(world, 'other', 'v', { ...lastWins, dw: 1 }).type).toBe('put-failed')
    untilKnown(world, [1, 2, 3])
    const lives = [1, 2, 3].map((node) => nodeOf(world, node).startCount)
    for (let i = 0; i < 20; i++) {
      expect(put(world, `k${i}`, 'refused', { ...lastWins, w: 1, dw: 0 })).toMatchObject({
        code: 'unavailable',
        details: { reached: 0, full: 3 },
      })
      expect(values(world, `k${i}`, { ...lastWins, r: 3 })).toEqual(['before'])
      expect(glance(world, `k${i}`, lastWins)).toEqual(['before'])
    }
    // The deciders of exact buckets can serve these reads without writing.
    expect(values(world, 'exact', { ...lastWins, w: 2 })).toEqual(['before'])
    expect(values(world, 'missing', { ...lastWins, w: 2 })).toEqual([])
    expect([1, 2, 3].map((node) => nodeOf(world, node).startCount)).toEqual(lives)
    isFull = false
    world.pass(5_000)
    settle(world)
    for (let i = 0; i < 20; i++) {
      expect(values(world, `k${i}`, lastWins)).toEqual(['before'])
      mustPut(world, `k${i}`, 'after', { ...lastWins, w: 3, dw: 3 })
    }
  })

  it('on one node of three moves its writes and decisions to the others, and it catches up once space is freed', () => {
    let isFull = false
    const world = startWorld({ seed: 2, nodes: 3, wrapStore: disks((node) => isFull && node === 1) })
    const key = keyLedBy(world, 1)
    mustPut(world, key, 'before', { ...lastWins, w: 3 })
    isFull = true
    mustPut(world, 'other', 'v', lastWins)
    untilKnown(world, [1])
    mustPut(world, key, 'meanwhile', lastWins)
    expect(valuesAtEach(world, key)[0]).toEqual(['before'])
    for (let i = 0; i < 10; i++) expect(values(world, key, lastWins)).toEqual(['meanwhile'])
    expect(glance(world, key, { ...lastWins, r: 1 }) ?? ['meanwhile']).toEqual(['meanwhile'])
    mustPut(world, keyLedBy(world, 1, 'new'), 'v', { ...lastWins, condition: 'absent' })
    expect(put(world, key, 'v', { ...lastWins, w: 3 })).toMatchObject({
      code: 'unavailable',
      details: { needed: 3, reached: 2, full: 1 },
    })
    isFull = false
    world.pass(5_000)
    settle(world)
    drainHints(world)
    expect(valuesAtEach(world, key)).toEqual([['meanwhile'], ['meanwhile'], ['meanwhile']])
  })

  const kinds = { plain: {}, exact: { ...lastWins, exact: true, w: 2, dw: 2, pw: 2 } }
  for (const [kind, options] of Object.entries(kinds)) {
    it.each([
      { full: [1], outcome: { type: 'put-answered' } },
      { full: [1, 2, 3], outcome: { code: 'unavailable' } },
    ])(`on nodes $full is not mistaken for overload before it is reported (${kind})`, ({ full, outcome }) => {
      let isFull = false
      const world = startWorld({
        seed: 3,
        nodes: 3,
        wrapStore: disks((node) => isFull && full.includes(node)),
      })
      const key = keyLedBy(world, 1)
      mustPut(world, key, 'before', options)
      isFull = true
      expect(put(world, 'other', 'v', { ...lastWins, w: 3, dw: 3 }).type).toBe('put-failed')
      world.pass(10)
      expect(world.dispatcher.view?.nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up'])
      expect(put(world, key, 'after', options)).toMatchObject(outcome)
    })
  }

  it('at any moment and for any duration loses no acknowledged write', () => {
    let times = 0
    for (const seed of seeds(1, 30)) {
      const random = seededRandom(seed, 13)
      let armed = true
      const fullUntil: number[] = []
      const wrapStore = disks((node) => {
        if (!armed) return false
        if (random() < 0.03) {
          fullUntil[node] = world.now() + 3_000 * random()
          times++
        }
        return world.now() < (fullUntil[node] ?? 0)
      })
      const world: World = startWorld({ seed, nodes: 4, wrapStore })
      const write = { w: 1 + (seed % 2), dw: 1, timeoutMs: 1_000 }
      const workload = new Workload(world, { steps: 60, keys: 3, write, r: 3 - (seed % 2), regular: true })
      workload.run()
      armed = false
      world.pass(5_000)
      settle(world)
      expect(workload.finish().lost, `seed ${seed}`).toEqual([])
    }
    expect(times).toBeGreaterThan(Math.max(0, runs(30) - 6))
  })
})

/** Starts a world whose disks stay full until `free` is called. */
function fillable(seed: number, nodes: number) {
  const full = new Set<number>()
  const world = startWorld({ seed, nodes, wrapStore: disks((node) => full.has(node)) })
  const all = [...world.nodes.keys()]
  const fill = (some: readonly number[] = all) => {
    for (const node of some) {
      full.add(node)
      nodeOf(world, node).staysFull = true
    }
  }
  const free = () => {
    full.clear()
    for (const node of all) nodeOf(world, node).staysFull = false
    world.pass(5_000)
    settle(world)
  }
  const crash = () => {
    fill()
    world.crashAndRestart('process', 0)
    untilKnown(world, all)
  }
  return { world, fill, free, crash }
}

describe('an exact get on full disks', () => {
  const exact = { ...lastWins, exact: true, w: 2, dw: 2, pw: 2 } as const
  const names = Array.from({ length: 12 }, (_, index) => `k${index}`)
  const readAll = (world: World) => names.map((key) => values(world, key, exact).join())

  it('succeeds although its own write is the first to find the disks full', () => {
    const { world, fill } = fillable(1, 3)
    mustPut(world, 'k', 'old', exact)
    world.crashAndRestart('process', 0)
    settle(world)
    fill()
    expect(values(world, 'k', exact)).toEqual(['old'])
  })

  it('is not contradicted after a crash by a hint for the failed write', () => {
    const { world, fill, free } = fillable(1, 5)
    mustPut(world, 'k', 'old', exact)
    world.pass(100)
    fill(preference(world, 'k').slice(0, 3))
    expect(put(world, 'k', 'new', exact)).toMatchObject({ code: 'quorum-lost' })
    expect(values(world, 'k', exact)).toEqual(['old'])
    world.crashAndRestart('process', 0)
    free()
    expect(values(world, 'k', exact)).toEqual(['old'])
  })

  it.each(['space is freed', 'the process dies', 'the process restarts on the full disks'])(
    'settles the writes that were in flight, and the outcome stands when %s',
    (then) => {
      const outcomes = new Set<string>()
      for (const seed of [1, 2, 3, 4, ...seeds(5, 60)]) {
        const { world, fill, free, crash } = fillable(seed, 3)
        for (const key of names.slice(4)) mustPut(world, key, 'old', exact)
        world.pass(seed % 3 === 0 ? 30_000 : 100)
        // In three of four runs, one node can still log the writes.
        fill([1, 2, 3].filter((node) => node !== seed % 4))
        const writes = names.map((key) => world.client.put(key, 'new', exact))
        for (const write of writes) expect(answerOf(world, write).type).toBe('put-failed')
        const first = readAll(world)
        expect(first.slice(4)).not.toContain('')
        for (const value of first) outcomes.add(value)
        if (then === 'the process dies') world.crashAndRestart('process', 0)
        else if (then !== 'space is freed') crash()
        if (then !== 'the process dies') expect(readAll(world), `seed ${seed}`).toEqual(first)
        free()
        expect(readAll(world), `seed ${seed}`).toEqual(first)
      }
      expect([...outcomes].sort()).toEqual(['', 'new', 'old'])
    },
  )
})

/** Lists all keys as a backup does. */
function strictListing(world: World, n: number, r: number): string[] {
  const found: string[] = []
  const query = {
    ...lastWins,
    prefix: internalKey(''),
    limit: 50,
    begunAt: world.now(),
    isStrict: true,
    n,
    r,
  } as const
  for (let partition = 0; partition < world.ring.partitions; partition++) {
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = answerOf(world, world.client.scan({ ...query, partition, after }))
      if (page.type !== 'scan-answered') return expect.fail(JSON.stringify(page))
      found.push(...page.rows.map(({ key }) => keyOf(key)))
      after = page.next
    }
  }
  return found.sort()
}

describe.each([
  { nodes: 3, n: 3, quorum: 2, firstFull: [1] },
  { nodes: 3, n: 1, quorum: 1, firstFull: [1, 2] },
  { nodes: 5, n: 3, quorum: 2, firstFull: [1, 2, 3] },
])('with n = $n on $nodes nodes whose disks fill one after the other', ({ nodes, n, quorum, firstFull }) => {
  it('gets, listings and new ranges find the writes that exist only as hints, also after a crash', () => {
    const { world, fill, crash } = fillable(3, nodes)
    const names = Array.from({ length: 120 }, (_, index) => `k${1_000 + index}`)
    const write = { ...lastWins, n, w: quorum, dw: 1 }
    for (const [at, key] of names.slice(0, 40).entries()) place(world, key, -at, write)
    fill(firstFull)
    for (const key of names.slice(0, 40)) put(world, key, 'v', write)
    untilKnown(world, firstFull)
    for (const [at, key] of names.entries()) place(world, key, -at, write)
    expect(hintsOf(world)).not.toEqual({})
    const expectAll = () => {
      for (const key of names) expect(values(world, key, { ...lastWins, n, r: quorum })).toHaveLength(1)
      expect(strictListing(world, n, quorum)).toEqual(names)
      expect(keys(world, { n, r: quorum })).toEqual(names)
      expect(keys(world, { ...byPlace, n, r: quorum, limit: 7 })).toEqual(names.toReversed().slice(0, 7))
    }
    expectAll()
    crash()
    expectAll()
  })
})
