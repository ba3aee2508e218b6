// With n = 1, the only copy of a write can be a hint on a node that has since paused.

import { expect, test } from 'vitest'
import { cacheBucketPrefix, invalidationRowPrefix } from '../../dist/base/internal-key.js'
import { preferenceList } from '../../dist/core/ring/preference.js'
import { hashOf, partitionOf } from '../../dist/core/ring/ring.js'
import { keyInBucket } from '../../dist/lab/sim/client.js'
import { answerOf, get, mustPut, put, sendAway, startWorld, values } from '../lab/sim/helpers.js'

const bucket = `${cacheBucketPrefix}pages`
const single = { bucket, n: 1, r: 1, conflicts: 'last-write-wins' } as const

function startWithPausedKeeper(key: string) {
  const world = startWorld({ seed: 1, nodes: 3 })
  const partition = partitionOf(world.ring, hashOf(world.ring, keyInBucket(bucket, key)))
  const [owner, keeper] = preferenceList(world.ring, partition)
  sendAway(world, [owner])
  mustPut(world, key, 'hinted', { ...single, w: 1, dw: 1 })
  world.pause(keeper, 3_000)
  world.spawn(owner)
  world.pass(1_000)
  return { world, partition, keeper }
}

test('a listing waits for that node', () => {
  const { world, partition } = startWithPausedKeeper('key')
  const query = { ...single, form: 'count', prefix: keyInBucket(bucket, ''), limit: 10, after: '' } as const
  const page = answerOf(world, world.client.scan({ ...query, partition, begunAt: world.now() }))
  expect(page).toMatchObject({ type: 'scan-answered', count: 1 })
})

test("a get of a cache's stored invalidation waits for that node, and is refused while it is down", () => {
  const key = `${invalidationRowPrefix}7`
  expect(values(startWithPausedKeeper(key).world, key, single)).toEqual(['hinted'])
  const { world, keeper } = startWithPausedKeeper(key)
  sendAway(world, [keeper])
  expect(get(world, key, single)).toMatchObject({ type: 'get-failed', code: 'unavailable' })
})

test('other gets do not wait', () => {
  const { world } = startWithPausedKeeper('key')
  const start = world.now()
  expect(get(world, 'key', single).type).toBe('get-answered')
  expect(world.now() - start).toBeLessThan(100)
})

test.each([
  ["a cache's invalidation goes around", `${invalidationRowPrefix}7`, 'put-answered'],
  ['any other write waits for', 'key', 'put-failed'],
])('%s its paused primary', (_, key, type) => {
  const world = startWorld({ seed: 1, nodes: 3 })
  const partition = partitionOf(world.ring, hashOf(world.ring, keyInBucket(bucket, key)))
  world.pause(preferenceList(world.ring, partition)[0], 10_000)
  world.pass(1_000)
  expect(put(world, key, 'v', { ...single, w: 1, dw: 1, timeoutMs: 2_000 }).type).toBe(type)
})
