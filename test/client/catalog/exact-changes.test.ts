// The changes that an exact bucket accepts, and the quorums that its deciders require meanwhile.

import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import type { Key } from '../../../dist/base/units.js'
import type { Given } from '../../../dist/client/catalog/given-properties.js'
import { queueIndexes } from '../../../dist/client/catalog/internal-buckets.js'
import { QuorumChanges } from '../../../dist/owner/catalog/quorum-changes.js'
import { createDeciderTable, DeciderTable } from '../../../dist/runtime/shared/decider-table.js'
import { FakeDisk } from './helpers.js'

const key = `${bucketPrefix('b')}k` as Key

function open(quorums: Given) {
  const deciders = new DeciderTable(createDeciderTable(1))
  const announced: Given[] = []
  const buckets = new FakeDisk().open(
    {},
    {
      prepare: (name, from, to) => changes.prepare(name, from, to),
      changed(name, given) {
        changes.publish(name)
        announced.push(given)
      },
    },
  )
  const changes: QuorumChanges = new QuorumChanges({
    buckets,
    table: deciders.changed,
    store: undefined,
    clock: { now: () => 0, after: () => {} },
    partitions: 1,
    nodes: () => 5,
    untilSettled: async () => true,
    copy: async () => {},
    progress: () => {},
    ended: () => {},
  })
  buckets.set('b', { exact: true, ...quorums })
  buckets.queue.runNow(buckets.record('b'))
  return { buckets, changes, deciders, announced }
}

const quorums = ([n, r, w]: readonly number[]) => ({ n, r, w })

test.each([
  { from: [1, 1, 1], change: { n: 3 }, joint: [3, 3, 2], to: [3, 2, 2] },
  { from: [3, 2, 2], change: { n: 5 }, joint: [5, 4, 3], to: [5, 3, 3] },
  { from: [3, 2, 2], change: { n: 1 }, joint: [3, 2, 3], to: [1, 1, 1] },
  { from: [3, 2, 2], change: { w: 1 }, joint: [3, 3, 1], to: [3, 3, 1] },
  { from: [3, 3, 1], change: { r: 3, w: 2 }, joint: [3, 3, 2], to: [3, 2, 2] },
  { from: [3, 1, 3], change: { n: 4 }, joint: [4, 2, 3], to: [4, 2, 3] },
])('deciders require $joint between $from and $to', async ({ from, change, joint, to }) => {
  const { buckets, changes, deciders, announced } = open(quorums(from))
  buckets.set('b', change)
  expect(deciders.quorumsOf(key)).toEqual(quorums(joint))
  expect(announced.at(-1)).toMatchObject({ n: to[0], w: to[2], dw: to[2] })
  await changes.start()
  await changes.finish()
  expect([deciders.quorumsOf(key), buckets.jointReads.size]).toEqual([quorums(to), 0])
})

test('a change of durability or r needs no copy', () => {
  const { buckets, changes } = open({ n: 3, r: 3, w: 2 })
  expect(buckets.set('b', { durability: 'os', r: 2 })).toMatchObject({ exact: true, durability: 'os', r: 2 })
  expect(changes.replicasMax).toBe(0)
})

test('quorums that do not fit are refused, not adjusted', () => {
  const { buckets } = open({ n: 3, w: 3 })
  for (const change of [{ n: 2 }, { w: 1, r: 2 }, { w: 2, dw: 1 }, { n: 6 }])
    expect(() => buckets.set('b', change), JSON.stringify(change)).toThrow()
  expect(buckets.get('b')).toMatchObject({ n: 3, w: 3 })
})

test('a bucket takes another mode only without transactions', () => {
  const { buckets, deciders, announced } = open({})
  buckets.hasTransactions = () => true
  expect(() => buckets.set('b', { conflicts: 'siblings' })).toThrow('transaction')
  buckets.hasTransactions = () => false
  expect(buckets.set('b', { conflicts: 'siblings' }).exact).toBeUndefined()
  expect([announced.at(-1)?.exact, deciders.changed.of(key)?.wasExact]).toEqual([false, true])
})

test('queues cannot take over a bucket that is still being copied', () => {
  const { buckets } = open({ n: 1 })
  buckets.set('b', { n: 3 })
  expect(() => buckets.set('b', { exact: true, indexes: queueIndexes })).toThrow('still being copied')
})

test.each([
  [{ w: 1 }, { n: 3, r: 2, w: 1, dw: 1 }],
  [{ n: 1 }, { n: 1, r: 1, w: 1, dw: 1 }],
  [{ w: 3 }, { n: 3, r: 2, w: 3, dw: 2 }],
  [{ durability: 'memory' }, { n: 3, r: 2, w: 2, dw: 2 }],
] as const)(
  'a bucket that was exact accepts %j, and keeps the quorums that still fit',
  (change, expected) => {
    const { buckets } = open({})
    buckets.set('b', { conflicts: 'siblings' })
    expect(buckets.set('b', change)).toMatchObject(expected)
  },
)

test('a bucket that was exact waits for the disk again when it returns from memory', () => {
  const { buckets } = open({})
  buckets.set('b', { exact: false, durability: 'memory' })
  expect(buckets.set('b', { durability: 'disk' }).dw).toBe(2)
})

test('a bucket that was exact refuses a dw above the w of the same change', () => {
  const { buckets } = open({})
  buckets.set('b', { exact: false })
  expect(() => buckets.set('b', { w: 1, dw: 2 })).toThrow('dw must be an integer from 0 to w')
})
