// Which nodes serve a key, for each combination of node states. Each function has its own table of cases.

import { describe, expect, it, test } from 'vitest'
import {
  acceptsWrites,
  coordinatorOf,
  isAlive,
  isHealthy,
  isReadable,
  type KnownNodes,
  nextFallback,
  primariesReached,
  readableFallbacks,
  replicasReached,
} from '../../dist/actors/active-preference.js'
import { singleAddress } from '../../dist/core/protocol/address.js'
import type { NodeState } from '../../dist/core/protocol/nodes.js'

/** One letter gives the state of each of the nodes 1, 2, ...: up, slow, Suspected, full or down. */
const states: Record<string, NodeState> = { u: 'up', s: 'slow', S: 'suspected', f: 'full', d: 'down' }

function known(letters: string, self = 0): KnownNodes {
  const nodes = [...letters].map((letter, at) => ({
    node: at + 1,
    state: states[letter] as NodeState,
    generation: 1,
  }))
  return { self: singleAddress('gateway', self), nodes: [undefined, ...nodes] }
}

const list = [1, 2, 3, 4, 5]

test.each([
  ['u', { healthy: true, readable: true, writes: true, alive: true }],
  ['s', { healthy: false, readable: false, writes: true, alive: true }],
  ['S', { healthy: false, readable: false, writes: true, alive: true }],
  ['f', { healthy: false, readable: true, writes: false, alive: true }],
  ['d', { healthy: false, readable: false, writes: false, alive: false }],
])('the predicates classify a node in state %s', (letter, expected) => {
  const nodes = known(letter)
  expect({
    healthy: isHealthy(nodes, 1),
    readable: isReadable(nodes, 1),
    writes: acceptsWrites(nodes, 1),
    alive: isAlive(nodes, 1),
  }).toEqual(expected)
  expect(isHealthy(nodes, 9), 'one with an unknown state').toBe(false)
})

it('a slow node is healthy to its own actors, a full one is not', () => {
  expect(isHealthy(known('s', 1), 1)).toBe(true)
  expect(isHealthy(known('f', 1), 1)).toBe(false)
})

describe('a fallback is the next healthy node after the primaries', () => {
  test.each([
    ['uuuuu', 3, [], 4],
    ['uuusu', 3, [], 5],
    ['uuuuu', 3, [4], 5],
    ['uuuuu', 3, [4, 5], undefined],
    ['ddddf', 3, [], undefined],
    ['uuuuu', 5, [], undefined],
  ])('%s, n = %i, without %j: %s', (letters, n, excluded, expected) => {
    expect(nextFallback(known(letters), list, n, excluded)).toBe(expected)
  })

  it('a read asks all fallbacks, including those with a full disk', () => {
    expect(readableFallbacks(known('duufs'), list, 2)).toEqual([3, 4])
  })
})

describe('how many replicas a write reaches', () => {
  test.each([
    ['uuuuu', 3, 3, 3],
    ['duuuu', 3, 2, 3],
    ['dduds', 3, 1, 1],
    ['ssSuu', 3, 3, 3],
    ['fuudu', 3, 2, 3],
    ['ddddd', 3, 0, 0],
    ['uuuuu', 9, 5, 5],
  ])('%s, n = %i: %i primaries, %i in all', (letters, n, primaries, all) => {
    expect(primariesReached(known(letters), list, n)).toBe(primaries)
    expect(replicasReached(known(letters), list, n)).toBe(all)
  })
})

describe('the coordinator of a put', () => {
  test.each([
    // nodes, n, preferred, tried, coordinator
    ['uuuuu', 3, 0, [], 1],
    ['uuuuu', 3, 2, [], 2],
    ['uuuuu', 3, 4, [], 1],
    ['usuuu', 3, 2, [], 1],
    ['suuuu', 3, 0, [], 2],
    ['uuuuu', 3, 0, [1, 2], 3],
    ['dddud', 3, 0, [], 4],
    ['sdddd', 3, 0, [], 1],
    ['ddddd', 3, 0, [], undefined],
  ])('%s, n = %i, preferred %i, tried %j: %s', (letters, n, preferred, tried, expected) => {
    expect(coordinatorOf(known(letters), list, n, preferred, tried)).toBe(expected)
  })
})
