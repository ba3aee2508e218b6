// Tests how much free space kept caches leave on the disk.

import { expect, test } from 'vitest'
import { DiskReserve } from '../../../dist/runtime/cache-disk/disk-reserve.js'

const MiB = 1024 * 1024

/** Returns the reserve of one of three nodes after these measurements. All sizes are in MiB. */
function measured(free: readonly (number | undefined)[], given = {}) {
  const node = { size: 100_000, stored: 0, unflushed: 0, written: 0, ...given }
  const spaces = free.map((each) => each && { freeBytes: each * MiB, sizeBytes: node.size * MiB })
  const sources = {
    measure: (done) => done(spaces.shift()),
    writtenBytes: () => node.written * MiB,
    storedBytes: () => node.stored * MiB,
    unflushedBytes: () => node.unflushed * MiB,
    nodes: () => 3,
  }
  const reserve = new DiskReserve(sources, () => {})
  for (const at of free.keys()) reserve.measureIfDue(100 * at)
  return Object.assign(reserve, { node })
}

test.each([
  ['the logs and the buckets', {}, 256],
  ['half of a small disk', { size: 200 }, 100],
  ["a compaction of one node's entries", { stored: 500 }, 256 + 500],
  ['the largest compaction', { stored: 50_000 }, 256 + 2048],
  ['the flushes of all nodes', { unflushed: 10 }, 256 + 30],
])('the reserve covers %s', (_, node, wanted) => {
  const reserve = measured([wanted + 1, wanted + 1], node)
  expect([reserve.hasRoomFor(MiB), reserve.hasRoomFor(MiB + 1)]).toEqual([true, false])
})

test('the writes of all nodes since the last measurement count against the free space', () => {
  const reserve = measured([287, 287])
  reserve.node.written = 10
  expect([reserve.hasRoomFor(MiB), reserve.hasRoomFor(MiB + 1)]).toEqual([true, false])
})

test('a shortage must show in two measurements, unless almost nothing is left', () => {
  expect(measured([1_000, 100]).hasRoomFor(1)).toBe(true)
  expect(measured([1_000, 100]).nextDue()).toBe(200)
  expect(measured([100, 100]).hasRoomFor(1)).toBe(false)
  expect(measured([1_000, 10]).hasRoomFor(1)).toBe(false)
})

test('a file system that reports no size refuses nothing', () => {
  expect(measured([undefined, undefined]).hasRoomFor(2 ** 40)).toBe(true)
})
