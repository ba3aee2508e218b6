// The coordinator's write: which versions a put replaces, which survive, and the new clock.

import { describe, expect, it } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { merge } from '../../../dist/core/versions/merge.js'
import type { Context, Sibling, StoredObject } from '../../../dist/core/versions/object.js'
import { contextAfter, nextWriteTimestamp, write } from '../../../dist/core/versions/write.js'
import { clockOf, made } from './arbitrary.js'

const dotsOf = ({ siblings }: StoredObject) => siblings.map(({ dot }) => [dot.actor, dot.counter])
const pairsOf = ({ clock }: StoredObject) => clock.map(({ actor, counter }) => [actor, counter])
const contextFor = (...pairs: readonly (readonly [number, number])[]): Context => ({
  clock: clockOf(...pairs),
  stamp: 0,
})

describe('with siblings', () => {
  const local: StoredObject = {
    clock: clockOf([1, 4], [2, 2]),
    siblings: [made(1, 4), made(2, 1), made(2, 2)],
  }

  it('the first write of a key is its only version', () => {
    const object = write(undefined, undefined, made(5, 1), 'siblings', 77)
    expect(object).toEqual({ clock: [{ actor: 5, counter: 1, time: 77 }], siblings: [made(5, 1)] })
  })

  it('a put without a context replaces nothing', () => {
    const object = write(local, undefined, made(1, 5), 'siblings', 0)
    expect(dotsOf(object)).toEqual([
      [1, 4],
      [1, 5],
      [2, 1],
      [2, 2],
    ])
    expect(pairsOf(object)).toEqual([
      [1, 5],
      [2, 2],
    ])
  })

  it('a put with a context replaces exactly the versions that it covers', () => {
    const object = write(local, contextFor([1, 4], [2, 1]), made(3, 1), 'siblings', 0)
    expect(dotsOf(object)).toEqual([
      [2, 2],
      [3, 1],
    ])
    expect(pairsOf(object)).toEqual([
      [1, 4],
      [2, 2],
      [3, 1],
    ])
  })

  it('an empty context is the same as no context', () => {
    expect(write(local, contextFor(), made(1, 5), 'siblings', 0)).toEqual(
      write(local, undefined, made(1, 5), 'siblings', 0),
    )
  })

  it('the clock includes events of the context that this replica never had', () => {
    const object = write(local, contextFor([2, 2], [9, 6]), made(1, 5), 'siblings', 0)
    expect(dotsOf(object)).toEqual([
      [1, 4],
      [1, 5],
    ])
    expect(pairsOf(object)).toEqual([
      [1, 5],
      [2, 2],
      [9, 6],
    ])
  })

  it('a delete is a version like any other', () => {
    const tombstone = made(1, 5, { deleted: true, value: Buffer.alloc(0) })
    const object = write(local, contextFor([1, 4], [2, 1]), tombstone, 'siblings', 0)
    expect(object.siblings).toEqual([tombstone, made(2, 2)])
  })

  it('a write changes neither the local object nor the context', () => {
    const [before, seen] = [structuredClone(local.clock), contextFor([1, 4])]
    write(local, seen, made(1, 5), 'siblings', 0)
    expect(local.clock).toEqual(before)
    expect(local.siblings).toHaveLength(3)
    expect(seen).toEqual(contextFor([1, 4]))
  })

  it('a write enforces no sibling limit: a hundred blind writers leave a hundred siblings, all covered by the clock', () => {
    let object: StoredObject | undefined
    for (let actor = 1; actor <= 100; actor++) {
      object = write(object, undefined, made(actor, 1), 'siblings', actor)
    }
    expect(object?.siblings).toHaveLength(100)
    expect(object?.clock).toHaveLength(100)
    const resolved = write(object, { clock: object?.clock ?? [], stamp: 0 }, made(7, 2), 'siblings', 200)
    expect(dotsOf(resolved)).toEqual([[7, 2]])
    // A replica that misses this write still has all siblings, so only the next write truncates the clock.
    expect(resolved.clock).toHaveLength(100)
    expect(dotsOf(merge(object as StoredObject, resolved, 'siblings'))).toEqual([[7, 2]])
    const next = write(resolved, { clock: resolved.clock, stamp: 0 }, made(8, 2), 'siblings', 300)
    expect(next.clock).toHaveLength(limits.clockEntriesMax)
  })

  it('a write truncates no event that only its context covers, because that value would come back from other replicas', () => {
    const old = Array.from(
      { length: limits.clockEntriesMax },
      (_, index) => [index + 1, 3] as [number, number],
    )
    const context = contextFor(...old)
    const fallback = write(undefined, context, made(50, 1), 'siblings', 200)
    for (const [actor] of old) expect(fallback.clock.map((entry) => entry.actor)).toContain(actor)
    const home: StoredObject = { clock: context.clock, siblings: [made(1, 3)] }
    expect(dotsOf(merge(home, fallback, 'siblings'))).toEqual([[50, 1]])
    const again = write(fallback, { clock: fallback.clock, stamp: 0 }, made(51, 1), 'siblings', 300)
    expect(again.clock).toHaveLength(limits.clockEntriesMax)
  })

  it('a write limits the clock from a context to the size that siblings can need', () => {
    const long = Array.from({ length: 110 }, (_, index) => [index + 1, 1] as [number, number])
    const most = limits.siblingsMax + limits.clockEntriesMax
    expect(write(undefined, contextFor(...long), made(500, 1), 'siblings', 5).clock).toHaveLength(most)
  })
})

