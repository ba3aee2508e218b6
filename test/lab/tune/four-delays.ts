// The four-delay (WARS) model of Bailis et al. (VLDB 2012). It is built on the product's `missedFor`, so that
// their published figures test that function.
//
//     put --write--> replica --acknowledge--> w responses: acknowledged
//     ... some time later ...
//     get --request--> replica --answer--> r responses

import type { Millis } from '../../../dist/base/units.js'
import { missedFor } from '../../../dist/lab/tune/predict.js'

/** The delays of one put and one get, by replica. */
export interface Delays {
  readonly write: readonly Millis[]
  readonly acknowledge: readonly Millis[]
  readonly request: readonly Millis[]
  readonly response: readonly Millis[]
}

/** Returns the time at which the put has w responses. */
function acknowledgedAfter({ write, acknowledge }: Delays, w: number): Millis {
  return write.map((ms, replica) => ms + (acknowledge[replica] as Millis)).sort(ascending)[w - 1] as Millis
}

/** Returns the r replicas that respond first to the get. */
function replicasRead({ request, response }: Delays, r: number): readonly number[] {
  const arrivals = request.map((ms, replica) => ({ replica, at: ms + (response[replica] as Millis) }))
  return arrivals
    .sort((a, b) => a.at - b.at)
    .slice(0, r)
    .map(({ replica }) => replica)
}

/**
 * Returns the share of gets that miss a write, for each delay in `afterMs` after its acknowledgement. `draw`
 * returns the delays of one put and one get.
 */
export function staleShares(
  draw: () => Delays,
  { r, w }: { readonly r: number; readonly w: number },
  afterMs: readonly Millis[],
  draws: number,
): readonly number[] {
  const stale = afterMs.map(() => 0)
  for (let i = 0; i < draws; i++) {
    const delays = draw()
    const missed = missedFor(
      delays.write.map((ms, replica) => ms - (delays.request[replica] as Millis)),
      acknowledgedAfter(delays, w),
      replicasRead(delays, r),
    )
    for (const [at, ms] of afterMs.entries()) if (missed > ms) stale[at] = (stale[at] as number) + 1
  }
  return stale.map((count) => count / draws)
}

/**
 * Returns the worst-case share of stale gets, at the instant of the acknowledgement. It assumes that exactly
 * w replicas have the write, and that the r replicas that are read are chosen independently.
 */
export function staleShareMax({
  n,
  r,
  w,
}: {
  readonly n: number
  readonly r: number
  readonly w: number
}): number {
  let share = 1
  for (let i = 0; i < r; i++) share *= Math.max(0, n - w - i) / (n - i)
  return share
}

function ascending(a: number, b: number): number {
  return a - b
}
