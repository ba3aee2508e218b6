// A get of a draft starts as an ordinary read, and is repeated in the bucket's mode if it finds a value.

import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { draftReads } from '../../../dist/client/catalog/draft-reads.js'
import { Meter } from '../../../dist/client/requests/meter.js'
import { Requests } from '../../../dist/client/requests/requests.js'
import { Counters, createCounters } from '../../../dist/runtime/shared/counters.js'

const exact = { conflicts: 'last-write-wins', n: 3, r: 2, w: 2 }

/** Returns the mode and the w of each request that an exact get has sent. */
async function requestsOf({ isDraft, object }) {
  const sent = []
  const deliver = ({ from, to, request, message }) => {
    sent.push([message.conflicts, message.w])
    const response = { type: 'get-answered', object, fastest: 1 }
    setImmediate(() => requests.receive({ to: from, from: to, request, deadline: 0, message: response }))
  }
  const drafts = draftReads({ isDraft: () => isDraft, propertiesOf: () => ({ ...exact, exact: true }) })
  const path = { deliver, gateway: () => 70, ended: () => {}, drafts }
  const requests = new Requests(70, new Meter(new Counters(createCounters()), 70), path)
  await requests.send({ type: 'get', key: `${bucketPrefix('b')}k`, hash: 1, pr: 0, ...exact }, 5_000)
  return sent
}

const [ordinary, get] = [
  ['siblings', undefined],
  ['last-write-wins', 2],
]

test('a get of a draft is repeated once, and only if it has found a value', async () => {
  expect(await requestsOf({ isDraft: true })).toEqual([ordinary])
  expect(await requestsOf({ isDraft: true, object: { siblings: [] } })).toEqual([ordinary, get])
})

test('a get of a stored bucket is sent as it is', async () => {
  expect(await requestsOf({ isDraft: false, object: { siblings: [] } })).toEqual([get])
})
