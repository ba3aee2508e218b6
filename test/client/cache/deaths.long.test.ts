// Terminates a thread at a random point during a load. The other threads still get a value, with at most one
// extra load, and all their calls are counted.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { seeds } from '../../support/runs.js'
import { openSmall } from '../helpers.js'
import { type Caller, openCallers, totals } from './callers.js'

const calls = 500

test.each(seeds(1, 20))('three threads get a value when the fourth is terminated (seed %i)', async (seed) => {
  const random = seededRandom(seed)
  const { callers, origin } = await openCallers(await openSmall(), 4)
  const [first, ...others] = callers as [Caller, ...Caller[]]
  const lost = first.ask({ calls, plan: { ms: 20 } })
  const answers = others.map(async (caller) => {
    await sleep(random() * 30)
    return caller.ask({ calls, plan: { ms: 20 } })
  })
  await sleep(random() * 60)
  await first.worker.terminate()
  await lost
  expect(totals(await Promise.all(answers))).toEqual({ 'version 0': 3 * calls })
  expect(origin.loads).toBeLessThanOrEqual(2)
  const { hits, staleHits, misses, joined } = await (others[0] as Caller).do<Record<string, number>>('stats')
  const counted = (hits ?? 0) + (staleHits ?? 0) + (misses ?? 0) + (joined ?? 0)
  // The count may include calls from the terminated thread.
  expect(counted).toBeGreaterThanOrEqual(3 * calls)
  expect(counted).toBeLessThanOrEqual(4 * calls)
})
