// Tests which rounds of the scan for outdated replica counts read the objects that have one replica.

import { expect, test } from 'vitest'
import {
  newReplicaCountScan,
  replicaCountsChanged,
  restartReplicaCountScan,
  updateReplicaCountDue,
} from '../../dist/actors/anti-entropy/replica-count.js'

test.each([
  ['only caches have one replica', '@loads', [1, 2, 1]],
  ['a bucket has had one replica', 'sessions', [1, 1, 1]],
])('the second round skips single replicas unless they can be outdated: %s', (_case, bucket, expected) => {
  const lowestCounts: number[] = []
  const state = { scan: newReplicaCountScan(), ring: { partitions: 1 } }
  const partitions = { holds: (_partition: number, lowest: number) => void lowestCounts.push(lowest) }
  const turn = { now: 0, after() {}, objects: {}, deciders: { changed: { isEmpty: true } }, partitions }
  for (const nByBucket of [[[bucket, 1]], []]) {
    replicaCountsChanged(state, { defaultN: 3, nByBucket }, turn)
    updateReplicaCountDue(state, turn)
  }
  restartReplicaCountScan(state, turn)
  updateReplicaCountDue(state, turn)
  expect(lowestCounts).toEqual(expected)
})
