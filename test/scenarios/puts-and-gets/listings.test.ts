// A listing returns every key that exists for its whole duration, whichever replicas serve its pages.

import { describe, expect, it } from 'vitest'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { askVnode, mustPut, partitionOfKey, preference, startWorld } from '../../lab/sim/helpers.js'

describe('a page of a listing', () => {
  it('includes unflushed keys, even if another replica served the first page', () => {
    const world = startWorld({ seed: 3, nodes: 3, partitions: 4 })
    const keys = Array.from({ length: 30 }, (_, index) => `k${100 + index}`)
    for (const key of keys) mustPut(world, key, 'v', { w: 3 })
    const first = keys[0] as string
    const partition = partitionOfKey(world, first)
    const there = keys.filter((key) => partitionOfKey(world, key) === partition)
    expect(there.length).toBeGreaterThan(2)
    for (const node of preference(world, first).slice(0, 3)) {
      const page = askVnode(world, node, first, {
        type: 'fetch-page',
        prefix: internalKey(''),
        after: internalKey(first),
        limit: 100,
        begunAt: world.now(),
        since: 0,
        form: 'versions',
        n: 3,
        asOf: world.wall(),
      })
      expect(page).toMatchObject({ type: 'page-fetched' })
      const found = page.type === 'page-fetched' ? page.rows.map(({ key }) => key) : []
      expect(found).toEqual(there.slice(1).map(internalKey))
    }
  })
})
