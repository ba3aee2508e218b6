// Laws of merging versions (Dynamo 4.4), both for the states that replicas can reach and for arbitrary
// states.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { merge } from '../../../dist/core/versions/merge.js'
import {
  replicaCountOf,
  replicasOfEncoding,
  withMode,
  withReplicas,
} from '../../../dist/core/versions/mode.js'
import type { ClockEntry, Conflicts, StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { sameObject } from '../../../dist/core/versions/read.js'
import { seen } from '../../../dist/core/versions/vector.js'
import { runs } from '../../support/runs.js'
import { made } from './arbitrary.js'
import { world } from './worlds.js'

const modes: readonly Conflicts[] = ['siblings', 'last-write-wins']

/** Three states from one history. It may have more than ten replicas, so that clocks are also truncated. */
function states(conflicts: Conflicts): fc.Arbitrary<readonly [StoredObject, StoredObject, StoredObject]> {
  return fc
    .tuple(world(conflicts, 14), fc.nat(1000), fc.nat(1000), fc.nat(1000))
    .filter(([made]) => made.states.length > 0)
    .map(([made, ...picks]) => {
      const [a, b, c] = picks.map((pick) => made.states[pick % made.states.length] as StoredObject)
      return [a as StoredObject, b as StoredObject, c as StoredObject] as const
    })
}

const bytesOf = (object: StoredObject) =>
  Buffer.from(encodeObject({ clock: object.clock, siblings: object.siblings }, 1)).toString('hex')

function expectSame(a: StoredObject, b: StoredObject): void {
  expect(a.clock).toEqual(b.clock)
  expect(sameObject(a, b)).toBe(true)
  expect(bytesOf(a)).toBe(bytesOf(b))
}

describe.each(modes)('merge is a least upper bound (%s)', (mode) => {
  it('is commutative', () => {
    fc.assert(fc.property(states(mode), ([a, b]) => expectSame(merge(a, b, mode), merge(b, a, mode))))
  })

  it('is associative', () => {
    fc.assert(
      fc.property(states(mode), ([a, b, c]) =>
        expectSame(merge(merge(a, b, mode), c, mode), merge(a, merge(b, c, mode), mode)),
      ),
    )
  })

  it('is idempotent, and returns the same object when nothing changes', () => {
    fc.assert(
      fc.property(states(mode), ([a, b]) => {
        expect(merge(a, a, mode)).toBe(a)
        const both = merge(a, b, mode)
        expect(merge(both, a, mode)).toBe(both)
        expect(merge(both, b, mode)).toBe(both)
        expectSame(merge(a, both, mode), both)
        expect(merge(undefined, a, mode)).toBe(a)
      }),
    )
  })

  it('keeps the invariants of an object', () => {
    fc.assert(
      fc.property(states(mode), ([a, b]) => {
        for (const { clock, siblings } of [a, b, merge(a, b, mode)]) {
          expect(siblings.length).toBeGreaterThan(0)
          const dots = siblings.map(({ dot }) => dot)
          expect(dots).toEqual([...dots].sort((x, y) => x.actor - y.actor || x.counter - y.counter))
          expect(new Set(dots.map(({ actor, counter }) => `${actor}:${counter}`)).size).toBe(dots.length)
          for (const dot of dots) expect(seen(clock, dot)).toBe(true)
          const actors = clock.map(({ actor }) => actor)
          expect(actors).toEqual([...new Set(actors)].sort((x, y) => x - y))
        }
      }),
    )
  })

  it('gives replicas with the same writes the same bytes, in any order of merges', () => {
    const order = fc.array(fc.nat(100), { minLength: 20, maxLength: 20 })
    fc.assert(
      fc.property(world(mode, 14), order, (made, extra) => {
        made.settle([...extra, ...made.replicas.keys()])
        const [first, ...others] = made.replicas.map(({ object }) => object)
        for (const other of others) {
          if (first === undefined) expect(other).toBeUndefined()
          else expectSame(other as StoredObject, first)
        }
      }),
    )
  })
})

describe.each(modes)('for arbitrary objects, even unreachable ones (%s)', (mode) => {
  // Use few events, so that they collide. An event determines its value and its timestamp.
  const dot = fc.record({ actor: fc.integer({ min: 1, max: 4 }), counter: fc.integer({ min: 1, max: 3 }) })
  const stampOf = (actor: number, counter: number) => ((actor * 7 + counter * 5) % 11) * 2_048_000
  const counters = fc
    .tuple(fc.nat(3), fc.nat(3), fc.nat(3), fc.nat(3))
    .filter((all) => all.some((each) => each > 0))
  const any: fc.Arbitrary<StoredObject> = fc
    .tuple(
      counters,
      fc.uniqueArray(dot, { selector: ({ actor, counter }) => actor * 10 + counter }),
      fc.nat(),
      // Two replicas may record different replica counts for the same event.
      fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 12, maxLength: 12 }),
    )
    .map(([all, dots, pick, copies]) => {
      const clock = all.flatMap((counter, index) =>
        counter === 0 ? [] : [{ actor: index + 1, counter, time: stampOf(index + 1, counter) / 2_048_000 }],
      )
      const present = dots.filter((each) => seen(clock, each))
      const { actor, counter } = clock[pick % clock.length] as ClockEntry
      const chosen = present.length > 0 ? present : [{ actor, counter }]
      chosen.sort((a, b) => a.actor - b.actor || a.counter - b.counter)
      const siblings = chosen.map((each, index) =>
        made(each.actor, each.counter, {
          stamp: stampOf(each.actor, each.counter),
          encoding: withMode(1, mode, false, copies[index] as number),
        }),
      )
      // With last-write-wins, only reduced objects are ever stored.
      return mode === 'siblings' ? { clock, siblings } : merge(undefined, { clock, siblings }, mode)
    })

  it('merge is commutative, associative and idempotent', () => {
    fc.assert(
      fc.property(any, any, any, (a, b, c) => {
        const both = merge(a, b, mode)
        expectSame(both, merge(b, a, mode))
        expectSame(merge(both, c, mode), merge(a, merge(b, c, mode), mode))
        expect(merge(a, a, mode)).toBe(a)
        expect(merge(both, a, mode)).toBe(both)
        expectSame(merge(a, both, mode), both)
      }),
      { numRuns: runs(1000) },
    )
  })

  it('merge keeps the higher replica count, in either direction', () => {
    fc.assert(
      fc.property(any, fc.integer({ min: 1, max: 16 }), (a, copies) => {
        const raised = withReplicas(a, copies)
        expect(replicaCountOf(raised)).toBe(Math.max(copies, replicaCountOf(a)))
        expect(raised === a).toBe(a.siblings.every(({ encoding }) => replicasOfEncoding(encoding) >= copies))
        expectSame(merge(a, raised, mode), raised)
        expect(merge(raised, a, mode)).toBe(raised)
        const texts = ({ siblings }: StoredObject) => siblings.map(({ value }) => String(value))
        expect(texts(raised)).toEqual(texts(a))
      }),
    )
  })
})
