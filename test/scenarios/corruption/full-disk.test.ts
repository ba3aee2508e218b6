// A node with a full disk serves reads, but accepts no writes until space is freed. Writes go to other nodes,
// or are refused before they have any effect. No acknowledged write is lost, then or later.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.js'
import type { World } from '../../../src/lab/sim/world.js'
import type { Store } from '../../../src/storage/store.js'
import {
  drainHints,
  glance,
  keyLedBy,
  mustPut,
  nodeOf,
  put,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { runs, seeds } from '../../support/runs.js'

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
    const lives = [1, 2, 3].map((node) => nodeOf(world, node).generation)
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
    expect([1, 2, 3].map((node) => nodeOf(world, node).generation)).toEqual(lives)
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
    expect(times).toBeGreaterThan(runs(30) - 6)
  })
})
