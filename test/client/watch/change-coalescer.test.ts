// Tests how reports from several replicas are coalesced: one event per write, emitted when reads can see it,
// in write order.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { ChangeCoalescer, type KeyChange } from '../../../dist/client/watch/coalescer.js'
import type { ReportedChange } from '../../../dist/core/protocol/changes-codec.js'
import { overlappedQuorum } from '../../../dist/core/quorum/transition.js'
import { runs } from '../../support/runs.js'

const key = 'b\0k' as Key

function told(stamp: number, replica: number, more: Partial<ReportedChange> = {}): ReportedChange {
  const version = { stamp, high: stamp, low: 1 }
  return { kind: 'put', key, replica, copies: 3, isOld: false, ...version, ...more }
}

function watching() {
  const events: KeyChange[] = []
  const changes = new ChangeCoalescer((change) => events.push(change))
  return {
    changes,
    stamps: () => events.map(({ stamp }) => stamp),
    kinds: () => events.map(({ kind }) => kind),
  }
}

test('an event is emitted once, when every read of r replicas would see the write', () => {
  const { changes, stamps } = watching()
  changes.add(told(1, 1), 2, 0)
  expect(stamps()).toEqual([])
  changes.add(told(1, 2), 2, 0)
  expect(stamps()).toEqual([1])
  changes.add(told(1, 3), 2, 0)
  expect(stamps()).toEqual([1])
})

test.each([false, true])('while n is lowered to 1, an event waits for two replicas (old: %s)', (isOld) => {
  const { changes, stamps } = watching()
  const r = overlappedQuorum(1, 1, { n: 3, r: 2, isJoint: true })
  const counts = [1, 2, 3].map((replica) => {
    changes.add(told(1, replica, { copies: 1, isOld }), r, 0)
    return stamps().length
  })
  expect(counts).toEqual([0, 1, 1])
})

test('with a slow replica, an event is emitted early and again when reads can see the write', () => {
  const { changes, stamps } = watching()
  changes.add(told(1, 1), 2, 0)
  changes.sweep(99)
  expect(stamps()).toEqual([])
  changes.sweep(100)
  expect(stamps()).toEqual([1])
  changes.add(told(1, 2), 2, 150)
  expect(stamps()).toEqual([1, 1])
})

test('a write that is reported after a newer one emits no event', () => {
  const { changes, stamps } = watching()
  for (const replica of [1, 2, 3]) changes.add(told(2, replica), 2, 0)
  changes.add(told(1, 3), 2, 1)
  changes.sweep(1_000)
  expect(stamps()).toEqual([2])
})

test('repairing one replica emits no event, but repairing several does', () => {
  const { changes, stamps } = watching()
  changes.add(told(1, 1, { isOld: true }), 2, 0)
  changes.sweep(1_000)
  expect(stamps()).toEqual([])
  changes.add(told(1, 2, { isOld: true }), 2, 1_000)
  expect(stamps()).toEqual([1])
})

test('a value expires once, after its write', () => {
  const { changes, stamps } = watching()
  for (const replica of [1, 2, 3]) changes.add(told(1, replica), 2, 0)
  for (const replica of [1, 2, 3]) changes.add(told(1, replica, { kind: 'expire' }), 2, 5_000)
  expect(stamps()).toEqual([1, 1])
})

test('a value that expires immediately emits a put and then an expire event', () => {
  const { changes, kinds } = watching()
  changes.add(told(1, 1), 2, 0)
  changes.add(told(1, 1, { kind: 'expire' }), 2, 50)
  changes.add(told(1, 2), 2, 60)
  changes.sweep(1_000)
  expect(kinds()).toEqual(['put', 'expire'])
})

test('in any interleaving of reports, the last event is for the last write, and no event repeats', () => {
  const interleaving = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 30, maxLength: 60 })
  fc.assert(
    fc.property(interleaving, fc.integer({ min: 1, max: 8 }), (order, writes) => {
      const { changes, stamps } = watching()
      // Each replica reports all writes in order.
      const next = [0, 1, 1, 1]
      for (const replica of [...order, ...Array(3 * writes).keys()].map((each) => (each % 3) + 1)) {
        const stamp = next[replica] as number
        if (stamp > writes) continue
        changes.add(told(stamp, replica), 2, 0)
        next[replica] = stamp + 1
      }
      changes.sweep(1_000)
      expect(stamps().at(-1)).toBe(writes)
      expect(stamps()).toEqual([...new Set(stamps())].sort((a, b) => a - b))
    }),
    { numRuns: runs(1_000) },
  )
})

