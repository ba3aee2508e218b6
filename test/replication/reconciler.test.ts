// Tests the transitions of a host's reconciliation with its home.

import { expect, test } from 'vitest'
import { homeKeyOf } from '../../dist/replication/entry.js'
import type { HomedKey } from '../../dist/replication/home.js'
import { Reconciler } from '../../dist/replication/reconciler.js'

const key = homeKeyOf('bucket\0key' as HomedKey)
const start = { revision: 10, at: 1_000 }

test.each(['uploadAll', 'addBucket'] as const)(
  'after %s, a host drops nothing until it has uploaded everything',
  (transition) => {
    const reconciler = new Reconciler()
    reconciler.resynchronize(5)
    reconciler[transition]()
    reconciler.resynchronize(6)
    reconciler.compare()
    reconciler.download()
    expect(reconciler).toMatchObject({ renewSince: undefined, uploadsAll: true, isFirstDownload: false })
    reconciler.watchOpens(start)
    reconciler.beginScan()
    expect([reconciler.endScan(), reconciler.isRunning]).toEqual([false, false])
  },
)

test('a repeated resynchronization keeps its first bound, and voids the scan in progress', () => {
  const reconciler = new Reconciler()
  reconciler.resynchronize(5)
  reconciler.watchOpens(start)
  const scan = reconciler.beginScan()
  reconciler.resynchronize(9)
  expect([reconciler.renewSince, scan?.isCurrent()]).toEqual([5, false])
})

test('a bucket that gets a home during the delivery causes a second reconciliation', () => {
  const reconciler = new Reconciler()
  reconciler.compare()
  reconciler.watchOpens(start)
  expect(reconciler.addBucket()).toBe(false)
  reconciler.beginScan()
  expect([reconciler.changesCopies, reconciler.endScan()]).toEqual([true, true])
  expect([reconciler.uploadsAll, reconciler.mergesAll, reconciler.watchOpens(start)]).toEqual([
    true,
    true,
    true,
  ])
})

test('a new watch resumes the delivery after the last entry, but not beyond a rewind', () => {
  const reconciler = new Reconciler()
  reconciler.compare()
  reconciler.watchOpens(start)
  reconciler.delivered(key, 8)
  expect([reconciler.watchOpens(start), reconciler.resumesAfter]).toEqual([false, 8])
  reconciler.rewind(3)
  expect([reconciler.resumesAfter, reconciler.beginScan()?.named.has(key)]).toEqual([3, true])
})
