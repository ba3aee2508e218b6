// Grouping hashes by partition must give the same result as filtering the list.

import fc from 'fast-check'
import { expect, it } from 'vitest'
import { HashList } from '../../../dist/base/hash-list.js'
import { PartitionedHashes } from '../../../dist/runtime/background/key-hashes.js'

it('each partition receives its own hashes, in their original order', () => {
  fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 40 }),
      fc.array(fc.integer({ min: 0, max: 0xffff_ffff })),
      (partitions, hashes) => {
        const partitionOf = (hash: number) => Math.floor((hash * partitions) / 0x1_0000_0000)
        const list = new HashList()
        for (const hash of hashes) list.add(hash)
        const divided = PartitionedHashes.of(list, partitions, partitionOf)
        for (let partition = 0; partition < partitions; partition++) {
          const expected = hashes.filter((hash) => partitionOf(hash) === partition)
          expect([...divided.at(partition)].map((hash) => hash >>> 0)).toEqual(expected)
        }
      },
    ),
  )
})
