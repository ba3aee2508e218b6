// The upgrade of an old checkpoint. The tests of the options, the catalog and the fixtures cover the rest.

import { expect, test } from 'vitest'
import { CheckpointFiles } from '../../dist/owner/home/checkpoint-files.js'
import { hostText } from '../../dist/replication/record.js'

const identity = { set: 'home', secret: [1, 2], directory: 'directory', hosts: [], proofs: [] } as const
const progress = { position: 1, through: 1, beat: 1, beatAt: 1, savedAt: 1, comparedAt: 1 }

test.each([
  [{ seeding: ['stock'] }, [['stock', 'absent']]],
  [{ seeding: ['stock'], joins: [['stock', 'empty']] }, [['stock', 'empty']]],
  [{}, undefined],
])('the stored checkpoint %j has the joins %j', (exact, joins) => {
  const readJson = () => JSON.parse(hostText({ ...identity, ...progress, exact }))
  const record = new CheckpointFiles({ readJson } as never).read()
  expect(record?.exact).toEqual({ ...exact, joins })
})
