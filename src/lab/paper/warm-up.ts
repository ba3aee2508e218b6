// Brings a new cluster up to speed before a lesson measures it. A lesson's fixed request rate would not show
// whether V8 is still compiling, so the warm-up runs the lesson's workload in a closed loop.

import type { BucketProperties } from '../../client/api/api.js'
import type { LocalCluster } from '../../owner/cluster/cluster.js'
import { runLoad } from '../load/load.js'
import { needsMoreWarmUp, warmUpSecondsMax } from '../load/warm-up.js'
import type { WorkloadKind } from '../load/workload.js'
import type { Laboratory } from './lesson.js'

/** A light load on few keys leaves no backlog and little garbage for the measurement. */
const inFlight = 8
const keys = 200
const quickSeconds = 0.25

/** Runs the workload until its throughput is steady, or only for a moment in a quick run. */
export async function warmUp(
  { isQuick, seed, signal }: Laboratory,
  target: LocalCluster,
  workload: WorkloadKind,
  bucket: Partial<BucketProperties> = {},
): Promise<void> {
  const steady = new AbortController()
  const rates: number[] = []
  await runLoad({
    ...{ target, workload, bucket, inFlight, keys, seed },
    seconds: isQuick ? quickSeconds : warmUpSecondsMax,
    warmUpSeconds: 0,
    onRow: ({ perSecond }) => {
      rates.push(perSecond)
      if (!needsMoreWarmUp(rates, rates.length)) steady.abort()
    },
    signal: AbortSignal.any([signal, steady.signal]),
  })
  signal.throwIfAborted()
}

/** Returns the unmeasured seconds at a lesson's own rate, between the warm-up and the measurement. */
export function leadInSeconds({ isQuick }: Laboratory): number {
  return isQuick ? 0.5 : 3
}
