// A node that refuses a request has done nothing for it. It is not asked again in a loop, and it does not
// count toward a quorum.

import { expect, it } from 'vitest'
import { answerOf, get, mustPut, preference, sendAway, startWorld } from '../../lab/sim/helpers.js'

it('a coordinator does not keep asking a replica that refuses to log a version', () => {
  const world = startWorld({ seed: 1, nodes: 3 })
  const [, writer, spare] = preference(world, 'k')
  world.pause(writer, 1_000)
  const request = world.client.put('k', 'v', { dw: 2 })
  // The spare replica has the version in memory, and is asked to log it once the writer counts as slow.
  world.pass(50)
  world.jam(spare, 5_000)
  let asked = 0
  world.observers.push({
    sent({ from, to, message }) {
      if (message.type === 'replicate' && from.kind === 'vnode' && to.node === spare) expect(++asked).toBe(1)
    },
  })
  expect(answerOf(world, request)).toMatchObject({ type: 'put-answered', durable: 2 })
  expect(asked).toBe(1)
})

it.each([
  ['expired', 'get-failed'],
  ['overloaded', 'get-failed'],
  ['unavailable', 'get-failed'],
  // This fallback has looked for its hint.
  ['unreadable', 'get-answered'],
])('a get with one primary, whose fallbacks respond with %s, ends with %s', (code, type) => {
  const world = startWorld({ seed: 1, nodes: 5 })
  mustPut(world, 'k', 'v', { w: 3 })
  sendAway(world, preference(world, 'k').slice(0, 2))
  const post = world.post.bind(world)
  world.post = (from, envelope) =>
    post(
      from,
      envelope.message.type === 'hint-fetched'
        ? { ...envelope, message: { type: 'fetch-failed', code } }
        : envelope,
    )
  expect(get(world, 'k').type).toBe(type)
})
