// Which vnodes keep their node from reporting that it has caught up.

import { expect, test } from 'vitest'
import { isCatchingUp } from '../../../dist/actors/vnode/state.js'

const replicaCount = 3
const vnodeOn = (node, fields) => ({ self: { node }, preference: [1, 2, 3, 4], complete: false, ...fields })

test('a replica is catching up until it is complete', () => {
  expect(isCatchingUp(vnodeOn(3), replicaCount)).toBe(true)
  expect(isCatchingUp(vnodeOn(3, { complete: true }), replicaCount)).toBe(false)
})

test('an incomplete vnode is not catching up on a fallback, or on a node that has left', () => {
  expect(isCatchingUp(vnodeOn(4), replicaCount)).toBe(false)
  expect(isCatchingUp(vnodeOn(5), replicaCount)).toBe(false)
})

test('the receiver of a transfer is catching up before it becomes a replica', () => {
  expect(isCatchingUp(vnodeOn(5, { receiving: { stage: 'copying' } }), replicaCount)).toBe(true)
})
