// The published key counts of a bucket are complete, or unknown.

import { expect, test } from 'vitest'
import { KeyCountWriter, readKeyCounts } from '../../dist/runtime/key-stats/key-counts.js'
import { Counters, createCounters, namedGroupsMax } from '../../dist/runtime/shared/counters.js'

const ring = { partitions: 4, nodes: [1, 2], owners: Uint16Array.of(1, 2, 1, 1) }

/** A node on which each bucket has ten keys per partition. The keys of 'expiring' may have expired. */
function start(counters: Counters, node: number, buckets: string[]) {
  const prefixes = () => buckets.map((name) => `${name}\0`)
  const estimate = (prefix: string, owned: number[]) => ({
    keys: prefixes().includes(prefix) ? 10 * owned.length : 0,
    isUpperBound: prefix === 'expiring\0',
  })
  const writer = new KeyCountWriter(counters, node, { prefixes, estimate }, { of: () => 0 })
  writer.publish(ring)
  return writer
}

function setUp() {
  const counters = new Counters(createCounters())
  return { counters, countOf: (bucket: string) => readKeyCounts(counters, ring.nodes)(bucket) }
}

test('a count is unknown until every node has published it, and while a node catches up', () => {
  const { counters, countOf } = setUp()
  const first = start(counters, 1, ['orders'])
  expect(countOf('orders')).toBeUndefined()
  start(counters, 2, ['orders', 'expiring'])
  expect(['orders', 'expiring', 'empty'].map(countOf)).toEqual([
    { keys: 40, isUpperBound: false },
    { keys: 10, isUpperBound: true },
    { keys: 0, isUpperBound: false },
  ])
  first.publish(undefined)
  expect(['orders', 'empty'].map(countOf)).toEqual([undefined, undefined])
})

test('a count is unknown while the ring changes', () => {
  const { counters, countOf } = setUp()
  const [first] = ring.nodes.map((node) => start(counters, node, ['orders']))
  first?.publish({ ...ring, change: {} })
  expect(countOf('orders')).toBeUndefined()
})

test('a restarted node replaces the counts of its previous incarnation', () => {
  const { counters, countOf } = setUp()
  for (const node of ring.nodes) start(counters, node, ['lost'])
  start(counters, 1, [])
  expect(countOf('lost')?.keys).toBe(10)
})

test('buckets beyond the limit have no count, and take no room from the sizes of kept caches', () => {
  const { counters, countOf } = setUp()
  const names = Array.from({ length: namedGroupsMax + 1 }, (_, at) => `bucket-${at}`)
  start(counters, 1, ['@loads', ...names])
  start(counters, 2, [...names].reverse())
  expect(names.map((name) => countOf(name)?.keys)).toEqual([
    undefined,
    ...Array(namedGroupsMax - 1).fill(40),
    undefined,
  ])
  const places = names.map((name) => counters.group(1, 'cacheDisk', name))
  expect(places.indexOf(counters.group(1, 'cacheDisk', ''))).toBe(namedGroupsMax)
})
