// Tests how the replicator of a home learns of writes: from a node's change log to the replicator's watch.

import { expect, test } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { type BucketWatch, BucketWatches, type KeyEvent } from '../../../dist/client/watch/bucket-watches.js'
import type { Changes } from '../../../dist/core/protocol/watch.js'
import { withPlace } from '../../../dist/core/versions/mode.js'
import type { Timestamp } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { clockTimestamp } from '../../../dist/core/versions/timestamp.js'
import { createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'
import { ChangeLog } from '../../../dist/runtime/watch/change-log.js'

const wall = Date.UTC(2026, 0, 1)
const hash = 7
const oldAfterMs = 60_000
const client = 200

function objectOf(stamp: Timestamp) {
  const dot = { actor: 1, counter: 1 }
  const value = Buffer.from('milk')
  const sibling = { dot, stamp, value, encoding: 0, expires: 0 }
  const object = { clock: [{ ...dot, time: 0 }], siblings: [sibling] }
  return encodeObject(withPlace(object as never, false, 3), hash)
}

function watching(watch: Pick<BucketWatch, 'copied'>) {
  const generations = new Generations(createGenerations())
  const timing = { now: () => 0, after: () => {}, every: () => () => {} }
  const watches = new BucketWatches(generations, () => 2, timing)
  const events: KeyEvent[] = []
  watches.add({ bucket: 'carts', prefix: '', isActive: true, emit: (event) => events.push(event), ...watch })
  const log = new ChangeLog(1, oldAfterMs)
  log.follow(client, watches.watched())
  const sent: Changes[] = []
  const flush = (now: number) =>
    log.flush(now, (_client, message) => {
      sent.push(message)
      watches.receive(message)
    })
  return { log, flush, events, sent }
}

const key = (name: string) => `carts\0${name}` as Key

test('a watch on copies receives the key of each new copy, batched over several turns', () => {
  const heard: string[] = []
  const { log, flush, sent, events } = watching({ copied: (name) => heard.push(name) })
  const stamp = clockTimestamp(wall)
  log.stored(key('ann'), hash, objectOf(stamp), wall)
  expect(flush(100)).toBe(undefined)
  log.stored(key('bob'), hash, objectOf(stamp), wall)
  const dueAt = flush(101) as number
  expect(dueAt).toBeGreaterThan(101)
  log.stored(key('cyd'), hash, objectOf(stamp), wall)
  expect(flush(dueAt)).toBe(undefined)
  expect(heard).toEqual(['ann', 'bob', 'cyd'].map(key))
  expect([sent.length, events]).toEqual([2, []])
})

test('a watch on copies ignores a repair that only one replica has reported', () => {
  const heard: string[] = []
  const { log, flush, events } = watching({ copied: (name) => heard.push(name) })
  const old = objectOf(clockTimestamp(wall - 2 * oldAfterMs))
  log.stored(key('ann'), hash, old, wall)
  flush(100)
  expect([heard, events]).toEqual([[], []])
})

test('a watch on events is notified in every turn, without batching', () => {
  const { log, flush, sent } = watching({})
  for (const turn of [1, 2, 3]) {
    log.stored(key('ann'), hash, objectOf(clockTimestamp(wall + turn)), wall)
    expect(flush(100)).toBe(undefined)
  }
  expect(sent).toHaveLength(3)
})
