// Steady arrivals: calls for one key come at a fixed rate, whether or not the earlier ones have returned, and
// their functions are too slow for that rate. A queue that keeps growing must be shed.

import type { Random } from '../../../base/random.js'
import type { Millis } from '../../../base/units.js'
import { defaultTimeoutMs } from './check-calls.js'
import type { Call, Client } from './history.js'
import { type Operation, pick } from './plan.js'
import {
  isOpen,
  steadyKeyOf,
  steadyPrefix,
  type Workload,
  type WorkloadContext,
} from './workloads/workload.js'

const arrivalsMs: Millis = 40_000
/** A queue may grow for one timeout before it counts as an overload, and its calls then have one more. */
const waitMsMax: Millis = 2 * defaultTimeoutMs
/** Arrivals are steady if no gap between them is longer than this. */
const gapMsMax: Millis = 1_000

export async function arrive(
  { index, calls, valueBytes }: Operation,
  client: Client,
  { workload, random }: { readonly workload: Workload; readonly random: Random },
): Promise<void> {
  const gapMs = arrivalsMs / calls
  const workMs = gapMs * (1.3 + 0.4 * random())
  const step = { client, key: steadyKeyOf({ index }), random, valueBytes, workMs }
  const queued = random() < 0.8 ? workload.queuedActions : undefined
  const actions = queued === undefined ? workload.actions : [pick(random, queued)]
  const started: unknown[] = []
  for (let count = 0; count < calls && isOpen(client); count++) {
    started.push(pick(random, actions)(step))
    await client.thread.sleep(gapMs)
  }
  await Promise.all(started)
}

/** The default timeout leaves out the time in a queue that drains, but not in one that grows. */
export function checkShedding({ history, space, fail }: Omit<WorkloadContext, 'plan' | 'random'>): void {
  for (const [key, calls] of history.byKey(space)) {
    if (!key.startsWith(steadyPrefix)) continue
    for (const call of calls) {
      const { startedAt, endedAt, boundMs, timeoutMs, extraMs = 0 } = call
      // Even combined changes wait for several calls of a slow tier, and for the loads between them.
      const tierMs = Math.min(history.tierMs(call, startedAt), defaultTimeoutMs)
      const dueAt = startedAt + waitMsMax + extraMs + tierMs
      if ((boundMs ?? timeoutMs) !== undefined || endedAt <= dueAt) continue
      // The backlog of a recent fault is no growth.
      const isCalm = history.during(startedAt - waitMsMax, dueAt).every(({ kind }) => kind === 'overload')
      if (isCalm && keepsGrowing(calls, startedAt, dueAt)) fail('a growing queue is not shed', call)
    }
  }
}

function keepsGrowing(calls: readonly Call[], from: Millis, until: Millis): boolean {
  const openAt = (time: Millis) =>
    calls.filter(({ startedAt, endedAt }) => startedAt <= time && time < endedAt)
  for (let time = from; time < until; time += gapMsMax)
    if (!calls.some(({ startedAt }) => time < startedAt && startedAt <= time + gapMsMax)) return false
  // A queue may first grow back to an earlier peak. From then on, its size only fluctuates.
  const early = calls.filter(({ startedAt }) => from <= startedAt && startedAt <= from + defaultTimeoutMs)
  return early.every(({ startedAt }) => openAt(startedAt).length < openAt(until).length)
}
