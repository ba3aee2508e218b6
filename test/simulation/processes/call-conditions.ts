// Counts the rare conditions that the calls of any workload can meet, from the history of a finished run.

import { defaultTimeoutMs } from './check-calls.js'
import { declareConditions } from './conditions.js'
import type { Call, Disturbance, History } from './history.js'

/** A call `meets` a fault that overlaps with it, and `spans` one that begins while it is open. */
type Test = (call: Call, faults: Record<'spans' | 'meets', (kind: Disturbance['kind']) => boolean>) => boolean

const tookMs = ({ startedAt, endedAt }: Call) => endedAt - startedAt
const isWrite = ({ writes, name }: Call) => writes !== undefined && name !== 'load'

const tests = {
  'a request was shed': ({ error }) => error?.code === 'overloaded',
  'a request expired before it was sent': ({ error }) => error?.code === 'expired',
  'a write had an indeterminate outcome': (call) => isWrite(call) && call.outcome === 'indeterminate',
  'a write lost its coordinator': ({ error }) => error?.code === 'coordinator-lost',
  'a call succeeded after more than the default timeout': (call) =>
    call.outcome === 'ok' && tookMs(call) > defaultTimeoutMs,
  'a call failed beside hung nodes': ({ error }, { meets }) => error !== undefined && meets('pause-nodes'),
  'a socket client failed beside a hung holder': ({ error, client }, { meets }) =>
    error !== undefined && client.usesSocket && meets('pause-holder'),
  'a write waited for a handover': (call, { meets }) =>
    isWrite(call) && tookMs(call) > 50 && meets('hand-over'),
  'a write was in flight when its holder crashed': (call, { spans }) => isWrite(call) && spans('kill-holder'),
  'a write was in flight when a node crashed': (call, { spans }) => isWrite(call) && spans('kill-node'),
  'a write met a ring change': (call, { meets }) => isWrite(call) && meets('change-ring'),
  'a call was open while its thread was paused for a second': ({ pausedMs }) => pausedMs >= 1_000,
  'a process died during a call': ({ outcome, client }) => outcome === 'open' && client.thread.isDead,
  'a process closed the cluster during a call': ({ client, startedAt, endedAt, outcome }) =>
    outcome !== 'open' && startedAt < client.leftAt && client.leftAt < endedAt,
} satisfies Record<string, Test>

const names = Object.keys(tests) as (keyof typeof tests)[]
const count = declareConditions(...names)

export function countCallConditions(history: History): void {
  for (const call of history.calls) {
    const faults = history.disturbances.filter(
      ({ from, until }) => from <= call.endedAt && call.startedAt <= until,
    )
    const meets = (kind: Disturbance['kind']) => faults.some((each) => each.kind === kind)
    const spans = (kind: Disturbance['kind']) =>
      call.outcome !== 'open' && faults.some((each) => each.kind === kind && each.from >= call.startedAt)
    for (const name of names) if (tests[name](call, { meets, spans })) count(history, name)
  }
}
