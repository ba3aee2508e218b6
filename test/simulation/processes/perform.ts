// Performs one operation of a plan: it draws the actions from a workload, and calls them in the operation's
// shape. No shape knows a workload, so every action meets hot keys, un-awaited calls and bursts.

import type { Random } from '../../../dist/base/random.js'
import { arrive } from './arrivals.js'
import type { Client, Disturbance, History } from './history.js'
import { type Operation, type Plan, pick } from './plan.js'
import { type Action, burstPrefix, isOpen, keyName, type Step, type Workload } from './workloads/workload.js'

interface Context {
  readonly plan: Plan
  readonly history: History
  readonly workload: Workload
  readonly random: Random
}

/** With a fixed deadline, a queue of more calls than this may be refused. */
const queuedCallsMax = 25

const performers = { chain: repeat, pipeline: repeat, burst: repeat, sweep, crowd, arrivals: arrive }

export async function perform(operation: Operation, client: Client, context: Context): Promise<void> {
  const { plan, history, workload } = context
  const { shape } = operation
  const { thread } = client
  const calls = Math.min(operation.calls, workload.callsMax?.[shape] ?? operation.calls)
  const from = thread.system.now
  const overload: Disturbance = { kind: 'overload', from, until: Number.POSITIVE_INFINITY, isMild: false }
  const end = () => {
    thread.atExit.delete(end)
    overload.until = thread.system.now
  }
  const isLong = shape !== 'chain' && calls > queuedCallsMax
  if (shape === 'arrivals' || (isLong && plan.options.timeout !== undefined))
    history.disturbances.push(overload)
  thread.atExit.add(end)
  await performers[shape]({ ...operation, calls }, client, context)
  end()
}

async function repeat(operation: Operation, client: Client, context: Context): Promise<void> {
  const { plan, workload, random } = context
  const { shape, index, calls, valueBytes } = operation
  const { thread } = client
  const stepOf = (key: string): Step => ({ client, key, random, valueBytes })
  const key = keyName(operation.key)
  // A long operation usually repeats one action, as a loop in an application does.
  const repeated = random() < (calls > 5 ? 0.75 : 0.1) ? pick(random, workload.actions) : undefined
  const gapMs = shape === 'burst' || calls === 1 ? 0 : pick(random, [0, 0, 3, calls > 5 ? 8 : 40])
  const readsBack = shape === 'chain' && random() < 0.6
  const started: unknown[] = []
  // Beside a fault, each call of a chain may take its whole timeout.
  const stopAt = thread.system.now + plan.stormMs
  for (let count = 0; count < calls && isOpen(client) && thread.system.now < stopAt; count++) {
    const action = repeated ?? pick(random, workload.actions)
    started.push(action(stepOf(shape === 'burst' ? `${burstPrefix}${index}-${count}` : key)))
    if (shape === 'chain') await started.at(-1)
    if (readsBack && isOpen(client)) await workload.read(stepOf(key))
    if (gapMs > 0) await thread.sleep(random() * gapMs)
  }
  await Promise.all(started)
  // A later write would hide the loss of this one.
  if (shape === 'pipeline' && isOpen(client)) await workload.read(stepOf(key))
}

/** Makes a few calls at once, again and again, so that some are queued and some in flight at any moment. */
async function crowd({ key, calls, valueBytes }: Operation, client: Client, context: Context): Promise<void> {
  const { plan, workload, random } = context
  const { thread } = client
  const step = { client, key: keyName(key), random, valueBytes }
  const choices = [...new Set(workload.actions)]
  const gapMs = pick(random, [0, 0.5, 5])
  const stopAt = thread.system.now + plan.stormMs
  for (let left = calls; left > 0 && isOpen(client) && thread.system.now < stopAt;) {
    const length = Math.min(left, pick(random, [1, 1, 2, 4]))
    left -= length
    await Promise.all(Array.from({ length }, () => pick(random, choices)(step)))
    if (isOpen(client) && random() < 0.5) await workload.read(step)
    if (gapMs > 0) await thread.sleep(random() * gapMs)
  }
}

async function sweep(operation: Operation, client: Client, context: Context): Promise<void> {
  const { plan, workload, random } = context
  const { calls, valueBytes } = operation
  const hasSequences = plan.habits.includes('sequences')
  const choices = hasSequences ? [...new Set(workload.actions)] : workload.actions
  const draw = () => (random() < 0.5 ? (workload.actions[0] as Action) : pick(random, choices))
  const actions = Array.from({ length: pick(random, hasSequences ? [2, 3, 4] : [1, 2]) }, draw)
  // A fixed deadline might not suffice for all of these calls at once.
  const isAwaited = !hasSequences || plan.options.timeout !== undefined || random() < 0.5
  const visit = async (_: unknown, count: number) => {
    const key = keyName((operation.key + count) % plan.keys)
    const call = (action: Action) =>
      isOpen(client) ? action({ client, key, random, valueBytes }) : undefined
    if (!isAwaited) await Promise.all(actions.map(call))
    for (const action of isAwaited ? [...actions, workload.read] : [workload.read]) await call(action)
  }
  await Promise.all(Array.from({ length: calls }, visit))
}
