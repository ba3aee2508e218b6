// A socket client repeats a get whose response brings the news of a clear.

import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { clearFollower } from '../../../dist/client/catalog/follow-clear.js'
import { Meter } from '../../../dist/client/requests/meter.js'
import { Requests } from '../../../dist/client/requests/requests.js'
import { Counters, createCounters } from '../../../dist/runtime/shared/counters.js'
import { createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'

const keyIn = (generation) => `${bucketPrefix('b', generation)}k`

/** Clears the bucket before every response, and returns the keys that the get has asked for. */
async function keysAsked({ isRelayed, isDropped = false }) {
  const generations = new Generations(createGenerations())
  const catalog = { propertiesOf: () => {}, creationOf: () => (isDropped ? undefined : 0) }
  const asked = []
  const deliver = ({ from, to, request, message }) => {
    generations.set('b', asked.push(message.key))
    const response = { type: 'get-answered', object: undefined, fastest: 1 }
    setImmediate(() => requests.receive({ to: from, from: to, request, deadline: 0, message: response }))
  }
  const followClear = clearFollower(generations, catalog, isRelayed)
  const path = { deliver, gateway: () => 70, ended: () => {}, followClear }
  const requests = new Requests(70, new Meter(new Counters(createCounters()), 70), path)
  const get = { type: 'get', key: keyIn(0), hash: 1, conflicts: 'siblings', n: 3, r: 2, pr: 0 }
  expect(await requests.sendFor(get, 5_000, undefined, (_, { key }) => key)).toBe(asked.at(-1))
  return asked
}

test('a socket client repeats an overtaken get once, so further clears cannot starve it', async () => {
  expect(await keysAsked({ isRelayed: true })).toEqual([keyIn(0), keyIn(1)])
})

test('a get is not repeated with shared memory, or after a drop', async () => {
  expect(await keysAsked({ isRelayed: false })).toEqual([keyIn(0)])
  expect(await keysAsked({ isRelayed: true, isDropped: true })).toEqual([keyIn(0)])
})
