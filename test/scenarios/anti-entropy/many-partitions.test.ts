// A ring with so many partitions that each hash tree has one level only.

import { expect, it } from 'vitest'
import type { AuditResponse } from '../../../dist/core/protocol/sync.js'
import {
  answerOf,
  mustPut,
  partitionOfKey,
  sendAway,
  settle,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { expectTrueTrees } from '../../lab/sim/trees.js'
import { runs } from '../../support/runs.js'

it.each((['md5', 'halfsip'] as const).slice(0, runs(2)))(
  'replicas of 1,040 partitions are compared and repaired (hash %s)',
  (hash) => {
    const world = startWorld({ seed: 1, nodes: 4, partitions: 1_040, hash })
    const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)
    for (const key of keys) mustPut(world, key, 'old', { w: 3, conflicts: 'last-write-wins' })
    world.pass(3_000)
    sendAway(world, [2, 3])
    for (const key of keys) mustPut(world, key, 'new', { w: 1, dw: 1, conflicts: 'last-write-wins' })
    world.crash('power')
    world.start()
    settle(world, 5_000)
    const audit = (key: string) =>
      answerOf(
        world,
        world.client.audit(partitionOfKey(world, key), { repairs: true, deep: false }),
      ) as AuditResponse
    for (const key of keys) audit(key)
    settle(world)
    for (const key of keys) {
      expect(valuesAtEach(world, key), key).toEqual([['new'], ['new'], ['new']])
      expect(audit(key).report, key).toMatchObject({ differing: 0 })
    }
    expectTrueTrees(world)
  },
)
