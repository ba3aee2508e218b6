// The options that commands take from the record of an earlier version, or from a corrupt one.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { lastOptionsOf } from '../../dist/client/cluster/last-options.js'
import { temporaryPlace } from '../storage/store-calls.js'

const conflicts = 'last-write-wins'
const memory = 2 ** 26

test.each([
  [
    { effective: true, conflicts, n: 1, ttl: 5 },
    { conflicts, n: 1, ttl: 5 },
  ],
  [
    { conflicts, memory },
    { conflicts, memory },
  ],
  [{ conflicts }, {}],
  [{ conflicts, valueBytesMax: 9 }, { valueBytesMax: 9 }],
  [
    { conflicts, memory, r: 2, w: 2 },
    { memory, r: 2, w: 2 },
  ],
  [{ effective: true, r: 9 }, {}],
  [{ overrides: { valueBytesMax: -7 } }, {}],
  [null, {}],
])('the record %j gives a command the options %j', (record, wanted) => {
  const place = temporaryPlace()
  onTestFinished(() => place.remove())
  writeFileSync(join(place.path, 'options.json'), JSON.stringify(record))
  expect(lastOptionsOf(place.path, 3)).toEqual({ application: { n: 3, ...wanted }, overrides: {} })
})
