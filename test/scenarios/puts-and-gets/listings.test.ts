// A listing has every key that exists from its beginning to its end, whichever replicas answer its pages.

import { describe, expect, it } from 'vitest'
import { internalKey } from '../../../src/lab/sim/client.js'
import { askVnode, mustPut, partitionOfKey, preference, startWorld } from '../../lab/sim/helpers.js'

describe('a page of a listing', () => {
  it('has the keys that are in memory only, also when another replica answered the first page', () => {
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