describe('with last-write-wins', () => {
  it('only the new value and its event remain, whatever was stored or covered', () => {
    const local: StoredObject = { clock: clockOf([1, 4], [2, 2]), siblings: [made(1, 4), made(2, 2)] }
    for (const context of [undefined, contextFor([9, 9])]) {
      expect(write(local, context, made(3, 1), 'last-write-wins', 5)).toEqual({
        clock: [{ actor: 3, counter: 1, time: 5 }],
        siblings: [made(3, 1)],
      })
    }
  })
})

describe('the context that a put returns', () => {
  const after = (local: StoredObject | undefined, context: Context | undefined, sibling: Sibling) => {
    const object = write(local, context, sibling, 'siblings', 0)
    return contextAfter(object, context, sibling.dot).clock.map(({ actor, counter, line }) =>
      line === undefined ? [actor, counter] : [actor, counter, line],
    )
  }
  const local: StoredObject = { clock: clockOf([1, 4], [2, 2]), siblings: [made(1, 4), made(2, 2)] }
  const inLine = made(1, 7, { dot: { actor: 1, counter: 7, line: 5 } })

  it.each<[string, StoredObject | undefined, Context | undefined, Sibling, number[][]]>([
    ['is the event of the write, for a new key', undefined, undefined, made(5, 1), [[5, 1]]],
    [
      'is the whole clock, if the write replaced all versions',
      local,
      contextFor([1, 4], [2, 2]),
      made(5, 1),
      [
        [1, 4],
        [2, 2],
        [5, 1],
      ],
    ],
    ['is only the line of the write, for a blind write', local, undefined, made(5, 1), [[5, 1, 1]]],
    ['does not cover an unread event of the same coordinator', local, undefined, made(1, 5), [[1, 5, 5]]],
    [
      'omits versions that were not read',
      local,
      contextFor([2, 2]),
      made(5, 1),
      [
        [2, 2],
        [5, 1, 1],
      ],
    ],
    [
      'holds the versions that were read and the line of the write',
      local,
      contextFor([1, 4]),
      made(1, 5),
      [
        [1, 4],
        [1, 5, 5],
      ],
    ],
    [
      'continues an existing line',
      local,
      contextFor([2, 2]),
      inLine,
      [
        [1, 7, 5],
        [2, 2],
      ],
    ],
  ])('%s', (_name, object, context, sibling, expected) => {
    expect(after(object, context, sibling)).toEqual(expected)
  })

  it('is truncated like a clock, without removing events of the last minute or its own event', () => {
    const old = Array.from({ length: 12 }, (_, index) => ({ actor: index + 10, counter: 1, time: index }))
    const recent = [{ actor: 90, counter: 1, time: 990 }]
    const object = write(local, undefined, made(5, 1), 'siblings', 1000)
    const context = { clock: [...old, ...recent], stamp: 0 }
    const { clock } = contextAfter(object, context, { actor: 5, counter: 1 }, 4)
    expect(clock.map(({ actor }) => actor)).toEqual([5, 20, 21, 90])
  })

  it('has the latest timestamp of all versions', () => {
    const object: StoredObject = {
      ...local,
      siblings: [made(1, 4, { stamp: 70 }), made(2, 2, { stamp: 90 })],
    }
    expect(contextAfter(object, undefined, { actor: 1, counter: 4 }).stamp).toBe(90)
  })
})

describe('the timestamp of a write', () => {
  const stamped = (...stamps: number[]): Sibling[] => stamps.map((stamp, i) => made(i + 1, 1, { stamp }))
  const local: StoredObject = { clock: clockOf([1, 1], [2, 1]), siblings: stamped(50, 900) }

  it.each<[string, StoredObject | undefined, Context | undefined, number, number, number]>([
    ['the wall clock', undefined, undefined, 0, 3, 3 * 2048],
    ['the last timestamp of the coordinator', undefined, undefined, 9000, 3, 9001],
    ['every local version', local, undefined, 0, 0, 901],
    ['the context of the writer', local, { clock: [], stamp: 1000 }, 0, 0, 1001],
    ['all its inputs at once', local, { clock: [], stamp: 1000 }, 2000, 1, 2048],
  ])('accounts for %s', (_name, object, context, last, wall, expected) => {
    expect(nextWriteTimestamp(object, context, last, wall)).toBe(expected)
  })
})
