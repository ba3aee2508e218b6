// Rare cases of hinted handoff: a disk that returns a corrupt hint or fails during a delivery, and hints for
// several owners that are dropped at the same time.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  drainHints,
  get,
  hintsOf,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  put,
  sendAway,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

interface Ills {
  /** The result of a read of a hint's row, in place of the stored value. */
  damage?: ((value: Uint8Array) => Uint8Array | Error) | undefined
  fails: boolean
}

const damages = [
  {
    as: 'corrupt bytes',
    damage: (value: Uint8Array) => Buffer.from(value).fill(7),
    second: { type: 'put-answered' },
  },
  {
    as: 'a possibly transient read error',
    damage: () => new Error('EIO'),
    second: { type: 'put-failed', code: 'quorum-lost', details: { stored: 2 } },
  },
]

/** Wraps stores so that the faults affect only the rows of hints. */
function ill(ills: Ills): (node: NodeId, store: Store) => Store {
  const isHint = (row: string) => !row.startsWith('o') && !row.startsWith('m') && !row.startsWith('t')
  return (_node, store) => ({
    commit: (writes, level, done) => store.commit(writes, level, done),
    read: (rows, done) =>
      store.read(rows, (error, found) =>
        done(
          error,
          found.map((value, at) =>
            ills.damage !== undefined && isHint(rows[at] as string) && value instanceof Uint8Array
              ? ills.damage(value)
              : value,
          ),
        ),
      ),
    walk: (after, before, limit, done) => {
      if (ills.fails && isHint(after)) store.walk(after, before, limit, () => done(new Error('EIO'), []))
      else store.walk(after, before, limit, done)
    },
    deleteRange: (from, to, done) => store.deleteRange(from, to, done),
    close: (done) => store.close(done),
  })
}

function dropAll(world: World, owners: readonly NodeId[]): void {
  for (const { node, dispatcher: host } of world.nodes.values()) {
    for (const owner of owners) {
      const to = singleAddress('hinted-handoff', node)
      host?.receive({ to, from: to, request: 0, deadline: 0, message: { type: 'drop-hints', owner } })
    }
    world.wake(nodeOf(world, node))
  }
}

describe('a hint that is unreadable on disk', () => {
  it.each(damages)('because of $as does not count as absent', ({ damage, second }) => {
    const ills: Ills = { fails: false }
    const world = startWorld({ seed: 1, nodes: 4, warms: false, wrapStore: ill(ills) })
    const key = keyLedBy(world, 1)
    const home = preference(world, key).slice(0, 3)
    sendAway(world, home.slice(0, 1))
    mustPut(world, key, 'one', { w: 2, dw: 3 })
    // Wait until the hint is flushed to its row. Otherwise the next incarnation would read it from the log.
    world.pass(30_000)
    const fallback = preference(world, key)[3] as number
    expect(hintsOf(world)).toEqual({ [`${fallback}->${home[0]}`]: 1 })
    world.crash('process')
    ills.damage = damage
    for (const node of [...home.slice(1), fallback]) world.spawn(node)
    expect(world.runUntil(() => hintsOf(world)[`${fallback}->${home[0]}`] === 1, 60_000)).toBe(true)
    // The fallback's hint is unreadable, so a read of all n replicas fails. A read of fewer replicas gets the
    // value from the others.
    expect(get(world, key, { r: 3, timeoutMs: 2_000 })).toMatchObject({
      type: 'get-failed',
      code: 'unavailable',
    })
    expect(values(world, key, { r: 2 })).toEqual(['one'])
    expect(put(world, key, 'two', { w: 3, timeoutMs: 2_000 })).toMatchObject(second)
    ills.damage = undefined
    world.spawn(home[0] as number)
    settle(world, 30_000)
    drainHints(world)
    expect(values(world, key, { r: 3 })).toEqual(['one', 'two'])
  })
})

describe('a delivery that is interrupted by a disk failure', () => {
  it('is retried, and completes', () => {
    const ills: Ills = { fails: false }
    const world = startWorld({ seed: 2, nodes: 4, wrapStore: ill(ills) })
    const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)
    sendAway(world, [1])
    for (const key of keys) mustPut(world, key, key, { w: 2, dw: 2 })
    world.pass(3_000)
    ills.fails = true
    world.spawn(1)
    world.pass(15_000)
    ills.fails = false
    settle(world, 60_000)
    drainHints(world)
    for (const key of keys) expect(valuesAtEach(world, key)).toEqual([[key], [key], [key]])
  })
})

describe('hints for several owners', () => {
  it('that are dropped at the same time are all deleted, and their partitions are synced', () => {
    const world = startWorld({ seed: 3, nodes: 6, antiEntropyEveryMs: 500 })
    const keys = Array.from({ length: 200 }, (_, index) => `k${index}`)
    sendAway(world, [1, 2])
    for (const key of keys) mustPut(world, key, key, { w: 1, dw: 1 })
    world.pass(3_000)
    // The last request is served first, so the pages for one owner arrive while the other waits.
    dropAll(world, [1, 2])
    dropAll(world, [1, 2])
    world.pass(10_000)
    expect(hintsOf(world)).toEqual({})
    world.start()
    settle(world, 120_000)
    for (const key of keys) expect(valuesAtEach(world, key)).toEqual([[key], [key], [key]])
  })
})
