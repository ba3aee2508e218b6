// Tests the counters that threads publish in shared memory.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { threadsMax } from '../../../dist/core/protocol/address.js'
import {
  Counters,
  createCounters,
  latencyBucket,
  latencyBuckets,
  latencyLimit,
  latencyPercentile,
} from '../../../dist/runtime/shared/counters.js'
import { runs } from '../../support/runs.js'

test('counts are summed over all threads, and are visible through another view', () => {
  const memory = createCounters()
  const counters = new Counters(memory)
  for (const thread of [0, 1, threadsMax - 1]) {
    counters.add(thread, 'hintsKept', 2)
    counters.countOperation(thread, 'put', 'ok')
    counters.countLatency(thread, 'put', 3, 10)
  }
  counters.countOperation(0, 'put', 'indeterminate')
  const seen = new Counters(memory)
  expect([seen.total('hintsKept'), seen.total('hintsDelivered'), seen.get(1, 'hintsKept')]).toEqual([6, 0, 2])
  expect([seen.operations('put', 'ok'), seen.operations('put', 'indeterminate')]).toEqual([3, 1])
  expect([seen.operations('put', 'refused'), seen.operations('get', 'ok')]).toEqual([0, 0])
  const { counts, sumMs } = seen.latencies('put')
  expect(sumMs).toBe(90)
  expect(counts[latencyBucket(3)]).toBe(30)
  expect(seen.latencies('get').sumMs).toBe(0)
})

test('a bucket has its own counters on each thread, which are summed by name', () => {
  const counters = new Counters(createCounters())
  const cart = counters.group(0, 'bucket', 'cart')
  const other = counters.group(0, 'bucket', 'übrige')
  expect(counters.group(0, 'bucket', 'cart')).toBe(cart)
  counters.values[cart]! += 1
  counters.values[other + 5]! += 7
  counters.values[counters.group(70, 'bucket', 'cart')]! += 2
  expect(counters.groups('bucket')).toEqual([
    { kind: 'bucket', name: 'cart', values: [3, 0, 0, 0, 0, 0, 0, 0] },
    { kind: 'bucket', name: 'übrige', values: [0, 0, 0, 0, 0, 7, 0, 0] },
  ])
})

test('when a thread has no room for further names, they share one group', () => {
  const counters = new Counters(createCounters())
  const places = Array.from({ length: 200 }, (_, index) => counters.group(3, 'bucket', `bucket-${index}`))
  expect(places.at(-1)).toBe(places.at(-2))
  expect(counters.group(3, 'bucket', 'x'.repeat(65))).toBe(places.at(-1))
  expect(counters.group(3, 'bucket', 'bucket-5')).toBe(places[5])
  counters.values[places.at(-1) as number]! += 1
  const names = counters.groups('bucket').map(({ name }) => name)
  expect(names.length).toBeLessThanOrEqual(64)
  expect(names.filter((name) => name === '')).toEqual([''])
  // The entry of the next thread is untouched.
  expect(counters.get(4, 'incarnation')).toBe(0)
  expect(new Set(places.slice(0, 50)).size).toBe(50)
})

test('a latency falls into the histogram bucket whose limits enclose it', () => {
  const latency = fc.double({ min: 0, max: 20_000, noNaN: true })
  fc.assert(
    fc.property(latency, (ms) => {
      const bucket = latencyBucket(ms)
      expect(ms).toBeLessThanOrEqual(latencyLimit(bucket))
      if (bucket > 0) expect(ms).toBeGreaterThan(latencyLimit(bucket - 1))
    }),
    { numRuns: runs(2000) },
  )
  expect(latencyBucket(-1)).toBe(0)
  expect(latencyLimit(3)).toBe(0.001)
})

test('percentiles are accurate to within 25%', () => {
  const counts = Array.from({ length: latencyBuckets }, () => 0)
  expect(latencyPercentile(counts, 0.5)).toBeUndefined()
  for (let i = 1; i <= 10_000; i++) counts[latencyBucket(i / 100)]!++
  for (const share of [0.01, 0.5, 0.99, 0.999]) {
    const found = latencyPercentile(counts, share) as number
    expect(found / (share * 100)).toBeGreaterThan(0.8)
    expect(found / (share * 100)).toBeLessThan(1.25)
  }
})
