// Steady arrivals: calls for one key come at a fixed rate, whether or not the earlier ones have returned, and
// their functions are too slow for that rate. The queue grows, and must still refuse no call on arrival
// (check-calls.ts).

import type { Random } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import type { Client } from './history.js'
import { type Operation, pick } from './plan.js'
import { isOpen, steadyKeyOf, type Workload } from './workloads/workload.js'

const arrivalsMs: Millis = 40_000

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
