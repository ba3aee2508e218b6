// How the nodes answer a write that a clear has overtaken, for a client that sends it again and for one that
// does not.

import { describe, expect, test } from 'vitest'
import { answerOf, hintsOf, keyLedBy, mustPut, preference, put, startWorld } from '../../lab/sim/helpers.js'

const start = () => startWorld({ seed: 1, nodes: 4, network: { delayMsMin: 0.1, delayMsMax: 0.5 } })
const direct = { conflicts: 'last-write-wins' } as const
const cleared = { type: 'put-failed', code: 'condition-failed', details: { cleared: true } }

/** Returns as soon as the nodes see the clear. The keys that the tests use stay in the old generation. */
function clear(world): void {
  world.clear()
  while (world.generations.changes === 0) world.pass(0.1)
}

describe.each(['siblings', 'last-write-wins'] as const)('with %s', (conflicts) => {
  function late(options) {
    const world = start()
    mustPut(world, 'cart', 'lamp', { conflicts, w: 3 })
    clear(world)
    return put(world, 'cart', 'desk', { conflicts, ...options })
  }

  describe.each([{}, { change: 'delete' }, { returnPrevious: true }])('the late write %o', (options) => {
    test('is refused if its client follows clears', () => {
      expect(late({ ...options, followsClear: true })).toMatchObject(cleared)
    })

    test('succeeds and finds no value if its client does not', () => {
      expect(late(options)).toMatchObject({ type: 'put-answered', existed: false, previous: undefined })
    })
  })

  test('a late put with a condition is refused for any client', () => {
    expect(late({ condition: 'absent' })).toMatchObject(cleared)
  })
})

/** Starts a direct write that the clear overtakes at these replicas only. */
function partlyLate(lateSlots: readonly number[], options) {
  const world = start()
  mustPut(world, 'cart', 'lamp', { ...direct, w: 3 })
  for (const slot of lateSlots) world.pause(preference(world, 'cart')[slot], 50)
  const request = world.client.put('cart', 'desk', { ...direct, ...options })
  world.pass(10)
  clear(world)
  return { world, response: answerOf(world, request) }
}

test('a direct put that one replica has stored before the clear is not reported as refused', () => {
  const { response } = partlyLate([1, 2], { followsClear: true })
  expect(response).toMatchObject({ ...cleared, code: 'quorum-lost' })
})

test('a direct delete takes no credit for a value that only one replica has shown it before the clear', () => {
  const { response } = partlyLate([1, 2], { change: 'delete' })
  expect(response).toMatchObject({ type: 'put-answered', existed: false })
})

test('a direct put that reached its quorum before the clear succeeds, and leaves no hint', () => {
  const { world, response } = partlyLate([2], { followsClear: true })
  expect(response).toMatchObject({ type: 'put-answered', existed: true })
  const sent: string[] = []
  world.watch = ({ message }) => void sent.push(message.type)
  world.pass(100)
  expect(sent).toContain('replicate-failed')
  expect(sent).not.toContain('store-hint')
  expect(hintsOf(world)).toEqual({})
})

test('a late put does not wait for its hung first coordinator', () => {
  const world = start()
  const key = keyLedBy(world, 1)
  clear(world)
  world.pause(1, 4_000)
  const calledAt = world.now()
  const request = world.client.put(key, 'desk', { followsClear: true })
  expect(answerOf(world, request)).toMatchObject({ ...cleared, code: 'quorum-lost' })
  expect(world.now() - calledAt).toBeLessThan(1_000)
})
