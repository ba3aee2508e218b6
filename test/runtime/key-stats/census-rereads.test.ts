// The census of a node's keys on a disk that returns corrupt rows.

import { expect, test } from 'vitest'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { Census } from '../../../dist/runtime/key-stats/census.js'
import { Coverage } from '../../../dist/runtime/key-stats/coverage.js'

const hash = 7
const dot = { actor: 1, counter: 1 }
const sibling = { dot, stamp: 1, expires: 0, deleted: false, encoding: 0, value: Buffer.alloc(1) }
const intact = encodeObject({ clock: [{ ...dot, time: 0 }], siblings: [sibling] }, hash)
const corrupt = intact.map((byte, at) => (at === 4 ? byte ^ 1 : byte))

test.each([
  ['is intact', [intact], intact],
  ['is corrupt in one read', [corrupt, intact], intact],
  ['is corrupt on the disk', [corrupt, corrupt], corrupt],
])('a row that %s is counted once, as it is stored', (_name, reads, stored) => {
  const left = [...reads]
  const counted = []
  const coverage = new Coverage()
  coverage.remove(0)
  const keyStats = {
    coverage,
    warmed() {},
    begin: (partition) => coverage.begin(partition),
    countObject: (key, _hash, object) => counted.push([key, object]),
    complete: () => coverage.complete(),
  }
  const readPage = ({ after }, done) => {
    const objects = { a: intact, b: left.shift(), c: intact }
    done({ rows: Object.entries(objects).flatMap(([key, object]) => (key > after ? { key, object } : [])) })
  }
  new Census({ thread: 1 }, keyStats, { readPage }, () => hash, { isOver: true }).pump(0)
  expect(counted).toEqual(Object.entries({ a: intact, b: stored, c: intact }))
  expect([left, coverage.isWhole]).toEqual([[], true])
})
