// Compares all replicas, for `verify` and `admin.repair`, with one gateway request per partition.

import { RingspunError } from '../../base/errors.js'
import { timeLeft } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { type AuditResponse, addReports, emptyReport } from '../../core/protocol/sync.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import type { RequestOptions } from '../api/api.js'
import type { Comparison } from '../api/reports.js'
import { splitKey } from '../arguments/keys.js'
import { checkFlag, checkOptions, checkWaitOptions, onUse, requestShape } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'

/** The number of partitions that are compared concurrently. */
const parallelMax = 4
export const comparisonMsDefault: Millis = 600_000

export type CompareOptions = RequestOptions & { readonly deep?: boolean }

/** `replicaCount` is the largest n of any bucket. A repair passes `prepare` to finish changes of quorums. */
export async function compareReplicas(
  core: ClusterCore,
  replicaCount: number,
  method: 'repair' | 'verify',
  options: CompareOptions,
  prepare?: () => Promise<unknown>,
): Promise<Comparison> {
  checkOptions(options, { ...requestShape, deep: onUse }, method)
  const repairs = method === 'repair'
  const deep = options.deep ?? !repairs
  checkFlag('deep', deep)
  const { signal } = options
  const begun = now()
  const asked = checkWaitOptions(options)
  const until = begun + (asked ?? Math.max(comparisonMsDefault, core.current.timeoutMs))
  // The requests below report an abort, a timeout or a closed cluster.
  if (prepare) await within(prepare(), { ms: until - begun, signal }).catch(() => {})
  let sum = emptyReport
  let missing = 0
  let next = 0
  const { partitions } = core.current
  const worker = async () => {
    while (next < partitions) {
      const partition = next++
      const message = { type: 'audit', partition, n: replicaCount, repairs, deep } as const
      const left = timeLeft(threadClock, until)
      try {
        const response = (await core.current.requests.send(message, left, signal)) as AuditResponse
        sum = addReports(sum, response.report)
        if (response.missing.length > 0) missing++
      } catch (error) {
        // The node that was comparing this partition has died. Continue with the other partitions.
        if (!(error instanceof RingspunError) || error.code !== 'unavailable') throw error
        missing++
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(parallelMax, partitions) }, worker))
  const { listed, differing, damaged, pulled, pushed, bytes, messages } = sum
  const lost = core.current.lostPartitions()
  return {
    equal: missing === 0 && differing === 0 && damaged === 0 && lost === 0,
    partitions,
    missing,
    listed,
    differing,
    damaged,
    lost,
    mended: pulled + pushed,
    bytes,
    messages,
    ms: Math.round(now() - begun),
    keys: [...new Set(sum.keys)].map(splitKey),
  }
}