test('a write has one event if it changed any replica, and none otherwise', () => {
  for (const changed of [0, 1, 2, 3]) {
    const { changes, stamps } = watching()
    for (const replica of [1, 2, 3])
      changes.add(told(1, replica, { effect: replica === changed ? 'changed' : 'unchanged' }), 2, 0)
    changes.sweep(100)
    expect(stamps()).toEqual(changed === 0 ? [] : [1])
  }
})

test('a write that changes nothing does not hide the change that it overtakes', () => {
  for (const position of [0, 2]) {
    const { changes, kinds } = watching()
    const reports = [1, 2].map((replica) => told(2, replica, { kind: 'delete', effect: 'unchanged' }))
    for (const report of reports.toSpliced(position, 0, told(1, 3, { kind: 'delete' })))
      changes.add(report, 2, 0)
    expect(kinds()).toEqual(['delete'])
  }
})

test('the delete of a value that existed only in hints has an event', () => {
  const { changes, kinds } = watching()
  for (const replica of [1, 2]) changes.add(told(1, replica, { effect: 'unknown' }), 2, 0)
  changes.add(told(2, 1, { kind: 'delete', effect: 'unknown' }), 2, 0)
  changes.add(told(2, 3, { kind: 'delete', effect: 'unchanged' }), 2, 0)
  expect(kinds()).toEqual(['put', 'delete'])
})

test('the last event is a put if a value survives a later concurrent delete, in any order of reports', () => {
  const order = fc.shuffledSubarray([1, 1, 2, 2, 3, 3, 0], { minLength: 7 })
  fc.assert(
    fc.property(order, fc.subarray([1, 2, 3]), fc.integer({ min: 1, max: 3 }), (replicas, deleteFirst, r) => {
      const { changes, kinds } = watching()
      for (const [at, replica] of replicas.entries()) {
        if (replica === 0) changes.sweep(100)
        else if (replicas.indexOf(replica) < at) changes.add(told(2, replica, { high: 3 }), r, 0)
        else
          changes.add(
            deleteFirst.includes(replica) ? told(2, replica, { kind: 'delete' }) : told(1, replica),
            r,
            0,
          )
      }
      changes.sweep(200)
      expect(kinds().at(-1)).toBe('put')
    }),
    { numRuns: runs(4_000) },
  )
})

test('an earlier concurrent value that arrives after an expiry has an event', () => {
  const { changes, kinds } = watching()
  changes.add(told(2, 1, { kind: 'expire' }), 2, 0)
  changes.add(told(2, 2, { effect: 'sibling-expired', copies: 1, high: 9 }), 2, 0)
  for (const replica of [1, 2]) changes.add(told(2, replica, { high: 3 }), 2, 0)
  expect(kinds()).toEqual(['expire', 'put'])
})

test('a retried put has an expire event, although its surviving attempt has the lower timestamp', () => {
  const { changes, kinds } = watching()
  for (const replica of [1, 2]) changes.add(told(2, replica), 2, 0)
  changes.add(told(1, 1, { kind: 'expire', high: 2 }), 2, 0)
  expect(kinds()).toEqual(['put', 'expire'])
})

test.each(['delete', 'expire'] as const)(
  'a late attempt at an overtaken write causes no %s event',
  (kind) => {
    const { changes, kinds } = watching()
    for (const replica of [2, 3]) changes.add(told(1, replica, { kind: 'delete' }), 2, 0)
    for (const replica of [2, 3]) changes.add(told(2, replica), 2, 0)
    changes.add(told(9, 1, { kind, high: 1 }), 2, 0)
    // The attempt also leaves a hint for a replica that has the current version.
    changes.add(told(9, 2, { kind, high: 1, effect: 'unknown' }), 2, 0)
    changes.sweep(1_000)
    expect(kinds()).toEqual(['delete', 'put'])
  },
)

test.each([
  ['before', 0, ['put']],
  ['after', 100, ['put', 'delete', 'put']],
])('a replica corrects an unknown late attempt %s its event', (_name, correctedAt, expected) => {
  const { changes, kinds } = watching()
  for (const replica of [2, 3]) changes.add(told(2, replica), 2, 0)
  changes.add(told(9, 1, { kind: 'delete' }), 2, 0)
  changes.sweep(correctedAt)
  changes.add(told(10, 1, { high: 2 }), 2, correctedAt)
  changes.sweep(1_000)
  expect(kinds()).toEqual(expected)
})
