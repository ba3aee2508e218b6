// With r = 1 and w = 3, a read sees the last write even if its only responsive primary awaits the hint.

import { describe, expect, test } from 'vitest'
import { internalKey } from '../../dist/lab/sim/client.js'
import { answerOf, mustPut, partitionOfKey, preference, sendAway, startWorld } from '../lab/sim/helpers.js'

describe.each(['siblings', 'last-write-wins'] as const)('with %s', (conflicts) => {
  const start = () => startWorld({ seed: 1, nodes: 4, network: { delayMsMin: 0.1, delayMsMax: 0.5 } })

  /** The first primary has missed the put, and the fallback delivers its hint only after `hintMs`. */
  function withLateHint(hintMs: number) {
    const world = start()
    const [first, second, third, fallback] = preference(world, 'cart')
    world.pause(first, 1_000)
    world.pass(600)
    mustPut(world, 'cart', 'lamp', { conflicts, w: 3 })
    world.pause(fallback, 500 + hintMs)
    world.pass(500)
    return { world, second, third }
  }

  const get = (world) => answerOf(world, world.client.get('cart', { conflicts, r: 1 })).object !== undefined
  const list = (world) => {
    const page = { partition: partitionOfKey(world, 'cart'), prefix: internalKey(''), after: '', limit: 9 }
    return (
      answerOf(world, world.client.scan({ ...page, begunAt: world.now(), conflicts, r: 1 })).rows.length > 0
    )
  }

  // A listing first asks a single replica, unless that one is known to be paused.
  describe.each([
    ['get at the start of the pause', get, 0],
    ['get during the pause', get, 400],
    ['listing during the pause', list, 400],
  ])('a %s', (_, finds, delayMs) => {
    function timed(world) {
      world.pass(delayMs)
      const calledAt = world.now()
      return { isFound: finds(world), ms: world.now() - calledAt }
    }

    test.each([
      ['the hint', 1_000, 9_000],
      ['another primary', 9_000, 1_000],
    ])('waits for %s while the other primaries pause', (_, hintMs, pauseMs) => {
      const { world, second, third } = withLateHint(hintMs)
      for (const node of [second, third]) world.pause(node, pauseMs)
      const { isFound, ms } = timed(world)
      expect(isFound).toBe(true)
      expect(ms).toBeLessThan(1_500)
    })

    test('does not wait for them once a primary has failed', () => {
      const { world, second, third } = withLateHint(9_000)
      world.pause(second, 9_000)
      sendAway(world, [third])
      expect(timed(world).ms).toBeLessThan(400)
    })

    test('does not wait for paused primaries if there are no hints', () => {
      const world = start()
      mustPut(world, 'cart', 'lamp', { conflicts, w: 3 })
      for (const node of preference(world, 'cart').slice(1, 3)) world.pause(node, 9_000)
      world.pass(600)
      const { isFound, ms } = timed(world)
      expect(isFound).toBe(true)
      expect(ms).toBeLessThan(400)
    })
  })
})
