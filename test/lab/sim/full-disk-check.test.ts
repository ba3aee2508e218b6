// The one exception that a full disk makes to the check that a read sees every acknowledged write.

import { expect, test } from 'vitest'
import { Checks } from '../../../dist/lab/sim/checks.js'
import { startWorld } from './helpers.js'

/** A write at 1 s, a power failure at 2 s, and a disk that is full while the nodes catch up. */
const history = { r: 2, dw: 1, kind: 'power', crashedAt: 2_000, from: 2_500, until: 9_000, isOver: false }

function mustSee(changes: Partial<typeof history>): boolean {
  const { r, dw, kind, crashedAt, from, until, isOver } = { ...history, ...changes }
  const write = { at: 1_000, isStrict: true, w: 2, dw }
  const oracle = { writesOf: () => [write], survives: () => true }
  const nemesis = {
    damages: [{ at: crashedAt, kind }],
    fullDisks: [{ from, until }],
    counts: new Map(),
    ringIsFixed: true,
    isOver,
  }
  const checks = new Checks(startWorld({ seed: 1, nodes: 3 }), oracle as never, nemesis as never, 3)
  return checks.mustSee({ isStrict: true, r }, 'key').length > 0
}

test('a read may miss a write whose only durable copy may be on a full disk', () => {
  expect(mustSee({})).toBe(false)
})

test.each([
  ['the write was durable on a quorum', { dw: 2 }],
  ['the read asks all replicas', { r: 3 }],
  ['the faults have ended', { isOver: true }],
  ['the crash preceded the write', { crashedAt: 900 }],
  ['a store was wiped instead', { kind: 'wipe' }],
  ['the disk had room again before the crash', { from: 0, until: 1_500 }],
  ['the disk filled after the nodes had caught up', { from: 5_000 }],
])('a read must see the write if %s', (_case, changes) => {
  expect(mustSee(changes)).toBe(true)
})
