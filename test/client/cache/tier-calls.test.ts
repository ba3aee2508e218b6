// Tests what the order of a tier's calls does with one that gets no response.

import { expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { lostAfterMs, slowAfterMs, TierOrder } from '../../../dist/client/cache/tier/tier-order.js'

test('a call without a response becomes slow, then lost, and is finally forgotten', async () => {
  const order = new TierOrder()
  const call = order.enter('key', ['team'])
  order.markSent(call)
  const isListed = () => order.keysCoveredBy(order.enter(undefined, ['team'])).length > 0
  for (const [ms, state] of [
    [slowAfterMs, 'slow'],
    [lostAfterMs, 'lost'],
  ]) {
    call.since -= ms
    await expect.poll(() => call.state, { timeout: 10_000 }).toBe(state)
    expect(isListed()).toBe(true)
  }
  call.since -= limits.burstMsMax
  await expect.poll(isListed, { timeout: 10_000 }).toBe(false)
})
