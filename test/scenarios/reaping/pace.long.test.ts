// The reaper pauses between pages and limits each step. Those limits must leave it fast enough for a session
// store. The clock is simulated, so the result does not depend on the machine.

import { expect, it } from 'vitest'
import { objectsOf } from '../../../dist/lab/sim/recount.js'
import { startWorld } from '../../lab/sim/helpers.js'

const keysPerSecond = 5_000
const seconds = 8
const reapAfterMs = 2_000
/** A key waits for `reapAfterMs`, for the next round, and twice for messages in flight, plus a hint check. */
const delayMsMax = 4 * reapAfterMs + 2_000

it('the reaper keeps up with 5,000 expiries a second while new keys are written', {
  timeout: 600_000,
}, () => {
  const world = startWorld({ seed: 1, nodes: 3, partitions: 64, reapAfterMs, memoryBytes: 4 * 1024 * 1024 })
  const reaped = () =>
    [...world.nodes.values()].reduce(
      (sum, { dispatcher }) => sum + (dispatcher?.actors.reaper.reaped ?? 0),
      0,
    )
  const total = keysPerSecond * seconds
  for (let key = 1; key <= total; key++) {
    world.client.put(`session-${key}`, 'open', { conflicts: 'last-write-wins', expires: world.wall() + 1 })
    if (key % (keysPerSecond / 50) === 0) world.pass(20)
  }
  expect(reaped()).toBeGreaterThan(0)
  world.pass(delayMsMax)
  expect(reaped()).toBe(total)
  for (const node of world.nodes.values()) expect(objectsOf(node).size).toBe(0)
})
