// What a replica tells the sender of a copy about the key's previous value.

import { expect, test } from 'vitest'
import { ReplacedValues } from '../../../dist/actors/replaced-values.js'
import { storeCopy } from '../../../dist/actors/vnode/replicate.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { clockTimestamp } from '../../../dist/core/versions/timestamp.js'

const [hash, wall] = [5, 1_700_000_000_000]
const stamp = clockTimestamp(wall)

function versionBy(actor: number, changes = {}) {
  const dot = { actor, counter: 1 }
  const encoding = withMode(1, 'last-write-wins', false, 3)
  const sibling = { dot, stamp, expires: 0, deleted: false, encoding, value: Buffer.from('v'), ...changes }
  return { clock: [{ ...dot, time: 0 }], siblings: [sibling] }
}

test.each([
  ['its own version, which a repair has put in place of nothing', 1, false, false],
  ['its own version, which a repair has put in place of a value', 1, true, true],
  ["another gateway's version", 2, false, true],
])('a put that finds %s', (_name, actor, hadValue, existed) => {
  const local = versionBy(actor)
  const bytes = encodeObject(local, hash)
  const replaced = new ReplacedValues()
  replaced.note(0, hash, stamp, hadValue ? stamp - 1 : 0)
  const responses = []
  const objects = {
    ...{ objectBytesMax: 1_000, mergedBytesMax: 1_000, put() {}, persist() {} },
    ...{ locate: () => ({ bytes, start: 0, end: bytes.length }), get: () => local },
  }
  const sendDurable = (_level, _to, response) => responses.push(response)
  const turn = { now: 0, wall, rarely: () => false, objects, replaced, sendDurable }
  const copy = { type: 'replicate', hash, object: encodeObject(versionBy(1), hash), level: 'memory' }
  storeCopy(0, 'b\0k', { from: { kind: 'gateway' }, request: 1, deadline: 1, message: copy }, copy, turn)
  expect(responses.map((response) => response.existed === true)).toEqual([existed])
})
