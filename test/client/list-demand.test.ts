// Tests which listings make a thread ask for a sorted key list.

import { expect, test } from 'vitest'
import { demandMs, ListDemand } from '../../dist/client/bucket/list-demand.js'

test.each([
  [10, 200_000, true],
  [0, 200_000, true],
  [512, 512, true],
  [5_000, 200_000, true],
  [1_500, 2_000, false],
  [10_000, 2_000_000, false],
  [200_000, 200_000, false],
])('three scans that match %i of %i keys ask for a list: %s', (matches, keys, isWanted) => {
  const demand = new ListDemand(() => 0)
  for (let scans = 0; scans < 3; scans++) {
    expect(demand.wantsList('a')).toBe(false)
    demand.noteScan('a', matches, keys)
  }
  expect([demand.wantsList('a'), demand.wantsList('b')]).toEqual([isWanted, false])
})

test('occasional narrow listings ask for no list', () => {
  let now = 0
  const demand = new ListDemand(() => now)
  for (let scans = 0; scans < 10; scans++) {
    demand.noteScan('a', 10, 2_000)
    now += demandMs / 2
    expect(demand.wantsList('a')).toBe(false)
  }
})

test('a thread forgets the buckets that it has listed least recently', () => {
  const demand = new ListDemand(() => 0)
  for (let at = 0; at < 5_000; at++) for (const name of ['busy', `b${at}`]) demand.noteScan(name, 1, 1)
  expect([demand.wantsList('busy'), demand.isSmall('b0'), demand.isSmall('b4999')]).toEqual([
    true,
    false,
    true,
  ])
})
