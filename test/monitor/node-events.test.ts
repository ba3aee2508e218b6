// Tests the dashboard's messages about nodes that join, start, fail and leave.

import { expect, test } from 'vitest'
import { nodeEvents } from '../../dist/monitor/node-events.js'

const up = { node: 1, generation: 1, state: 'up' } as const

test('a new node joins, starts, is up, and leaves', () => {
  const life = [
    [up],
    [up, { node: 2, generation: 0, state: 'down' }],
    [up, { node: 2, generation: 1, state: 'starting' }],
    [up, { node: 2, generation: 1, state: 'up' }],
    [up],
  ] as const
  expect(life.slice(1).map((nodes, at) => nodeEvents(nodes, life[at] ?? []))).toEqual([
    ['Node 2 has joined.'],
    ['Node 2 is starting.'],
    ['Node 2 is up.'],
    ['Node 2 has left.'],
  ])
})

test('a node is reported as up again after a restart or an unhealthy state', () => {
  const restarted = { ...up, generation: 2 }
  expect(nodeEvents([restarted], [up])).toEqual(['Node 1 was restarted.'])
  expect(nodeEvents([restarted], [{ ...restarted, state: 'starting' }])).toEqual(['Node 1 is up again.'])
  expect(nodeEvents([up], [{ ...up, state: 'slow' }])).toEqual(['Node 1 is up again.'])
})
