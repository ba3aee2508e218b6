// Tests the throughput predicted for more cores. The bounds follow from the CPU time of an operation.

import { describe, expect, it } from 'vitest'
import { divide, predict } from '../../../dist/lab/load/scale.js'

const costs = { client: 10, nodes: 30, imbalance: 1 }

describe('more cores', () => {
  it('are divided between clients and nodes in proportion to their work', () => {
    expect(divide(16, costs)).toEqual({ clients: 4, nodes: 12 })
    // A cluster keeps three replicas, so it needs at least three nodes.
    expect(divide(2, costs)).toEqual({ clients: 1, nodes: 3 })
    // At most 128 threads are attached to a cluster, which has at most 64 nodes.
    expect(divide(256, { ...costs, client: 90 })).toEqual({ clients: 128, nodes: 64 })
  })

  it('raise throughput linearly until something else becomes the bottleneck', () => {
    expect(predict(2, costs)).toMatchObject({ perSecond: 50_000, limit: 'cores' })
    expect(predict(16, costs)).toMatchObject({ perSecond: 400_000, limit: 'cores' })
    expect(predict(16, { ...costs, imbalance: 2 })).toMatchObject({
      perSecond: 200_000,
      limit: 'the busiest node',
    })
    expect(predict(256, { ...costs, client: 90 })).toMatchObject({ limit: 'client threads' })
  })
})
