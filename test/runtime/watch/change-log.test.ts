// The reports of one node for values that expire in transit, are evicted, or expire beside a sibling.

import { expect, test } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { readChanges } from '../../../dist/core/protocol/changes-codec.js'
import type { Sibling } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { clockTimestamp } from '../../../dist/core/versions/timestamp.js'
import { locate } from '../../../dist/runtime/indexes/sorted-index.js'
import { ChangeLog } from '../../../dist/runtime/watch/change-log.js'
import { SiblingExpiries } from '../../../dist/runtime/watch/sibling-expiries.js'

const wall = Date.UTC(2026, 0, 1)
const hash = 7
const key = 'carts\0ann' as Key

function objectOf(...parts: Partial<Sibling>[]): Uint8Array {
  const plain = {
    stamp: clockTimestamp(wall),
    value: Buffer.alloc(0),
    encoding: 0,
    expires: 0,
    deleted: false,
  }
  const siblings = parts.map((part, at) => ({ ...plain, dot: { actor: 1, counter: at + 1 }, ...part }))
  return encodeObject({ clock: [{ actor: 1, counter: parts.length, time: 0 }], siblings }, hash)
}

function watching() {
  const log = new ChangeLog(1, 60_000)
  log.follow(200, [['carts', '', 'events']], true)
  const reports = () => {
    const all: string[] = []
    log.flush(0, (_client, { changes, areSomeLost }) => {
      if (areSomeLost) all.push('lost')
      readChanges(
        changes,
        ({ kind, effect }) => all.push(`${kind} ${effect}`),
        () => {},
      )
    })
    return all
  }
  return { log, reports }
}

test('a value that expired in transit is reported as a put and an expiry, unless it is a repair', () => {
  const { log, reports } = watching()
  log.stored(key, hash, objectOf({ expires: wall + 5 }), wall + 500)
  expect(reports()).toEqual(['put changed', 'expire changed'])
  log.stored(key, hash, objectOf({ expires: wall + 5 }), wall + 500_000)
  expect(reports()).toEqual(['delete unchanged'])
})

test('a merge that changes a value under the same dot is a change', () => {
  const { log, reports } = watching()
  log.stored(
    key,
    hash,
    objectOf({ value: Buffer.from('2') }),
    wall,
    locate(objectOf({ value: Buffer.from('1') })),
  )
  expect(reports()).toEqual(['put changed'])
})

test('the delete of an evicted value is a change', () => {
  const { log, reports } = watching()
  log.evicted(key, hash, objectOf({}), wall)
  log.stored(key, hash, objectOf({ deleted: true }), wall)
  expect(reports()).toEqual(['delete changed'])
})

test("a sibling's expiry is reported even if a write discards the sibling before the next check", () => {
  const { log, reports } = watching()
  let time = wall
  const expiries = new SiblingExpiries(() => time, log)
  expiries.note(key, objectOf({}, { expires: wall + 5 }))
  time += 5
  expiries.note(key, objectOf({}, { deleted: true }))
  expect([reports(), expiries.nextDue()]).toEqual([['put sibling-expired'], undefined])
})

test('watchers are notified of a loss when a sibling expires that the node had no room to track', () => {
  const { log, reports } = watching()
  let time = wall
  const expiries = new SiblingExpiries(() => time, log, 2)
  for (const name of ['other\0a', 'other\0b', 'carts\0a', 'carts\0b'])
    expiries.note(name as Key, objectOf({}, { expires: wall + 5 }))
  expiries.pump(0)
  expect(reports()).toEqual([])
  time += 1_000
  expiries.pump(1_000)
  expect([reports(), expiries.nextDue()]).toEqual([['lost', 'put sibling-expired'], undefined])
})

test('the versions that replace a late attempt are reported as its successors, and not as repairs', () => {
  const { log } = watching()
  const late = clockTimestamp(wall)
  const [attempt, stale, current, next] = [0, -900, -800, 50].map((ms) =>
    objectOf({ stamp: clockTimestamp(wall + ms) }),
  )
  log.stored(key, hash, stale, wall + 500_000, locate(attempt))
  log.stored(key, hash, current, wall, locate(stale))
  log.expired(key, hash, current)
  log.siblingExpired(key, clockTimestamp(wall - 800), wall)
  log.stored(key, hash, next, wall, locate(current))
  const reported = []
  log.flush(0, (_client, { changes }) =>
    readChanges(
      changes,
      ({ stamp, isOld }) => reported.push(isOld || stamp - late),
      () => {},
    ),
  )
  expect(reported).toEqual([1, 2, 2, 2, clockTimestamp(wall + 50) - late])
})
