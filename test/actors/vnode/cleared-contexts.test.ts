// A context remains valid after a clear, but covers no write that was made since.

import { expect, test } from 'vitest'
import { keyIn } from '../../../dist/lab/sim/client.js'
import { mustPut, preference, startWorld, values } from '../../lab/sim/helpers.js'

const [before, after] = [keyIn(0, 'cart'), keyIn(1, 'cart')]

function startWithCoordinator() {
  const world = startWorld({ seed: 1, nodes: 3 })
  const clear = () => {
    world.clear()
    world.pass(100)
  }
  return { world, clear, options: { w: 3, coordinator: preference(world, before)[0] } }
}

test('the context of a put that arrives after a clear covers no put of the new generation', () => {
  const { world, clear, options } = startWithCoordinator()
  clear()
  mustPut(world, after, 'unseen', options)
  const { context } = mustPut(world, before, 'late', options)
  mustPut(world, after, 'next', { ...options, context })
  expect(values(world, after).toSorted()).toEqual(['next', 'unseen'])
})

test('a context from before a clear is accepted, and replaces no later put', () => {
  const { world, clear, options } = startWithCoordinator()
  const { context } = mustPut(world, before, 'old', options)
  clear()
  mustPut(world, after, 'unseen', options)
  mustPut(world, after, 'next', { ...options, context })
  expect(values(world, after).toSorted()).toEqual(['next', 'unseen'])
})
