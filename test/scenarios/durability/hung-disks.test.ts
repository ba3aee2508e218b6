// Disks that hang while the object buffers are full. Writes bypass one such disk, and wait for all of them.

import { describe, expect, it } from 'vitest'
import { answerOf, startWorld } from '../../lab/sim/helpers.js'

const value = Buffer.alloc(8_000, 1)
const plain = { conflicts: 'last-write-wins', dw: 1 } as const

function startCluster(nodes: number, options: object) {
  const hungUntil: number[] = []
  const world = startWorld({
    seed: 1,
    nodes,
    partitions: 8,
    wrapStore: (node, store) => ({
      commit(writes, level, done) {
        const delay = Math.max(1, (hungUntil[node] ?? 0) - world.now())
        store.commit(writes, level, (error) => world.schedule(delay, () => done(error)))
      },
      read: store.read.bind(store),
      walk: store.walk.bind(store),
      deleteRange: store.deleteRange.bind(store),
      close: store.close.bind(store),
    }),
  })
  let keys = 0
  /** Sends a put every 20 ms, and returns the distinct outcomes. */
  const load = (count: number, timeoutMs: number) => {
    const requests = Array.from({ length: count }, () => {
      world.pass(20)
      return world.client.put(`key-${keys++}`, value, { ...options, timeoutMs })
    })
    return [...new Set(requests.map((request) => answerOf(world, request).code ?? 'ok'))]
  }
  const hang = (node: number, ms: number) => {
    hungUntil[node] = world.now() + ms
  }
  const states = () => [...new Set(world.dispatcher.view.nodes.map(({ state }) => state))]
  world.client.hurries = false
  return { world, load, hang, states }
}

describe.each([3, 5])('with %i nodes', (nodes) => {
  describe.each([
    ['last-write-wins puts', plain],
    ['puts with siblings', { ...plain, conflicts: 'siblings' }],
    ['conditional puts', { ...plain, condition: 'absent' }],
    ['exact puts', { ...plain, exact: true, dw: 2, pw: 2 }],
  ])('%s', (_name, options) => {
    it.each([0, 700])('outlast a pause of all disks, which start to hang %i ms apart', (gapMs) => {
      const { world, load, hang, states } = startCluster(nodes, options)
      for (let node = 1; node <= nodes; node++) world.schedule(node * gapMs, () => hang(node, 12_000))
      expect(load(500, 30_000)).toEqual(['ok'])
      world.pass(5_000)
      expect(states()).toEqual(['up'])
    })

    it('bypass a single disk that hangs', () => {
      const { load, hang } = startCluster(nodes, options)
      hang(1, 100_000)
      load(250, 1_000)
      expect(load(50, 1_000)).toEqual(['ok'])
    })
  })
})

it('a put whose time runs out before the disks resume is refused', () => {
  const { world, load, hang } = startCluster(3, { conflicts: 'siblings', dw: 1 })
  for (const node of [1, 2, 3]) hang(node, 100_000)
  load(200, 1_000)
  const sentAt = world.now()
  expect(load(1, 5_000)).toEqual(['overloaded'])
  expect(world.now() - sentAt).toBeGreaterThan(4_500)
})
