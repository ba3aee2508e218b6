// Preference lists (Dynamo 4.3) on rings that are small enough to check by eye.

import { describe, expect, test } from 'vitest'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { createRing, type Ring, ringFromJson } from '../../../dist/core/ring/ring.js'

function ringOf(owners: readonly number[], nodes: readonly number[], epoch = 1): Ring {
  return ringFromJson({
    epoch,
    partitions: owners.length,
    copies: 1,
    hash: 'md5',
    seed: [0, 0],
    nodes,
    owners,
  })
}

describe('the preference list', () => {
  test('goes clockwise from the owner, wraps around, and skips repeated nodes', () => {
    const ring = ringOf([1, 2, 1, 3, 2], [1, 2, 3])
    expect(preferenceList(ring, 0)).toEqual([1, 2, 3])
    expect(preferenceList(ring, 1)).toEqual([2, 1, 3])
    expect(preferenceList(ring, 2)).toEqual([1, 3, 2])
    expect(preferenceList(ring, 3)).toEqual([3, 2, 1])
    expect(preferenceList(ring, 4)).toEqual([2, 1, 3])
  })

  test('ends with the nodes that own nothing, in order', () => {
    const ring = ringOf([3, 3, 5], [1, 2, 3, 4, 5])
    expect(preferenceList(ring, 0)).toEqual([3, 5, 1, 2, 4])
    expect(preferenceList(ring, 2)).toEqual([5, 3, 1, 2, 4])
  })

  test('has three distinct replicas even where owners repeat at the wraparound', () => {
    const ring = createRing({
      epoch: 1,
      partitions: 256,
      copies: 3,
      hash: 'md5',
      seed: [0, 0],
      nodes: [1, 2, 3],
    })
    expect([ring.owners[254], ring.owners[255], ring.owners[0], ring.owners[1]]).toEqual([3, 1, 1, 2])
    expect(preferenceList(ring, 254)).toEqual([3, 1, 2])
    expect(preferenceList(ring, 255)).toEqual([1, 2, 3])
  })

  test('is cached per ring: a second call returns the same array', () => {
    const one = ringOf([1, 2, 3], [1, 2, 3])
    const other = ringOf([3, 2, 1], [1, 2, 3], 2)
    const list = preferenceList(one, 1)
    expect(preferenceList(other, 1)).toEqual([2, 1, 3])
    expect(preferenceList(one, 1)).toBe(list)
    expect(list).toEqual([2, 3, 1])
  })

  test('shares one array among equal lists, so that a large ring stays small', () => {
    const nodes = Array.from({ length: 64 }, (_, i) => i + 1)
    const ring = createRing({
      epoch: 1,
      partitions: 65_536,
      copies: 3,
      hash: 'md5',
      seed: [0, 0],
      nodes,
    })
    const arrays = new Set(Array.from({ length: 65_536 }, (_, partition) => preferenceList(ring, partition)))
    // The 65,536 lists repeat those of a single block of 64 rounds.
    expect(arrays.size).toBeLessThanOrEqual(4096)
  })
})
