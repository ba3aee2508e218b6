// Measures requests before and during a disturbance of a cluster, such as a rebuild or a join.
//
// Invariant: the baseline starts only after the cluster has settled, and the measurement covers the
// disturbance from its first second to the end of its last.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { LocalCluster } from '../../owner/cluster/cluster.js'
import { now } from '../../runtime/threads/clock.js'
import { cpuTime } from '../load/busy-machine.js'
import { runLoad } from '../load/load.js'
import type { LoadReport, Row } from '../load/report.js'
import { needsMoreWarmUp } from '../load/warm-up.js'
import type { Laboratory } from './lesson.js'
import { getsAndPuts } from './setup.js'
import type { Second } from './statistics.js'

export const requestsPerSecond = 1_000
const keys = 2_000
/** The run is stopped when the disturbance ends, so this only has to exceed every disturbance's own limit. */
const runSecondsMax = 900

type MeasuredSecond = Second & { readonly row: Row }

export interface Disturbance {
  readonly report: LoadReport
  readonly before: readonly MeasuredSecond[]
  /** These seconds are numbered from the start of the disturbance. */
  readonly during: readonly MeasuredSecond[]
  readonly ms: Millis
}

/**
 * Decides when a cluster under a fixed request rate has settled. Compilation, compaction and repair all use
 * CPU time, so it waits until the requests per CPU second no longer grow. It ignores latencies, because it
 * must not select a baseline by its result.
 */
export class Settling {
  private readonly efficiencies: number[] = []
  private usedMs: Millis

  constructor(private readonly cpuMs: () => Millis = () => cpuTime().own) {
    this.usedMs = cpuMs()
  }

  /** Call it after each second, with the requests of that second. */
  isSettledAfter(requests: number): boolean {
    const before = this.usedMs
    this.usedMs = this.cpuMs()
    this.efficiencies.push(requests / (this.usedMs - before))
    return !needsMoreWarmUp(this.efficiencies, this.efficiencies.length)
  }
}

/** Sends requests at a steady rate, and calls `disturb` after `baselineSeconds` on the settled cluster. */
export async function measureDisturbance(
  { isQuick, seed, signal }: Laboratory,
  target: LocalCluster,
  baselineSeconds: number,
  disturb: () => Promise<void>,
): Promise<Disturbance> {
  signal.throwIfAborted()
  const seconds: MeasuredSecond[] = []
  const finished = new AbortController()
  let onSecond = () => {}
  const running = runLoad({
    target,
    workload: getsAndPuts,
    arrivals: requestsPerSecond,
    keys,
    seed,
    seconds: runSecondsMax,
    warmUpSeconds: 0,
    onRow: (row, latencies) => {
      seconds.push({ row, latencies })
      onSecond()
    },
    signal: AbortSignal.any([signal, finished.signal]),
  })
  const nextSecond = async () => {
    const measured = new Promise<void>((resolve) => {
      onSecond = resolve
    })
    const report = await Promise.race([measured, running])
    signal.throwIfAborted()
    if (report !== undefined)
      throw new RingspunError('load-failed', 'the load ended before the experiment did')
  }
  try {
    await nextSecond()
    const settling = new Settling()
    do await nextSecond()
    while (!settling.isSettledAfter(seconds.at(-1)?.row.operations ?? 0) && !isQuick)
    seconds.length = 0
    while (seconds.length < baselineSeconds) await nextSecond()
    const before = seconds.splice(0)
    const startedAt = now()
    await disturb()
    const ms = now() - startedAt
    await nextSecond()
    const during = seconds.map(({ row, latencies }, second) => ({ row: { ...row, second }, latencies }))
    finished.abort()
    return { report: await running, before, during, ms }
  } finally {
    finished.abort()
    // The run must finish before the cluster is closed.
    await running.catch(() => {})
  }
}
