// Seeds in which the simulation of processes finds a fault of the caches of version 0.8.0.

import { describe, expect, it } from 'vitest'
import { runProcesses } from '../../../build/simulation/processes/run-processes.js'

const pinned = [
  // The sets of a busy key waited ever longer beside a slow tier.
  1_050_557,
  // A set stayed in the tier after its thread had cleared the cache.
  1_031_813,
  // Each waiting process loaded an oversized value again.
  1_030_328,
  // The tier lost a set that nothing had superseded.
  1_020_302,
  // A delete that was combined with other changes did not report the value of a waiting set.
  1_034_202,
  // A default invalidation removed a waiting set instead of leaving it stale.
  1_008_317,
  // Another host read the value of a set that had been refused.
  1_029_393,
  // A silent tier kept a closed process alive.
  1_020_686,
  // While a delete waited, a get read a value that a discarded write-behind value had replaced.
  1_000_070,
  // A call received another thread's unstored value, although its tag had been invalidated before the call.
  28_277_078,
  // A read returned an old value from a slow tier.
  7_601_735,
  // The first of three overlapping sets outlasted the second.
  7_002_210,
  // A key's loads waited for the tier to remove an invalidated value.
  7_001_573,
  // Two processes that joined a key's waitlist within microseconds both wrote to the tier.
  9_100_095,
  // A memoized delete reported a result whose token had been deleted.
  8_810_481,
  // A memoized delete overtook its own read of the token, and reported no result.
  177_580_017,
  // A clear that had waited for its turn in the tier got a whole new timeout for hung nodes.
  256_393_061,
  // A batch that left for a hung holder restarted the timeouts of the changes behind it.
  8_840_116,
  // A node that restarted while a new holder read the stored invalidations emptied a kept cache.
  8_841_798,
  // A socket client's set that its own later markStale overtakes may be lost, as the guarantees allow.
  9_171_087,
  // A delete shares the result of a later one, whose value has expired, as the guarantees allow.
  9_181_851,
  // Beside a hung node, a get returns the tier's value before the store has taken it.
  9_182_070,
  // A set failed as lost and was retried, but the restarting node still ran it, after the next set.
  9_190_000,
  // A call joined another process's load, whose value from the tier had expired while a node hung.
  9_192_303,
  // A socket client opens a kept cache with a tier during another process's first load.
  78_947_115,
]

describe.runIf(process.platform === 'linux')('a simulated cache', () => {
  it.each(pinned)('keeps every guarantee in seed %i', async (seed) => {
    const { violations } = await runProcesses(seed)
    expect(violations, `npm run sim -- --processes --seeds ${seed}`).toEqual([])
  })
})
