// Performs one operation of a plan: it draws the actions from a workload, and calls them in the operation's
// shape. No shape knows a workload, so every action meets hot keys, un-awaited calls and bursts.

import type { Random } from '../../../base/random.js'
import type { Client, Disturbance, History } from './history.js'
import { type Operation, type Plan, pick } from './plan.js'
import { keyName, type Step, type Workload } from './workloads/workload.js'

interface Context {
  readonly plan: Plan
  readonly history: History
  readonly workload: Workload
  readonly random: Random
}

/** With a fixed deadline, a queue of more calls than this may be refused. */
const queuedCallsMax = 25

export async function perform(operation: Operation, client: Client, context: Context): Promise<void> {
  const { plan, history, workload, random } = context
  const { shape, index, valueBytes } = operation
  const { thread } = client
  const calls = Math.min(operation.calls, workload.callsMax?.[shape] ?? operation.calls)
  const stepOf = (key: string): Step => ({ client, key, random, valueBytes })
  const key = keyName(operation.key)
  // A long operation usually repeats one action, as a loop in an application does.
  const repeated = random() < (calls > 5 ? 0.75 : 0.1) ? pick(random, workload.actions) : undefined
  const gapMs = shape === 'burst' || calls === 1 ? 0 : pick(random, [0, 0, 3, calls > 5 ? 8 : 40])
  const isOpen = () => client.leftAt > thread.system.now
  const isOverload = shape !== 'chain' && calls > queuedCallsMax && plan.options.timeout !== undefined
  const overload: Disturbance = {
    kind: 'overload',
    from: thread.system.now,
    until: Number.POSITIVE_INFINITY,
    isMild: false,
  }
  const end = () => {
    thread.atExit.delete(end)
    overload.until = thread.system.now
  }
  if (isOverload) history.disturbances.push(overload)
  thread.atExit.add(end)
  const started: unknown[] = []
  // Beside a fault, each call of a chain may take its whole timeout.
  const stopAt = thread.system.now + plan.stormMs
  for (let count = 0; count < calls && isOpen() && thread.system.now < stopAt; count++) {
    const action = repeated ?? pick(random, workload.actions)
    started.push(action(stepOf(shape === 'burst' ? `burst-${index}-${count}` : key)))
    if (shape === 'chain') await started.at(-1)
    if (gapMs > 0) await thread.sleep(random() * gapMs)
  }
  await Promise.all(started)
  end()
  // A later write would hide the loss of this one.
  if (shape !== 'burst' && random() < 0.5 && isOpen()) await workload.read(stepOf(key))
}
