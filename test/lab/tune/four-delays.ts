// The model of four delays of Bailis et al. (VLDB 2012), built on `missedFor` of the product, so that their figures check it.
//
//     put --write--> replica --acknowledge--> w answers: acknowledged .. some time .. get --request--> replica --answer--> r answers

import type { Millis } from '../../../src/base/units.js'
import { missedFor } from '../../../src/lab/tune/predict.js'

/** One put and one get, by replica. */
export interface Delays {
  readonly write: readonly Millis[]
  readonly acknowledge: readonly Millis[]
  readonly request: readonly Millis[]
  readonly answer: readonly Millis[]
}

/** When the put has w answers. */
function acknowledgedAfter({ write, acknowledge }: Delays, w: number): Millis {
  return write.map((ms, replica) => ms + (acknowledge[replica] as Millis)).sort(ascending)[w - 1] as Millis
}

/** The replicas whose answers the get takes: the r that are first. */
function replicasRead({ request, answer }: Delays, r: number): readonly number[] {
  const arrivals = request.map((ms, replica) => ({ replica, at: ms + (answer[replica] as Millis) }))
  return arrivals
    .sort((a, b) => a.at - b.at)
    .slice(0, r)
    .map(({ replica }) => replica)
}

/** The share of gets that miss a write, so long after its acknowledgement. `draw` gives the delays of one put and one get. */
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
 * The same at the instant of the acknowledgement, when the w replicas that have the write and the r that are read are independent
 * and all others lack it: the worst case.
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
