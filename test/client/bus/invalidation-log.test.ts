// Tests the invalidation log against a store that loses, delays and reorders the versions of its segments.

import { expect, test } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { limits } from '../../../dist/base/limits.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import {
  addedSince,
  InvalidationLog,
  parseSegment,
  type Segment,
  segmentTtl,
} from '../../../dist/client/bus/invalidation-log.js'
import { seeds } from '../../support/runs.js'

function startLog(valueBytesMax: number, timesOut = () => false) {
  const stored = new Map<string, Segment>()
  const late: (() => void)[] = []
  const clock = { now: 0 }
  const log = new InvalidationLog('pages', {
    now: () => clock.now,
    valueBytesMax: () => valueBytesMax,
    async put(key, bytes) {
      if (bytes.length > valueBytesMax) throw new RingspunError('value-too-large', 'the segment is too large')
      const store = () => void stored.set(key, parseSegment(bytes) as Segment)
      if (!timesOut()) return store()
      late.push(store)
      throw new RingspunError('deadline', 'the put timed out')
    },
  })
  return { log, stored, late, clock }
}

test.each(seeds(1, 100))(
  'a reader gets every acknowledged invalidation or notices a gap, seed %i',
  async (seed) => {
    const random = seededRandom(seed)
    const { log, stored, late } = startLog(60, () => random() < 0.005)
    const applied = new Map<string, Segment>()
    const outdated = new Set<unknown>()
    const read = (share: number) => {
      for (const [key, segment] of stored) {
        if (random() >= share) continue
        for (const each of addedSince(applied.get(key), segment) ?? outdated) outdated.delete(each)
        applied.set(key, segment)
      }
    }
    for (let round = 0; round < 30; round++) {
      const keys = Array.from({ length: randomBelow(random, 300) }, (_, at) => `${round}é${at}`)
      await Promise.allSettled(keys.map((key) => log.append(key).then(() => outdated.add(key))))
      for (const store of late.splice(0)) store()
      read(random())
      if (random() < 0.3) continue
      read(1)
      expect([...outdated]).toEqual([])
    }
  },
)

test('a log uses a bounded number of keys, and a reader that keeps up sees no gap', async () => {
  const { log, stored } = startLog(60)
  for (let count = 0; count < 1_000; count++) {
    const before = new Map(stored)
    await log.append(`key ${count}`)
    expect([...stored].flatMap(([key, segment]) => addedSince(before.get(key), segment))).toEqual([
      `key ${count}`,
    ])
  }
  expect(stored.size).toBe(limits.invalidationSegmentsMax)
})

test('a put that takes effect after its timeout overwrites no acknowledged invalidation', async () => {
  let puts = 0
  const { log, stored, late } = startLog(1_000, () => ++puts === 1)
  await expect(log.append('a')).rejects.toMatchObject({ code: 'deadline' })
  await log.append('b')
  for (const store of late) store()
  expect([...stored.values()].flat()).toContain('b')
})

test('a key that is larger than any value leaves a gap', async () => {
  const { log, stored } = startLog(60)
  await log.append('x'.repeat(100))
  expect(Array.from(stored.values(), (segment) => addedSince(undefined, segment))).toEqual([undefined])
})

test('a log does not continue a segment that has expired', async () => {
  const { log, stored, clock } = startLog(1_000)
  await log.append('a')
  clock.now += segmentTtl
  await log.append('b')
  expect([...stored.values()].map(String)).toEqual(['0,a', '0,b'])
})

test.each(['', '{}', '["a"]', '[0,""]', '[0,["gone",-1]]', '[0,["gone",1e9]]', '[0,["soon",1]]'])(
  'the malformed segment %j is rejected',
  (text) => expect(parseSegment(Buffer.from(text))).toBeUndefined(),
)
