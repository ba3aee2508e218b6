// After a change from last-write-wins to siblings, a version that was overwritten never returns as a sibling,
// and a write that is really concurrent still survives.

import { expect, test } from 'vitest'
import { merge } from '../../../dist/core/versions/merge.js'
import { conflictsOf, withMode } from '../../../dist/core/versions/mode.js'
import type { Conflicts, Context, StoredObject } from '../../../dist/core/versions/object.js'
import { decodeObject, encodeObject } from '../../../dist/core/versions/object-codec.js'
import { contextOf, sameObject } from '../../../dist/core/versions/read.js'
import { clockTimestamp, timestampSeconds } from '../../../dist/core/versions/timestamp.js'
import { write } from '../../../dist/core/versions/write.js'

interface Written {
  readonly local?: StoredObject
  readonly context?: Context
  readonly actor?: number
  readonly deleted?: boolean
}

/** Writes a value at this minute. By default, each minute has its own coordinator. */
function written(conflicts: Conflicts, minute: number, value: string, how: Written = {}): StoredObject {
  const { local, context, actor = minute, deleted = false } = how
  const stamp = clockTimestamp(1_800_000_000_000 + minute * 60_000)
  const encoding = withMode(0, conflicts, false, 3)
  const bytes = Buffer.from(deleted ? '' : value)
  const sibling = { dot: { actor, counter: 1 }, stamp, expires: 0, deleted, encoding, value: bytes }
  const object = write(local, context, sibling, conflicts, timestampSeconds(stamp))
  return decodeObject(encodeObject(object, 0), 0)
}

const replacing = (local: StoredObject) => ({ local, context: contextOf(local) })
const valuesOf = ({ siblings }: StoredObject) =>
  siblings.flatMap(({ deleted, value }) => (deleted ? [] : Buffer.from(value).toString())).sort()
const onNode = (local: StoredObject, incoming: StoredObject) =>
  merge(local, incoming, conflictsOf(incoming, local))
const inRead = (a: StoredObject, b: StoredObject) => merge(a, b, 'siblings')

function ordersOf<T>(items: readonly T[]): T[][] {
  if (items.length < 2) return [[...items]]
  return items.flatMap((item, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => [item, ...rest]))
}

/** Merges the copies in every order, as nodes and as readers do. Further exchanges must change nothing. */
function expectMerged(copies: readonly StoredObject[], expected: readonly string[]): void {
  const results = ordersOf(copies).flatMap((order) => [order.reduce(onNode), order.reduce(inRead)])
  for (const result of results) expect(valuesOf(result)).toEqual(expected)
  const settled = results.reduce(onNode)
  for (const copy of [...copies, ...results]) expect(sameObject(onNode(settled, copy), settled)).toBe(true)
}

const first = written('last-write-wins', 1, 'first')
const second = written('last-write-wins', 2, 'second')

test('a read in a bucket with siblings returns the later of two last-write-wins versions', () => {
  expectMerged([first, second], ['second'])
})

test.each([
  ['a put that replaces its successor', replacing(second), ['third']],
  ['a delete of its successor', { ...replacing(second), deleted: true }, []],
  ['a put without a context', { local: second }, ['second', 'third']],
])('an overwritten value does not return after %s', (_case, how, expected) => {
  expectMerged([first, written('siblings', 3, 'third', how)], expected)
})

test('an overwritten value does not return if its own replica coordinates the next put', () => {
  const third = written('siblings', 3, 'third', { local: first, context: contextOf(second) })
  expectMerged([first, second, third], ['third'])
})

test('a sibling from before a period of last-write-wins does not return', () => {
  const third = written('siblings', 3, 'third', replacing(second))
  expectMerged([written('siblings', 1, 'first'), third], ['third'])
})

test('an overwritten value does not return after the clock has been pruned', () => {
  let object = second
  for (let minute = 10; minute < 400; minute += 10)
    object = written('siblings', minute, 'last', replacing(object))
  expect(object.clock.length).toBeLessThan(20)
  expectMerged([first, object], ['last'])
})

test('of two last-write-wins versions with the same timestamp, one survives until it is replaced', () => {
  const winner = written('last-write-wins', 2, 'winner', { actor: 9 })
  expectMerged([second, winner, written('siblings', 3, 'third', { local: second })], ['third', 'winner'])
  expectMerged([second, written('siblings', 3, 'third', replacing(winner))], ['third'])
})

test('the latest last-write-wins value survives a put that has not seen it', () => {
  expectMerged([second, written('siblings', 3, 'third', replacing(first))], ['second', 'third'])
})

test('concurrent puts after the change remain siblings', () => {
  const puts = [3, 4].map((minute) => written('siblings', minute, `put ${minute}`, replacing(second)))
  expectMerged([first, ...puts], ['put 3', 'put 4'])
})

test('a key that has always kept siblings has no watermark in its clock', () => {
  const object = written('siblings', 2, 'second', replacing(written('siblings', 1, 'first')))
  expect(object.clock.map(({ actor }) => actor)).toEqual([1, 2])
})
